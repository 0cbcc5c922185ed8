#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Three replicas keep every acknowledged write when one, two or all are killed, or one is stopped or damaged.
# During a rolling restart, as for an upgrade, clients may see a pause, but no error.

load ../lib/cluster
load ../lib/load
load ../lib/history

@test "idle replicas need less than 64 MiB each, and a write through one can be read from all" {
    start_ensemble 3
    for pid in "${PIDS[@]}"; do
        [ -n "${QUORUMFS_SAN:-}" ] || [ "$(memory_kib "$pid" VmRSS)" -lt 65536 ]
    done
    ctl 1 create /a one
    ctl 2 set /a two
    holds /a two 1 2 3
    gives 'length == 3' ctl 2 members --json
}

# bats test_tags=large
@test "each replica is killed in turn under load and catches up; no write is lost or applied twice" {
    start_ensemble 3
    start_load x 1
    start_load y 2
    for i in 1 2 3; do # at least one of the killed replicas is the leader
        kill_replica "$i"
        start_timer
        wait_for 10 has_leader_but "$i"
        goes_on x 50
        goes_on y 50
        took_at_most 2000
        revive "$i"
        catches_up "$i" "$(leader)"
    done
    end_load x
    end_load y
    check_loads x y
}

@test "all three replicas are killed at once and restarted: nothing is lost, and pending writes complete" {
    start_ensemble 3
    start_load x 1
    start_load y 3
    for _ in 1 2; do
        goes_on x 50
        goes_on y 50
        end_replicas
        for i in 1 2 3; do
            start_replica "$i"
        done
    done
    goes_on x 50
    goes_on y 50
    end_load x
    end_load y
    for i in 1 2 3; do
        wait_for 20 serves "$i"
    done
    check_loads x y
}

# bats test_tags=large
@test "the followers continue while the leader is stopped, and it rejoins as a follower" {
    start_ensemble 3
    find_roles
    start_load x "$FOLLOWER"
    kill -STOP "${PIDS[LEADER]}"
    start_timer
    goes_on x 200
    took_at_most 2000
    kill -CONT "${PIDS[LEADER]}"
    follows() { [ "$(leader_by "$LEADER")" = "$(leader_by "$FOLLOWER")" ]; }
    wait_for 10 follows
    catches_up "$LEADER" "$FOLLOWER"
    end_load x
    check_load "$LEADER" x
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "two of three replicas are down: reads work at once, writes fail in time, and work when one returns" {
    start_ensemble 3
    ctl 3 create /a before
    ctl 3 sync
    kill_replica 1
    kill_replica 2
    start_timer
    [ "$(ctl 3 get /a)" = before ]
    [ "$(ctl 3 ls /)" = a ]
    took_at_most 500
    start_timer
    run -1 ctl 3 --timeout 2 set /a lost
    took_at_most 4000
    [ "$(ctl 3 get /a)" = before ]
    start_replica 1
    wait_for 20 ctl 3 --timeout 5 set /a after
    [ "$(ctl 3 get /a)" = after ]
    holds /a after 1
}

@test "a replica that has lost its log does not start, and the others continue" {
    SETTINGS=$SMALL_SEGMENTS start_ensemble 3
    create_texts 1 6
    ctl 3 sync
    stop_replica 3
    rm "$T"/3/data/log/*.log
    refuses 1 "*$T/3/data*" daemon 3
    ctl 1 set /n1 other
    prints other ctl 1 get /n1
}

@test "a leader that is asked to stop transfers the leadership, so the next write is answered at once" {
    start_ensemble 3
    ctl_any create /a x
    old=$(leader)
    stop_replica "$old"
    start_timer
    ctl_any set /a y
    took_at_most 1000
}

@test "a replica with a different key cannot join" {
    write_configs 3
    (umask 077 && echo "another key, of a stranger" >"$T/key3")
    configure 3 key_file "$T/key3"
    for i in 1 2 3; do
        start_replica "$i"
    done
    logs 1 "does not know the key"
    not serves 1 # An ensemble forms only with all its members.
}

@test "a follower whose last group was truncated rejoins under the same leader" {
    SETTINGS=$SMALL_SEGMENTS start_ensemble 3
    find_roles
    create_texts "$LEADER" 6
    ctl "$FOLLOWER" sync
    kill_replica "$FOLLOWER"
    log=$(echo "$T/$FOLLOWER"/data/log/*.log)
    truncate -s $(($(written_bytes "$log") - 5)) "$log"
    revive "$FOLLOWER"
    prints "text 6" ctl "$FOLLOWER" get /n6
    [ "$(leader)" = "$LEADER" ] || grep "event=stalled " "$T"/*/log
}

# restart_all_of COUNT: restarts each replica in turn, then the first leader once more, while two loads write and
# clients record a history.
restart_all_of()
{
    local i old
    start_ensemble "$1"
    start_load x 1
    start_load y 2
    start_history 60
    old=$(leader)
    for i in $(seq "$1") "$old"; do
        restart_replica "$i"
        catches_up "$i" "$((i % $1 + 1))"
    done
    goes_on x 50
    goes_on y 50
    end_load x
    end_load y
    stop_history
    grep "unknown=0 failed=0 unread=0" "$T/history"
    check_loads x y
    no_gap 1000
}

@test "no operation fails during a rolling restart of three replicas" {
    restart_all_of 3
}

@test "no operation fails during a rolling restart of five replicas" {
    restart_all_of 5
}
