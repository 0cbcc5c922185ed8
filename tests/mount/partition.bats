#!/usr/bin/env bats
# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2004,SC2034,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Hosts that are cut off while they hold locks. In full, on a machine that does nothing else: ROUNDS=100
# SLACK=1, about eight minutes.

load ../lib/ensemble
load ../lib/netns

: "${ROUNDS:=1}"
# In seconds. The promise is 1. On a busy machine the leader may change, which restarts the session timeouts.
: "${SLACK:=15}"

SESSION_S=6 # a quarter of it lies between the end of the lease and the grant

setup()
{
    ensemble_setup
    start_netns_ensemble 3
    A=$T/a
}

teardown()
{
    ensemble_teardown
    netns_teardown
}

# mount_within NAME I: mounts in the network namespace of replica I and uses only that replica, as on a single host.
mount_within()
{
    local name=$1
    mkdir -p "$T/$name"
    nsenter --net="/run/netns/$NETNS-$2" "$QUORUMFS_BIN/quorumfs" -f \
        -o "session_timeout=$SESSION_S" "unix:$T/$2/sock" "$T/$name" \
        >>"$T/$name.log" 2>&1 </dev/null 3>&- 8>&- &
    mount_comes "$name" $!
}

@test "lock holders on a host that is cut off get EIO before other hosts get their locks" {
    local old
    old=$(leader)
    # The leader stays with the majority, so that no election is needed.
    mount_within cut $((old % 3 + 1))
    mount_tree a "$old"
    export NETNS NETNS_COUNT SLACK
    export -f isolate cut_between part_from heal nft_at
    CUT="isolate $((old % 3 + 1))" HEAL=heal python3 "$BATS_TEST_DIRNAME/partition.py" "$ROUNDS" \
        "$SESSION_S" "$T/cut" "$A" >"$T/figures"
    sed 's/^/# /' "$T/figures" >&3
}
