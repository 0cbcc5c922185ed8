#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Each test causes one kind of network fault between the replicas, while clients write through all replicas. The history
# must be linearizable, no session may expire, and writes must never stop (docs/internals/consensus.md, "Elections").

load ../lib/cluster
load ../lib/netns
load ../lib/history

@test "20 ms of delay and 20 ms of jitter each way cause no change of leader" {
    SLOW_NET=1 start_netns_ensemble 3
    delay 20 20
    before=$(leaderships)
    start_history 5 --clients 12
    end_history
    [ "$(leaderships)" -le "$before" ]
    # Prove that the delay was in effect: a write takes at least one round trip.
    start_timer
    ctl 1 create /a x
    [ "$(timer_ms)" -ge 40 ]
    no_gap 1000
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "writes continue when a twentieth of all packets is lost" {
    start_netns_ensemble 3
    start_history 6
    for i in 1 2 3; do
        for j in 1 2 3; do
            [ "$i" -eq "$j" ] || lose_from "$i" "$j" 5
        done
    done
    end_history
    no_gap 4000
}

@test "a leader that cannot receive is replaced, and so is one that cannot send" {
    start_netns_ensemble 3
    start_history 60
    for block in block_input block_output; do
        old=$(leader)
        "$block" "$old"
        wait_for 5 others_follow_another "$old"
        moves_on $((old % 3 + 1)) 20
        heal
        wait_for 10 leader_by "$old"
    done
    stop_history
    no_gap 3000
}

@test "a follower that cannot receive or cannot send causes no election" {
    start_netns_ensemble 3
    find_roles
    start_history 60
    before=$(leaderships)
    for block in block_input block_output; do
        "$block" "$FOLLOWER"
        pause 2 # duration: several election timeouts
        heal
        wait_for 10 leader_by "$FOLLOWER"
    done
    stop_history
    [ "$(leaderships)" -le "$before" ]
    no_gap 1500
}

@test "a leader that is cut off is replaced, and its clients move" {
    start_netns_ensemble 3
    old=$(leader)
    start_history 60
    isolate "$old"
    wait_for 5 others_follow_another "$old"
    pause 2 # duration: longer than clients stay with a replica that has no leader
    heal
    wait_for 10 leader_by "$old"
    stop_history
    no_gap 2500
}

@test "when two replicas reach only the third, there is one leader and writes continue" {
    start_netns_ensemble 3
    find_roles
    start_history 60
    # A cut between the followers must have no effect.
    before=$(leaderships)
    cut_between "$FOLLOWER" "$OTHER"
    pause 2 # duration: several election timeouts
    [ "$(leaderships)" -le "$before" ]
    heal
    # A cut between the leader and a follower may change the leader, but not repeatedly.
    cut_between "$LEADER" "$FOLLOWER"
    pause 3 # duration: several election timeouts
    [ $(($(leaderships) - before)) -le 2 ]
    heal
    stop_history
    no_gap 2500
}

@test "a learner that cannot reach the leader says so, its mount moves with its lock, and reads go on" {
    start_netns_ensemble 3
    find_roles
    ctl "$LEADER" members demote "$FOLLOWER"
    OPTIONS='-o session_timeout=30' mount_tree a "$FOLLOWER"
    grep -x "replica $FOLLOWER" "$T/a/.quorumfs/status"
    exec 9>"$T/a/lock" && flock 9
    holds /lock '' "$FOLLOWER"
    nft_at "$FOLLOWER" "add table ip oneway; add chain ip oneway out { type filter hook output priority 0; };
        add rule ip oneway out tcp dport 2888 drop"
    logs "$FOLLOWER" event=cut_off
    fails 1 '*gets no answers from it*' ctl "$FOLLOWER" status
    ctl "$FOLLOWER" get /lock
    echo kept >&9
    exec 9>&-
    holds /lock kept "$LEADER"
    grep -x 'lost_locks 0' "$T/a/.quorumfs/status"
    nft_at "$FOLLOWER" delete table ip oneway
    wait_for 30 ctl "$FOLLOWER" status
}
