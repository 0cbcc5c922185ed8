# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# ZooKeeper clients of replicas whose disks are slow or hang (slow_disk.py).
# bats file_tags=large

load ../lib/clients
load ../lib/slow_sync

# start COUNT: starts replicas with disks that can be slow, and sets LEADER and FOLLOWER.
start()
{
    local i
    build_slow_syncs
    SETTINGS=$'election_min_ms = 3000\nelection_max_ms = 4000' write_configs "$1"
    for i in $(seq "$1"); do
        PREFIX=with_slow_syncs start_replica "$i"
    done
    for i in $(seq "$1"); do
        wait_for 30 takes_changes "$i"
    done
    LEADER=$(leader)
    FOLLOWER=$((LEADER % $1 + 1))
}

@test "a follower with a slow disk shows what the leader has acknowledged" {
    start 3
    py slow_disk fresh "$(address "$LEADER")" "$(address "$FOLLOWER")" "$T/$FOLLOWER/sync"
}

@test "so does one of five replicas" {
    start 5
    py slow_disk fresh "$(address "$LEADER")" "$(address "$FOLLOWER")" "$T/$FOLLOWER/sync"
}

# A replica that is behind for 5 s sends its clients away.
# bats test_tags=large,timed
@test "a read waits for a hanging disk only a quarter of the session timeout" {
    start 3
    py slow_disk hung "$(address "$LEADER")" "$(address "$FOLLOWER")" "$T/$FOLLOWER/sync"
}

# The session's timeout is 4 s.
# bats test_tags=large,timed
@test "the log reports an expiry only if the session has ended" {
    start 3
    session=$(py slow_disk resume "$(address "$LEADER")" "$T"/{1,2,3}/sync)
    run ! grep "event=session_expired session=$session " "$T"/{1,2,3}/log
    wait_for 30 grep -q "event=session_expired session=$session " "$T"/{1,2,3}/log
}
