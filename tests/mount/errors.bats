#!/usr/bin/env bats
# shellcheck shell=bash disable=SC2016,SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# The rows of ERRORS in quorumfs(8) that no other test reaches: limits, and times without a replica.

load ../lib/ensemble

setup()
{
    ensemble_setup
    write_configs 1
    start_replicas
    OPTIONS="-o inotify=off" mount_tree a 1
    A=$T/a
    export A T
}

teardown() { ensemble_teardown; }

# python PROGRAM: runs it in the root of the mount, with the helper fails(ERRNO, FUNCTION, ARGUMENTS...).
python()
{
    cat - <(echo "$1") >"$T/program.py" <<'PYTHON'
import errno, os, signal, sys, time
def fails(number, function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        assert error.errno == number, (function, arguments, error)
    else:
        raise AssertionError((function, arguments))
os.chdir(os.environ['A'])
PYTHON
    python3 "$T/program.py"
}

# transaction FROM TO LINE: commits one LINE for each number from FROM to TO; & in LINE stands for the number.
transaction()
{
    { echo multi && seq "$1" "$2" | sed "s|.*|$3|" && echo commit; } >"$T/lines"
    cat "$T/lines" >"$A/.quorumfs/ctl" # a piece of 128 KiB at most, so in one write
}

@test "ETIMEDOUT: uncached lookups fail while no replica answers; EINTR: a signal ends the wait of a hard mount" {
    OPTIONS="-o timeo=1" mount_tree t 1
    OPTIONS="-o hard" mount_tree h 1
    kill_replica 1
    python '
os.chdir(os.environ["T"])
begin = time.monotonic()
fails(errno.ETIMEDOUT, os.stat, "t/unknown")
root = os.open("t", os.O_RDONLY)
fails(errno.ETIMEDOUT, os.fsync, root)
assert time.monotonic() - begin < 10
signal.signal(signal.SIGALRM, lambda number, frame: None)
signal.setitimer(signal.ITIMER_REAL, 0.5, 0.5) # again and again: the first may come before the call
fails(errno.EINTR, os.mkdir, "h/new")
signal.setitimer(signal.ITIMER_REAL, 0) # Python no longer handles signals while it exits
'
    start_replica 1
    wait_for 20 serves 1
    [ ! -e "$T/h/new" ]
}

@test "no EINTR: a handled signal does not interrupt a request to a busy replica" {
    kill -STOP "${PIDS[1]}"
    in_background sh -c 'sleep 0.4 && kill -CONT "$0"' "${PIDS[1]}" # longer than the grace for signals, and not silent for long
    python '
signal.signal(signal.SIGALRM, lambda number, frame: None)
signal.setitimer(signal.ITIMER_REAL, 0.05, 0.05)
os.mkdir("d")
signal.setitimer(signal.ITIMER_REAL, 0)
'
    [ -d "$A/d" ]
}

# bats test_tags=timed
@test "a fatal signal ends a program's wait for a busy replica" {
    local signal pid end
    kill -STOP "${PIDS[1]}"
    end=$((SECONDS + 5)) # far less than timeo
    for signal in TERM ABRT; do
        in_background env -C "$A" /usr/bin/mkdir "waits-$signal"
        pid=$!
        sleep 0.3 # it is in the call
        kill -s "$signal" "$pid"
        ! wait "$pid" || false
    done
    [ $SECONDS -lt "$end" ]
    kill -CONT "${PIDS[1]}"
}

# bats test_tags=kernel
@test "ENOENT: nothing can be created in a working directory that any host has removed" {
    local remove
    for remove in "rmdir $A/d" "$QUORUMFS_BIN/quorumctl --server $(servers) rm /d" \
        "mkdir $A/new && mv -T $A/new $A/d"; do
        mkdir "$A/d"
        REMOVE=$remove python '
def ino_of(path):
    try:
        return os.stat(path).st_ino
    except FileNotFoundError:
        return None
os.chdir("d")
ino = ino_of(".")
assert os.system(os.environ["REMOVE"]) == 0
while ino_of(os.environ["A"] + "/d") == ino:
    time.sleep(0.001)
assert os.stat(".").st_nlink == 0 and os.listdir(".") == []
os.chmod(".", 0o700)
fails(errno.ENOENT, os.mkdir, "new")
'
        rmdir "$A/d" 2>/dev/null || true
    done
}

@test "ENOSPC: one mount cannot own more than 10,000 ephemeral nodes" {
    local i
    mkdir "$A/s"
    setfattr -n user.znode.lifetime -v session "$A/s"
    for i in 0 2500 5000 7500; do
        transaction $((i + 1)) $((i + 2500)) "create /s/&"
    done
    python '
fails(errno.ENOSPC, os.mkdir, "s/d")
os.unlink("s/1")
os.mkdir("s/d")
'
}

@test "ENOSPC: a quota cannot be set on a directory that is too large" {
    "$QUORUMFS_TESTS/bench/bench_native" fill --server "unix:$T/1/sock" --nodes 100000 --outstanding 256
    sync "$A"
    python 'fails(errno.ENOSPC, os.setxattr, "fill", "user.znode.quota.nodes", b"200000")'
}

@test "EAGAIN: the mount has no descriptor left to watch a process" {
    local pid=${MOUNT_PIDS[a]} free=0
    mkdir "$A/p"
    setfattr -n user.znode.lifetime -v process "$A/p"
    while [ -e "/proc/$pid/fd/$free" ]; do
        free=$((free + 1))
    done
    prlimit --pid "$pid" --nofile="$free:"
    python 'fails(errno.EAGAIN, os.mkdir, "p/d")'
    prlimit --pid "$pid" --nofile=1024:
    python 'os.mkdir("p/d")'
}

@test "ENOMEM: more than 256 MiB are written and not published" {
    python '
files = [os.open(f"f{i}", os.O_RDWR | os.O_CREAT) for i in range(5)]
block = bytes(1 << 20)
for file in files[:4]:
    for _ in range(64):
        os.write(file, block)
fails(errno.ENOMEM, os.write, files[4], b"x")
os.ftruncate(files[0], 0)
os.write(files[4], b"x")
for file in files:
    os.ftruncate(file, 0) # 256 MiB for the log otherwise
    os.close(file)
'
}

@test "EXDEV: nothing can be renamed into or out of an ephemeral directory" {
    mkdir "$A/p" "$A/d"
    touch "$A/f"
    setfattr -n user.znode.lifetime -v process "$A/p"
    python '
os.mkdir("p/lock")
os.mkdir("p/lock/sub")
os.mkdir("p/lock/sub/x")
os.mkdir("d/x")
fails(errno.EXDEV, os.rename, "p/lock/sub", "sub")
fails(errno.EXDEV, os.rename, "d", "p/lock/d")
'
}
