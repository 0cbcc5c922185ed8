# SPDX-License-Identifier: Apache-2.0
#
# Memory-mapped files must not deadlock: a request must never wait for a page while the page waits for that request.
# For a long run, set ROW_SECONDS=10 WAL_SECONDS=60 EXERCISE_SECONDS=60.

load ../lib/mounts

: "${REPLICAS:=2}"
: "${ROW_SECONDS:=0.15}"
: "${WAL_SECONDS:=1}"
: "${EXERCISE_SECONDS:=1}"

@test "no request hangs while its file is mapped, written and invalidated" {
    run_script mapped.py "$ROW_SECONDS" >&8
}

@test "an unlock publishes earlier writes, mapped pages too, and a close releases the lock" {
    run_script mapped_locks.py
}

# Each unlock makes the kernel write back all pages, and publishes every change that may be published.
@test "while other programs take and release locks, each read sees all earlier changes" {
    touch "$A/f"
    start_python <<'PYTHON'
file = open(f'{A}/f', 'r+')
while True:
    for lock in fcntl.flock, fcntl.lockf:
        lock(file, LOCK_EX)
        lock(file, LOCK_UN)
PYTHON
    "$QUORUMFS_TESTS/mount/exerciser" 1 "$EXERCISE_SECONDS" 200000 "$A/f" >&8
    "$QUORUMFS_TESTS/mount/exerciser" 2 "$EXERCISE_SECONDS" 200000 "$A/g" >&8
}

@test "SQLite in WAL mode on two mounts loses no committed row" {
    run_script wal.py "$WAL_SECONDS" 2 >&8
}

@test "a mount whose connection with the kernel was cut is mounted again" {
    local connections=/sys/fs/fuse/connections
    echo before >"$A/file"
    mountpoint -q "$connections" || mount -t fusectl fusectl "$connections"
    echo 1 >"$connections/$(($(stat -c %d "$A") & 0xff | $(stat -c %d "$A") >> 12 & 0xfff00))/abort"
    wait_for 20 sh -c "cat '$A/file' && echo after >'$A/file'"
    sync "$B"
    has "$B/file" after
    kill -0 "${HOLDERS[a]}"
    # An explicit unmount still ends the mount.
    umount "$A"
    wait_for 10 sh -c "! kill -0 ${HOLDERS[a]}"
    lists "$A"
}
