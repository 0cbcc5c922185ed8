# SPDX-License-Identifier: Apache-2.0
#
# Hosts are cut off from the network while they hold locks. For the full test, set ROUNDS=100 SLACK=1 on an otherwise
# idle machine; it takes about eight minutes.

load ../lib/mounts
load ../lib/netns
own_replicas

: "${ROUNDS:=1}"
# Seconds allowed between the end of the session timeout and the next grant. quorumfs promises 1, but on a busy machine
# the leader may change, which restarts the session timeouts.
: "${SLACK:=15}"

# A quarter of this session timeout passes between the end of a holder's lease and the next grant of its lock.
SESSION_S=6

teardown()
{
    ensemble_teardown
    netns_teardown
}

@test "lock holders on a host that is cut off wait before other hosts get their locks, and then get EIO" {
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
