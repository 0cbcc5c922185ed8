#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The order of a real replica's writes, syncs and renames. kill -9 cannot show a missing sync, because the page cache
# survives it. So strace records the calls, and syncs.py checks them.

load ../lib/cluster

# LeakSanitizer does not work under ptrace. With -D the replica keeps the pid that the test knows.
traced()
{
    echo "env ASAN_OPTIONS=detect_leaks=0 strace -D -ff -ttt -yA -s 0 -o $T/$1/calls" \
        "-e trace=/^(f(data)?sync|p?write(64)?|openat|rmdir|(rename|mkdir|link|unlink)(at2?)?)$"
}

# bats file_tags=large

@test "the log, the identity, a checkpoint and a received snapshot are synced before anything relies on them" {
    # shellcheck disable=SC2034 # start_replica reads it
    PREFIX=traced
    SETTINGS=$SMALL_SEGMENTS write_configs 3
    # Replica 2 gets no room for two trees, so that it also drops its store.
    on_small_disk 64 2
    start_replicas
    create_large 1 1 28
    catches_up 2 1
    stop_replica 2
    create_large 1 1 24
    for i in 1 3; do
        logs "$i" "event=log_compacted first_index=[0-9]{3}"
        stop_replica "$i" # so that it keeps no entries in memory
    done
    revive 1 3
    start_replica 2
    wait_for 60 has_logged 2 "event=store_dropped "
    wait_for 60 takes_changes 2
    for i in 1 2 3; do
        stop_replica "$i"
    done
    mv "$T"/2/calls.* "$T/disk2"
    python3 -IS "$BATS_TEST_DIRNAME/syncs.py" "$T"/{1,disk2,3}
}
