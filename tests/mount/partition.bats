# SPDX-License-Identifier: Apache-2.0
#
# Hosts that are cut off while they hold locks. In full, on a machine that does nothing else: ROUNDS=100
# SLACK=1, about eight minutes.

load ../lib/mounts
load ../lib/netns
own_replicas

: "${ROUNDS:=1}"
# In seconds. The promise is 1. On a busy machine the leader may change, which restarts the session timeouts.
: "${SLACK:=15}"

SESSION_S=6 # a quarter of it lies between the end of the lease and the grant

teardown()
{
    ensemble_teardown
    netns_teardown
}

@test "lock holders on a host that is cut off get EIO before other hosts get their locks" {
    start_netns_ensemble 3
    old=$(leader)
    # The leader stays with the majority, so that no election is needed.
    mount_at $((old % 3 + 1)) cut "unix:$T/$((old % 3 + 1))/sock" "session_timeout=$SESSION_S"
    mount_tree a "$old"
    export NETNS NETNS_COUNT SLACK
    export -f isolate cut_between part_from heal nft_at
    CUT="isolate $((old % 3 + 1))" HEAL=heal run_script partition.py "$ROUNDS" \
        "$SESSION_S" "$T/cut" "$A" >"$T/figures"
    sed 's/^/# /' "$T/figures" >&3
}
