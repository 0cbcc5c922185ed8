# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Files above 1 MiB, where the ensemble allows them: published whole or not at all.

load ../lib/mounts

: "${LARGEST:=20}" # MiB; in full 64
SETTINGS="file_bytes_max = ${LARGEST}M"

# random MIB FILE
random() { head -c "$1"M /dev/urandom >"$2"; }

@test "files up to the size limit reach other hosts whole; a larger size gives EFBIG and changes nothing" {
    random "$LARGEST" "$T/f"
    cp "$T/f" "$A/f"
    sync "$B"
    cmp "$T/f" "$B/f"
    ctl 3 get /f | cmp - "$T/f"
    python3 - "$A/f" "$LARGEST" <<'PYTHON'
import errno, os, sys
for size in (int(sys.argv[2]) << 20) + 1, 1 << 40:
    try:
        os.truncate(sys.argv[1], size)
    except OSError as error:
        assert error.errno == errno.EFBIG, error
    else:
        raise AssertionError(size)
PYTHON
    cmp "$T/f" "$A/f"
}

@test "a large file is copied by the ensemble, and gets its first name, in one step" {
    random 8 "$T/f"
    cp "$T/f" "$A/f"
    calls() { awk '$1 == "calls" { print $2 }' "$A/.quorumfs/status"; }
    local before
    before=$(calls)
    cp "$A/f" "$A/copy"
    [ $(($(calls) - before)) -lt 16 ] # The data alone would be 16 parts.
    python3 - "$A" "$T/f" <<'PYTHON'
import os, sys
fd = os.open(sys.argv[1], os.O_TMPFILE | os.O_WRONLY, 0o600)
with open(sys.argv[2], 'rb') as source:
    while piece := source.read(1 << 20):
        os.write(fd, piece)
os.link(f'/proc/self/fd/{fd}', sys.argv[1] + '/named', src_dir_fd=fd)  # follows the link
PYTHON
    sync "$B"
    cmp "$T/f" "$B/copy"
    cmp "$T/f" "$B/named"
}

@test "overwrites, appends and truncations of a large file reach the other host" {
    random 5 "$T/f"
    cp "$T/f" "$A/f"
    for host in "$A" "$B" "$A"; do
        sync "$host"
        for file in "$T/f" "$host/f"; do
            python3 - "$file" <<'PYTHON'
import os, random, sys
random.seed(os.path.getsize(sys.argv[1]))
with open(sys.argv[1], 'r+b') as file:
    for _ in range(30):
        file.seek(random.randrange(0, 4 << 20))
        file.write(random.randbytes(random.randrange(1, 50000)))
    file.seek((5 << 20) - 5)
    file.write(random.randbytes(1000))
PYTHON
        done
        cmp "$T/f" "$host/f"
        random 2 "$T/more"
        cat "$T/more" >>"$T/f"
        cat "$T/more" >>"$host/f"
        truncate -s 5500000 "$T/f" "$host/f"
        truncate -s 6500000 "$T/f" "$host/f"
    done
    sync "$A" "$B"
    cmp "$T/f" "$A/f"
    cmp "$T/f" "$B/f"
}

@test "a large file that is rewritten is never seen half written, while the leader dies" {
    head -c 2M /dev/zero | tr '\0' a >"$T/content0"
    head -c 3M /dev/zero | tr '\0' b >"$T/content1"
    cp "$T/content0" "$A/f"
    sync "$B"
    python3 "$BATS_TEST_DIRNAME/versions.py" "$B/f" "$T/done" "$T/content0" "$T/content1" 3>&- 8>&- &
    reader=$!
    for ((i = 1; i <= 200; i++)); do
        cp "$T/content$((i % 2))" "$A/f"
        if [ "$i" -eq 6 ]; then
            leader=$(leader)
            kill_replica "$leader"
            start_replica "$leader"
        fi
        [ $((i % 12)) -ne 0 ] || [ ! -e "$T/done.seen" ] || break
    done
    touch "$T/done"
    wait "$reader"
    sync "$B"
    cmp "$T/content0" "$B/f"
}

# bats test_tags=kernel
@test "mappings of a large file are published by msync, and a writer killed in between harms nothing" {
    random 8 "$T/f"
    cp "$T/f" "$A/f"
    python3 - "$A/f" "$T/f" <<'PYTHON'
import mmap, sys
for path in sys.argv[1:]:
    with open(path, 'r+b') as file:
        map = mmap.mmap(file.fileno(), 0)
        for offset in range(100, 8 << 20, 700000):
            map[offset:offset + 10] = b'0123456789'
        map.flush()
        map.close()
PYTHON
    sync "$B"
    cmp "$T/f" "$B/f"
    random 20 "$T/g"
    cp "$T/g" "$A/f" 3>&- 8>&- &
    writer=$!
    sleep 0.05
    kill -9 "$writer" || true
    wait "$writer" || true
    sync "$A" "$B"
    cmp "$A/f" "$B/f"
    cp "$T/f" "$B/f"
    sync "$A"
    cmp "$T/f" "$A/f"
}

# hold_and_write FILE ROAD: takes the lock and, on a line in $T/go, writes all of $T/f and exits. The opening process
# writes, and its close publishes. With ROAD=child a child writes and is the last to close the file.
hold_and_write()
{
    # shellcheck disable=SC2016
    in_background bash -c 'exec 9<>"$1"
        flock 9
        work() { : >"$2/held"; read -r _ <"$2/go"; cat "$2/f" >&9; }
        if [ "$3" = child ]; then
            work "$@" &
            exec 9>&-
            wait
        else
            work "$@"
        fi' hold "$1" "$T" "$2"
    wait_for 10 test -e "$T/held"
    rm "$T/held"
}

# bats test_tags=kernel
@test "the next holder of a file's lock reads all that the last holder wrote, whichever process closes it last" {
    mkfifo "$T/go"
    : >"$A/f"
    wait_for 5 test -e "$B/f"
    for i in 1 2; do
        for road in itself child; do
            random 3 "$T/f"
            hold_and_write "$A/f" "$road"
            holder=$!
            # shellcheck disable=SC2016
            in_background flock "$B/f" sh -c 'cat "$1" >"$2"' read "$B/f" "$T/read"
            reader=$!
            echo go >"$T/go"
            wait "$holder"
            wait "$reader"
            cmp "$T/f" "$T/read"
        done
    done
}

@test "stages of a mount that died are removed, and memory stays bounded" {
    random 20 "$T/f"
    cp "$T/f" "$A/f"
    cp "$T/f" "$B/g" 3>&- 8>&- &
    writer=$!
    sleep 0.1
    kill_mount b
    wait "$writer" || true
    cmp "$T/f" "$A/f"
    for pid in "${PIDS[@]}" "${MOUNT_PIDS[a]}"; do
        awk -v pid="$pid" '/^VmHWM/ { print "pid", pid, $2, "kB"; exit $2 > 900000 }' "/proc/$pid/status" >&8
    done
}

@test "times that are set after a large publish stay" {
    python3 - "$A" "$B" "${PIDS[@]}" <<'PYTHON'
import os, signal, sys, threading, time
a, b, *replicas = sys.argv[1:]

def all_replicas(number):
    for pid in replicas:
        os.kill(int(pid), number)

fd = os.open(f'{b}/log', os.O_WRONLY | os.O_APPEND | os.O_CREAT)
all_replicas(signal.SIGSTOP)
for i in range(3):
    os.write(fd, b'x' * 1000000)
time.sleep(0.3) # The publish is in flight now, in parts. If not, it includes the times.
threading.Timer(0.3, all_replicas, [signal.SIGCONT]).start()
os.utime(f'{b}/log', (1000, 2000))
os.close(fd)
fd = os.open(a, os.O_RDONLY)
os.fsync(fd)
found = os.stat(f'{a}/log')
assert (found.st_size, found.st_atime, found.st_mtime) == (3000000, 1000, 2000)
PYTHON
}

@test "the changes of a partly failed fallocate are published when the file is closed" {
    python3 - "$A" "$LARGEST" <<'PYTHON'
import ctypes, errno, os, sys
a, size = sys.argv[1], int(sys.argv[2]) << 20
KEEP_SIZE, ZERO_RANGE = 1, 16
libc = ctypes.CDLL(None, use_errno=True)
with open(f'{a}/f', 'wb') as f:
    f.truncate(size)
others = []
while sum(len(data) for _, data in others) + size <= 256 << 20: # a mount's limit of unpublished bytes
    others.append((open(f'{a}/{len(others)}', 'wb', buffering=0), bytes(size)))
    others[-1][0].write(others[-1][1])
with open(f'{a}/f', 'r+b') as f:
    result = libc.fallocate(f.fileno(), KEEP_SIZE | ZERO_RANGE, ctypes.c_long(0), ctypes.c_long(size))
    assert (result, ctypes.get_errno()) == (-1, errno.ENOMEM)
for file, _ in others:
    file.truncate(0)
    file.close()
PYTHON
    published() { grep -qx 'unpublished 0' "$A/.quorumfs/status"; }
    wait_for 5 published
}
