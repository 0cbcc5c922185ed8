# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Replicas and clients that are frozen for a while (SIGSTOP). Clients that can still send pings keep their sessions, and
# a frozen process hinders no other (docs/consensus.md, "Sessions").

load ../lib/ensemble
load ../lib/load
load ../lib/history

setup() { ensemble_setup; }
teardown() { ensemble_teardown; }

@test "a follower is frozen for 5 s: its clients move to another replica and keep their 3 s sessions" {
    start_ensemble 3
    local leader follower before
    leader=$(leader)
    follower=$((leader % 3 + 1))
    # The client first connects to the follower that will be frozen.
    HISTORY_SERVERS=$(servers "$follower") start_history 8 --clients 1 --timeout 3000
    start_load x "$follower"
    before=$(leaderships)
    kill -STOP "${PIDS[follower]}"
    goes_on x 200 # its session has moved
    sleep 5
    kill -CONT "${PIDS[follower]}"
    wait_for 10 leader_by "$follower"
    catches_up "$follower" "$leader"
    end_load x
    end_history
    no_gap 1000
    # The frozen follower caused no election, not even when it resumed.
    [ "$(leaderships)" -lt "$before" ] # it has said that it stalled
    check_load "$follower" x
}

@test "no session expires when the leader is frozen for longer than the session timeout" {
    start_ensemble 3
    local old
    start_history 9 --timeout 3000
    old=$(leader)
    kill -STOP "${PIDS[old]}"
    wait_for 5 has_leader_among_others
    sleep 4
    kill -CONT "${PIDS[old]}"
    wait_for 10 leader_by "$old"
    end_history
    no_gap 2500
}

# The running replicas follow a leader other than the frozen one.
has_leader_among_others()
{
    local i seen
    for i in 1 2 3; do
        if [ "$i" -ne "$old" ]; then
            seen=$(leader_by "$i") && [ "$seen" -ne "$old" ] || return 1
        fi
    done
}

@test "no session expires when all replicas are frozen for longer than the session timeout" {
    start_ensemble 3
    start_history 8 --timeout 3000
    kill -STOP "${PIDS[@]}"
    sleep 5
    kill -CONT "${PIDS[@]}"
    wait_for 10 leader
    end_history
}

@test "a frozen client loses only its own session and hinders no other client" {
    start_ensemble 3
    local frozen
    in_background "$QUORUMFS_BIN/quorumctl" --server "unix:$T/1/sock" create -e /frozen
    frozen=$!
    wait_for 10 ctl 1 stat /frozen
    start_history 60
    kill -STOP "$frozen"
    sleep 4
    ctl 2 stat /frozen # the timeout of a session is 10 s, and begins anew if the leader changes meanwhile
    gone() { ! ctl 2 stat /frozen; }
    wait_for 24 gone
    kill -CONT "$frozen"
    stop_history
    [ "$(value unknown)" -eq 0 ]
    [ "$(value failed)" -eq 0 ]
    [ "$(value unread)" -eq 0 ]
    no_gap 1000
}
