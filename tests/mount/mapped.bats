# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Files that programs have mapped: no request waits for a page that waits for the request.
# ROW_SECONDS=10 WAL_SECONDS=60 EXERCISE_SECONDS=60 for the long form.

# bats file_tags=kernel

load ../lib/mounts

: "${ROW_SECONDS:=0.3}"
: "${WAL_SECONDS:=2}"
: "${EXERCISE_SECONDS:=2}"

@test "no request hangs while its file is mapped, written and invalidated" {
    python3 "$BATS_TEST_DIRNAME/mapped.py" "$ROW_SECONDS" "$T/a" "$T/b" >&8
}

@test "an unlock publishes earlier writes, mapped pages too, and a close releases the lock" {
    python3 "$BATS_TEST_DIRNAME/mapped_locks.py" "$T/a" "$T/b"
}

# Each unlock makes the kernel write back all pages, and publishes every change that may be published.
@test "while other programs take and release locks, each read sees all earlier changes" {
    touch "$T/a/f"
    # shellcheck disable=SC2016
    in_background python3 -c '
import fcntl, sys
with open(sys.argv[1], "r+") as file:
    while True:
        for lock in fcntl.flock, fcntl.lockf:
            lock(file, fcntl.LOCK_EX)
            lock(file, fcntl.LOCK_UN)
' "$T/a/f"
    "$QUORUMFS_TESTS/mount/exerciser" 1 "$EXERCISE_SECONDS" 200000 "$T/a/f" >&8
    "$QUORUMFS_TESTS/mount/exerciser" 2 "$EXERCISE_SECONDS" 200000 "$T/a/g" >&8
}

@test "SQLite in WAL mode on two mounts loses no committed row" {
    python3 "$BATS_TEST_DIRNAME/wal.py" "$WAL_SECONDS" 2 "$T/a" "$T/b" >&8
}

@test "a mount whose connection with the kernel was cut is mounted again" {
    local connections=/sys/fs/fuse/connections
    echo before >"$T/a/file"
    mountpoint -q "$connections" || mount -t fusectl fusectl "$connections"
    echo 1 >"$connections/$(($(stat -c %d "$T/a") & 0xff | $(stat -c %d "$T/a") >> 12 & 0xfff00))/abort"
    wait_for 20 sh -c "cat '$T/a/file' && echo after >'$T/a/file'"
    sync "$T/b"
    [ "$(cat "$T/b/file")" = after ]
    kill -0 "${HOLDERS[a]}"
    # An explicit unmount still ends the mount.
    umount "$T/a"
    wait_for 10 sh -c "! kill -0 ${HOLDERS[a]}"
    [ "$(ls "$T/a")" = "" ]
}
