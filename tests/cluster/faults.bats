#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Clients write and read while replicas are killed, frozen and partitioned. Their history must be linearizable, each
# acknowledged append must appear once, and no live session may expire.

load ../lib/cluster
load ../lib/netns
load ../lib/history

: "${FAULT_SECONDS:=6}" # duration of each kind of fault; for a long run use make soak-faults

# history_with COMMAND: records a history of client operations, and runs COMMAND repeatedly meanwhile.
history_with()
{
    start_history "$FAULT_SECONDS"
    while history_lasts; do
        "$1"
    done
    end_history
    # The faults must have caused elections, or the test proves nothing.
    [ "$(cat "$T"/*/log | grep -c role=candidate)" -gt 1 ]
}

random_replica() { echo $((RANDOM % COUNT + 1)); }

linger() { pause "$((RANDOM % 2)).$((RANDOM % 10))"; } # duration: of a fault, or of the time between two

kill_or_freeze()
{
    local i
    linger
    case $((RANDOM % 4)) in
    0) i=$(leader || random_replica) ;;
    3) i=all ;;
    *) i=$(random_replica) ;;
    esac
    if [ "$i" = all ]; then
        kill -9 "${PIDS[@]}"
        for i in $(seq "$COUNT"); do
            wait "${PIDS[i]}" 2>/dev/null || true
            start_replica "$i"
        done
    elif [ $((RANDOM % 2)) -eq 0 ]; then
        kill_replica "$i"
        linger
        start_replica "$i"
    else
        kill -STOP "${PIDS[i]}"
        linger
        kill -CONT "${PIDS[i]}"
    fi
    for i in $(seq "$COUNT"); do
        wait_for 20 serves "$i"
    done
}

@test "the history is linearizable when one replica, the leader or all are killed or stopped" {
    start_ensemble 3
    history_with kill_or_freeze
}

part()
{
    local i j
    linger
    i=$(random_replica)
    j=$((i % COUNT + 1))
    case $((RANDOM % 4)) in
    0) isolate "$i" ;;
    1) part_from "$i" "$j" ;;
    2) block_input "$(leader || random_replica)" ;;
    3)
        lose_from "$i" "$j" 20
        lose_from "$j" "$i" 20
        ;;
    esac
    linger
    heal
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "the history is linearizable under partitions, one-way partitions and packet loss" {
    start_netns_ensemble 3
    history_with part
}

part_and_kill()
{
    local i
    isolate "$(random_replica)"
    linger
    i=$(random_replica)
    kill_replica "$i"
    linger
    heal
    revive "$i"
}

@test "the history is linearizable when five voters and two learners are partitioned and killed at once" {
    start_netns_ensemble 7
    ctl 1 members demote 6
    ctl 1 members demote 7
    history_with part_and_kill
    prints "1 2 3 4 5" voters 1
    [ "$(ctl_any members | grep -c ' learner ')" -eq 2 ]
}
