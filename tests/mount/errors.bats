# SPDX-License-Identifier: Apache-2.0
#
# Tests the errors in docs/using/troubleshooting.md that no other test causes: exceeded limits, and outages of the
# replicas.

load ../lib/mounts
load ../lib/slow_clock
own_replicas

PRELUDE='os.chdir(A)'

setup()
{
    ensemble_setup
    export_folders
    start_ensemble 1
    OPTIONS="-o inotify=off" mount_tree a
}

@test "ETIMEDOUT: uncached lookups fail while no replica answers; EINTR: TERM ends the wait of a hard mount" {
    OPTIONS="-o soft,timeo=1" mount_tree t 1
    OPTIONS="-o hard" mount_tree h 1
    kill_replica 1
    python <<'PYTHON'
import signal
os.chdir(T)
begin = time.monotonic()
fails(ETIMEDOUT, os.stat, "t/unknown")
root = os.open("t", O_RDONLY)
fails(ETIMEDOUT, os.fsync, root)
assert time.monotonic() - begin < 10
signal.signal(signal.SIGTERM, lambda number, frame: None)
caller = os.getpid()
sender = fork(lambda: [(time.sleep(0.5), os.kill(caller, signal.SIGTERM)) for _ in range(2 * PATIENCE)])  # pace: one may come too early
fails(EINTR, os.mkdir, "h/new")
kill(sender)
PYTHON
    start_replica 1
    wait_for 20 serves 1
    [ ! -e "$T/h/new" ]
}

# Mounts $B with a slow clock. It takes a frozen replica for busy during ten seconds.
mount_patient() { with_slow_clock 20 mount_with b -o inotify=off,session_timeout=600 "$(servers)"; }

@test "no EINTR: a handled signal does not interrupt a request to a busy replica" {
    local pid
    start_python <<'PYTHON'
import signal
signal.signal(signal.SIGUSR1, lambda number, frame: None)
tell('ready')
wait_to_be_told('go')
os.mkdir(f'{B}/d')
PYTHON
    pid=$!
    wait_for 10 test -e "$T/ready"
    mount_patient
    ls "$B"
    kill -STOP "${PIDS[1]}"
    : >"$T/go"
    wait_for 10 is_blocked "$pid"
    kill -USR1 "$pid"
    pause 3 # duration: longer than the grace period for signals, which is 2 s on the slow clock
    kill -CONT "${PIDS[1]}"
    wait "$pid"
    [ -d "$B/d" ]
}

@test "a fatal signal ends a program's wait for a busy replica" {
    local signal
    mount_patient
    kill -STOP "${PIDS[1]}"
    for signal in TERM ABRT; do
        in_background env -C "$B" /usr/bin/stat "$signal"
        wait_for 10 is_blocked $!
        kill -s "$signal" $!
    done
    wait_for 20 has_ended "${OTHERS[0]}"
    wait_for 20 has_ended "${OTHERS[1]}"
    run ! contains "$T/b.log" replica_left
    kill -CONT "${PIDS[1]}"
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a signal ends a change without an answer, and other programs still wait for timeo" {
    OPTIONS="-o timeo=600" mount_tree b
    ls "$B"
    kill -STOP "${PIDS[1]}"
    in_background mkdir "$B/killed"
    wait_for 10 is_blocked $!
    kill $!
    wait_for 20 has_ended $!
    in_background mkdir "$B/patient"
    wait_for 10 is_blocked $!
    kill -CONT "${PIDS[1]}"
    wait $!
}

@test "ENOENT: nothing can be created in a working directory that any host has removed" {
    local remove
    for remove in "rmdir $A/d" "$QUORUMFS_BIN/quorumctl --server $(servers) rm /d" \
        "mkdir $A/new && mv -T $A/new $A/d"; do
        mkdir "$A/d"
        REMOVE=$remove python <<'PYTHON'
def ino_of(path):
    try:
        return os.stat(path).st_ino
    except FileNotFoundError:
        return None
os.chdir("d")
ino = ino_of(".")
assert os.system(os.environ["REMOVE"]) == 0
wait_until(lambda: ino_of(A + "/d") != ino)
assert os.stat(".").st_nlink == 0 and os.listdir(".") == []
os.chmod(".", 0o700)
fails(ENOENT, os.mkdir, "new")
PYTHON
        rmdir "$A/d" 2>/dev/null || true
    done
}

@test "ENOSPC: one mount cannot own more than 10,000 ephemeral nodes" {
    mkdir "$A/s"
    set_znode "$A/s" lifetime session
    for thousands in {0..9}; do
        commit "create /s/$thousands"{000..999}
    done
    python <<'PYTHON'
fails(ENOSPC, os.mkdir, "s/d")
os.unlink("s/0001")
os.mkdir("s/d")
PYTHON
}

@test "ENOSPC: a quota cannot be set on a directory that is too large" {
    "$QUORUMFS_TESTS/bench/bench_native" fill --server "unix:$T/1/sock" --nodes 100000 --outstanding 256
    sync "$A"
    python <<<'fails(ENOSPC, os.setxattr, "fill", "user.znode.quota.nodes", b"200000")'
}

@test "EAGAIN: the mount has no descriptor left to watch a process" {
    local pid=${MOUNT_PIDS[a]} free=0
    mkdir "$A/p"
    set_znode "$A/p" lifetime process
    while [ -e "/proc/$pid/fd/$free" ]; do
        free=$((free + 1))
    done
    prlimit --pid "$pid" --nofile="$free:"
    python <<<'fails(EAGAIN, os.mkdir, "p/d")'
    prlimit --pid "$pid" --nofile=1024:
    python <<<'os.mkdir("p/d")'
}

@test "ENOMEM: more than half of the host's memory is written and not published" {
    cc -shared -fPIC -o "$T/small.so" -x c - <<'C'
#include <unistd.h>
long __sysconf(int name);
long sysconf(int name) { return name == _SC_PHYS_PAGES ? (512 << 20) / __sysconf(_SC_PAGESIZE) : __sysconf(name); }
C
    LD_PRELOAD=$T/small.so mount_tree small
    python <<'PYTHON'
files = [os.open(f"{T}/small/f{i}", O_RDWR | O_CREAT) for i in range(5)]
block = bytes(1 << 20)
for file in files[:4]:
    for _ in range(64):
        os.write(file, block)
fails(ENOMEM, os.write, files[4], b"x")
os.ftruncate(files[0], 0)
os.write(files[4], b"x")
for file in files:
    os.ftruncate(file, 0) # Otherwise the closes would write 256 MiB to the log.
    os.close(file)
PYTHON
}

@test "ENOMEM: a write exceeds a limit of memory, and the mount goes on" {
    ASAN_OPTIONS=${ASAN_OPTIONS:-}:quarantine_size_mb=0 mount_tree limited # ASan would keep what the mount has freed.
    python "${MOUNT_PIDS[limited]}" <<'PYTHON'
import resource
pid, mib = int(sys.argv[1]), 1 << 20
used = int(open(f"/proc/{pid}/status").read().split("VmData:")[1].split()[0]) << 10
# The limit has room for 64 MiB of data, but then not for the messages that carry it.
resource.prlimit(pid, resource.RLIMIT_DATA, (used + 66 * mib, resource.RLIM_INFINITY))
file = os.open(f"{T}/limited/f", O_WRONLY | O_CREAT)
fails(ENOMEM, lambda: [os.write(file, bytes(mib)) for _ in range(60)])
fails(ENOMEM, os.close, file)
with open(f"{T}/limited/f", "wb") as smaller:
    smaller.write(bytes(4 * mib))
PYTHON
    [ "$(grep -c event=mounted "$T/limited.log")" = 1 ]
}

@test "EXDEV: nothing can be renamed into or out of an ephemeral directory" {
    mkdir "$A/p" "$A/d"
    touch "$A/f"
    set_znode "$A/p" lifetime process
    python <<'PYTHON'
os.mkdir("p/lock")
os.mkdir("p/lock/sub")
os.mkdir("p/lock/sub/x")
os.mkdir("d/x")
fails(EXDEV, os.rename, "p/lock/sub", "sub")
fails(EXDEV, os.rename, "d", "p/lock/d")
PYTHON
}
