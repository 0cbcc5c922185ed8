# SPDX-License-Identifier: Apache-2.0
#
# Files above 1 MiB, in an ensemble that allows them. Each must be published completely or not at all.

load ../lib/mounts

: "${LARGEST:=20}" # in MiB; a full run uses 64
SETTINGS="file_bytes_max = ${LARGEST}M"

# random MIB FILE: fills FILE with MIB MiB of random bytes.
random() { head -c "$1"M /dev/urandom >"$2"; }

# Prints the metric that counts the kernel's writes to $A.
writes() { grep 'mount_request_seconds_count.*operation="write"' "$A/.quorumfs/metrics"; }

@test "files up to the size limit reach other hosts whole; a larger size gives EFBIG and changes nothing" {
    random "$LARGEST" "$T/f"
    cp "$T/f" "$A/f"
    sync "$B"
    cmp "$T/f" "$B/f"
    ctl 3 sync
    ctl 3 get /f | cmp - "$T/f"
    fails_with "File too large" truncate -s $((LARGEST * 2 ** 20 + 1)) "$A/f"
    fails_with "File too large" truncate -s 1T "$A/f"
    cmp "$T/f" "$A/f"
}

# bats test_tags=large
@test "a large file is copied by the ensemble, and gets its first name, in one step" {
    random 8 "$T/f"
    cp "$T/f" "$A/f"
    before=$(writes)
    cp "$A/f" "$A/copy"
    prints "$before" writes
    python <<'PYTHON'
fd = os.open(A, O_TMPFILE | O_WRONLY, 0o600)
with open(f'{T}/f', 'rb') as source:
    while piece := source.read(1 << 20):
        os.write(fd, piece)
give_name(fd, f'{A}/named')
PYTHON
    sync "$B"
    cmp "$T/f" "$B/copy"
    cmp "$T/f" "$B/named"
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "overwrites, appends and truncations of a large file reach the other host" {
    random 5 "$T/f"
    cp "$T/f" "$A/f"
    for host in "$A" "$B" "$A"; do
        sync "$host"
        python "$T/f" "$host/f" <<'PYTHON'
import random
for path in ARGS:
    random.seed(os.path.getsize(path))
    with open(path, 'r+b') as file:
        for _ in range(30):
            file.seek(random.randrange(0, 4 << 20))
            file.write(random.randbytes(random.randrange(1, 50000)))
        file.seek((5 << 20) - 5)
        file.write(random.randbytes(1000))
PYTHON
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

@test "a new content is sent while it is written, and shows only at the close, whatever happens in between" {
    umount "$A"
    OPTIONS='-o publish_after=600' mount_tree a
    start_python <<'PYTHON'
MIB = 1 << 20
def write_ahead(name):
    """Writes 4 MiB to a local file and to its twin on A. Waits until chunks 1 to 3 are sent."""
    calls = figure(A, 'calls')
    files = [open(f'{folder}/{name}', 'wb', buffering=0) for folder in (T, A)]
    data = os.urandom(4 * MIB)
    for file in files:
        file.write(data)
    wait_until(lambda: figure(A, 'calls') >= calls + 4)
    return files
def fill_from_b(file):
    if file.name.startswith(A):
        write(f'{B}/raced', 'from B')
write(f'{A}/old', 'old')
endings = {
    'old': lambda file: file.write(b'end'),
    'header': lambda file: os.pwrite(file.fileno(), b'header', 0),
    'middle': lambda file: os.pwrite(file.fileno(), b'middle', 2 * MIB - 3),
    'cut': lambda file: file.truncate(2 * MIB + 5),
    'tiny': lambda file: file.truncate(5),
    'hole': lambda file: os.pwrite(file.fileno(), b'far', 6 * MIB),
    'rights': lambda file: os.fchmod(file.fileno(), 0o600),
    'raced': fill_from_b,
}
opened = {name: write_ahead(name) for name in endings}
assert synced(B, 'old') == b'old'
tell('written')
wait_to_be_told('go')
for name, end in endings.items():
    for file in opened[name]:
        end(file)
        file.close()
    assert synced(B, name) == read(f'{T}/{name}'), name
PYTHON
    writer=$!
    wait_for 60 test -e "$T/written"
    change_leader
    : >"$T/go"
    wait_all "$writer"
}

@test "a large file that is rewritten is never seen half written, while the leader dies" {
    copy()
    {
        cp "$1" "$A/f"
        [ "$2" -eq 6 ] || return 0
        leader=$(leader)
        kill_replica "$leader"
        start_replica "$leader"
    }
    REWRITES=12 rewrite 2M 3M copy
    sync "$B"
    cmp "$T/content0" "$B/f"
}

@test "mappings of a large file are published by msync, and a writer killed in between harms nothing" {
    random 8 "$T/f"
    cp "$T/f" "$A/f"
    python "$A/f" "$T/f" <<'PYTHON'
for path in ARGS:
    with open(path, 'r+b') as file, mmap.mmap(file.fileno(), 0) as pages:
        for offset in range(100, 8 << 20, 700000):
            pages[offset:offset + 10] = b'0123456789'
        pages.flush()
PYTHON
    sync "$B"
    cmp "$T/f" "$B/f"
    random 20 "$T/g"
    in_background cp "$T/g" "$A/f"
    pause 0.05 # duration: chooses the step at which cp dies
    kill -9 $! || true
    wait $! || true
    sync "$A" "$B"
    cmp "$A/f" "$B/f"
    cp "$T/f" "$B/f"
    sync "$A"
    cmp "$T/f" "$A/f"
}

# hold_and_write FILE WRITER: starts a process that locks FILE, waits for a line in $T/go, copies $T/f into FILE and
# exits. Normally the process that opened the file writes, and its close publishes the data. With WRITER=child, a child
# process writes and is the last to close the file.
hold_and_write()
{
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

@test "the next holder of a file's lock reads all that the last holder wrote, whichever process closes it last" {
    mkfifo "$T/go"
    : >"$A/f"
    wait_for 5 test -e "$B/f"
    for i in 1 2; do
        for writer in itself child; do
            random 3 "$T/f"
            hold_and_write "$A/f" "$writer"
            holder=$!
            in_background flock "$B/f" sh -c 'cat "$1" >"$2"' read "$B/f" "$T/read"
            echo go >"$T/go"
            wait_all "$holder" $!
            cmp "$T/f" "$T/read"
        done
    done
}

@test "one program can fill many large files at once" {
    python "$LARGEST" <<'PYTHON'
size, block = int(ARGS[0]), bytes(1 << 20)
files = [os.open(A, O_WRONLY | O_TMPFILE) for _ in range(256 // size + 1)]
for fd in files * size:
    assert os.write(fd, block) == len(block)
PYTHON
}

@test "stages of a mount that died are removed, and memory stays bounded" {
    random 20 "$T/f"
    cp "$T/f" "$A/f"
    in_background cp "$T/f" "$B/g"
    pause 0.1 # duration: chooses the step at which the mount dies
    kill_mount b
    wait $! || true
    cmp "$T/f" "$A/f"
    for pid in "${PIDS[@]}" "${MOUNT_PIDS[a]}"; do
        awk -v pid="$pid" '/^VmHWM/ { print "pid", pid, $2, "kB"; exit $2 > 900000 }' "/proc/$pid/status" >&8
    done
}

@test "replicas give the memory that a large change has needed back to the kernel" {
    [ -z "${QUORUMFS_SAN:-}" ] || skip "sanitizers bring their own malloc"
    has_shrunk() { awk '{ kib[$1] = $2 } END { exit kib["VmHWM:"] - kib["VmRSS:"] < 16384 }' "/proc/$1/status"; }
    echo old >"$A/f"
    dd if=/dev/zero of="$A/f" bs=1M count="$LARGEST" conv=notrunc status=none
    for pid in "${PIDS[@]}"; do
        wait_for 30 has_shrunk "$pid"
    done
}

@test "times that are set after a large publish stay" {
    python <<'PYTHON'
import threading
fd = os.open(f'{B}/log', O_WRONLY | O_APPEND | O_CREAT)
os.write(fd, b'x')  # A first write would wait for the leader.
os.fsync(fd)
signal_replicas('STOP')
wait_for_call(B, lambda: [os.write(fd, b'x' * 1000000) for _ in range(3)])
threading.Timer(0.3, signal_replicas, ['CONT']).start()  # duration: lets the times overtake, if they can
os.utime(f'{B}/log', (1000, 2000))
os.close(fd)
PYTHON
    sync "$A"
    prints '3000001 1000 2000' stat -c '%s %X %Y' "$A/log"
}
