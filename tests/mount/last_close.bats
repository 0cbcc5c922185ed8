# shellcheck shell=bats
# SPDX-License-Identifier: Apache-2.0
#
# The last close publishes and waits, whatever else is open (docs/internals/mount.md, "Which close publishes").

load ../lib/mounts

: "${REPLICAS:=1}"

mount_without_kcmp()
{
    A=$T/c
    mkdir "$A"
    python3 -S "$BATS_TEST_DIRNAME/last_close.py" without_kcmp "$QUORUMFS_BIN/quorumfs" -f "$(servers 1)" "$A" \
        >>"$T/c.log" 2>&1 </dev/null 3>&- 8>&- &
    mount_comes c $!
}

@test "the last close reports a conflict although the file is also open for appending" {
    run_script last_close.py appender
}

# bats file_tags=large

@test "a local file with the same inode number is no copy" {
    mount_other local -t tmpfs local
    run_script last_close.py same_number
}

@test "another open file in a child is no copy, and hides none" {
    run_script last_close.py children
    run_script last_close.py handed_down
}

@test "beside a crowd of other writers, a rewrite is whole and its last close waits" {
    run_script last_close.py crowd
}

@test "beside every kind of second open, a rewrite is whole and its last close waits" {
    prints ok=432 run_script last_close.py pairs own inherited later foreign given received
}

@test "without kcmp, the last close waits too, and only open files that look alike show half a file" {
    mount_without_kcmp
    prints 'half=16 ok=128' run_script last_close.py pairs own inherited
    run_script last_close.py diverging
    run_script last_close.py children
}

@test "known fault: a received descriptor passes for a copy if its sender has closed its own" {
    # These have the writer's access mode, and its position unless it has written nothing.
    prints 'ok=48 silent=24' run_script last_close.py pairs handed
}
