#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Replicas and clients that are frozen for a while (SIGSTOP). Clients that can still send pings keep their sessions, and
# a frozen process hinders no other (docs/internals/replica.md, "Sessions").
#
# bats file_tags=large

load ../lib/cluster
load ../lib/load
load ../lib/history
load ../lib/programs

@test "a follower is frozen for 4 s: its clients move to another replica and keep their 3 s sessions" {
    start_ensemble 3
    find_roles
    # The client first connects to the follower that will be frozen.
    HISTORY_SERVERS=$(servers "$FOLLOWER") start_history 60 --clients 1 --timeout 3000
    start_load x "$FOLLOWER"
    before=$(leaderships)
    kill -STOP "${PIDS[FOLLOWER]}"
    goes_on x 50 # The client's session has moved to another replica.
    pause 4 # duration: longer than the session timeout
    kill -CONT "${PIDS[FOLLOWER]}"
    wait_for 10 leader_by "$FOLLOWER"
    catches_up "$FOLLOWER" "$LEADER"
    goes_on x 50
    end_load x
    stop_history
    no_gap 1000
    # The frozen follower caused no election, not even when it resumed.
    # The count is lower, not equal, because the follower's own stall is subtracted from it.
    [ "$(leaderships)" -lt "$before" ]
    check_load "$FOLLOWER" x
}

@test "no session expires when the leader is frozen for longer than the session timeout" {
    start_ensemble 3
    start_history 60 --timeout 3000
    old=$(leader)
    kill -STOP "${PIDS[old]}"
    wait_for 5 others_follow_another "$old"
    pause 4 # duration: longer than the session timeout
    kill -CONT "${PIDS[old]}"
    wait_for 10 leader_by "$old"
    # The old leader must not expire sessions when it resumes.
    catches_up "$old" $((old % 3 + 1))
    moves_on "$old" 20
    stop_history
    no_gap 2500
}

@test "no session expires when all replicas are frozen for longer than the session timeout" {
    start_ensemble 3
    start_history 8 --timeout 3000
    kill -STOP "${PIDS[@]}"
    pause 5 # duration: longer than the session timeout
    kill -CONT "${PIDS[@]}"
    wait_for 10 leader
    end_history
}

@test "a frozen client loses only its own session and hinders no other client" {
    start_ensemble 3
    hold "$T/in" run --register /frozen --session-timeout 5 --
    keeper=$(keeper_of $!)
    start_history 60
    ctl 2 sync
    start_timer
    kill -STOP "$keeper"
    wait_for 24 not ctl 2 stat /frozen
    [ "$(timer_ms)" -ge 1000 ]
    kill -CONT "$keeper"
    stop_history
    grep "unknown=0 failed=0 unread=0" "$T/history"
    no_gap 1000
}
