# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Times, set-group-ID and locks are as on a local disk, and name the process rather than a thread or the mount.

: "${REPLICAS:=2}"
load ../lib/mounts
load ../lib/clock

# mount_with_clock NAME OFFSET: mounts $T/NAME with a wall clock that is off by +SECONDS or -SECONDS.
mount_with_clock()
{
    can_jump || skip "needs faketime, which does not work with sanitizers"
    printf '%s\n' '#!/bin/sh' "export LD_PRELOAD=$FAKETIME_LIBRARY FAKETIME=$2" \
        'export FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_FORCE_MONOTONIC_FIX=0' \
        "exec $QUORUMFS_BIN/quorumfs \"\$@\"" >"$T/$1.program"
    chmod +x "$T/$1.program"
    PROGRAM=$T/$1.program mount_with "$1" "$(figure "$A" server)"
}

@test "the times that a program has seen stay after close, on all hosts, although its host's clock is wrong" {
    mount_with_clock behind -3600
    mount_with_clock ahead +3600
    python <<'PYTHON'
def times(status):
    return status.st_mtime_ns, status.st_ctime_ns

def appended_and_published(fd):
    wait_until(lambda: synced(B, name) == b'oldnew')

ways = [(O_CREAT, None), (O_TRUNC, None), (0, None), (O_APPEND, appended_and_published), (O_TRUNC, os.fsync),
        (O_CREAT, lambda fd: os.fchmod(fd, 0o666)), (O_TRUNC, lambda fd: os.fchmod(fd, 0o600)),
        (O_CREAT, lambda fd: os.utime(fd, (5, 5))), (0, lambda fd: os.ftruncate(fd, 1))]
for mount in A, f'{T}/behind', f'{T}/ahead':
    for number, (flags, step) in enumerate(ways):
        name = f'{os.path.basename(mount)}{number}'
        began = time.time()
        if flags != O_CREAT:
            write(f'{mount}/{name}', 'old')
        fd = os.open(f'{mount}/{name}', O_WRONLY | flags, 0o644)
        before = os.fstat(fd)
        os.write(fd, b'new')
        if step:
            step(fd)
        seen = os.fstat(fd)
        os.close(fd)
        sync(B)
        assert times(seen) == times(os.stat(f'{mount}/{name}')) == times(os.stat(f'{B}/{name}')), (name, times(seen), [times(os.stat(f'{each}/{name}')) for each in (mount, B)])
        assert before.st_ctime_ns < seen.st_ctime_ns and began - 60 < seen.st_ctime < time.time() + 60, name
PYTHON
}

@test "ZooKeeper clients see the time of the log entry" {
    python "${CLIENT_PORTS[1]}" <<'PYTHON'
import socket
fd = os.open(f'{A}/f', O_CREAT | O_WRONLY)
os.write(fd, b'text')
seen = os.fstat(fd).st_mtime_ns
write(f'{A}/later')
wait_until(lambda: os.utime(f'{A}/later') or os.stat(f'{A}/later').st_mtime_ns > seen + 2000000)
os.close(fd)
stream = socket.create_connection(('127.0.0.1', int(ARGS[0]))).makefile('rwb')
def ask(body):
    stream.write(struct.pack('>i', len(body)) + body)
    stream.flush()
    return stream.read(struct.unpack('>i', stream.read(4))[0])
ask(struct.pack('>iqiqi16s', 0, 0, 10000, 0, 16, bytes(16)))
ask(struct.pack('>iii2s', 1, 9, 2, b'/f'))  # sync
mtime_ms, = struct.unpack_from('>q', ask(struct.pack('>iii2s?', 2, 3, 2, b'/f', False)), 40)  # exists
ask(struct.pack('>ii', 3, -11))  # close
assert os.stat(f'{A}/f').st_mtime_ns == seen and mtime_ms > seen // 1000000
PYTHON
}

@test "a change by a member of the group keeps set-group-ID, unless the group may execute the file" {
    python <<'PYTHON'
def as_user(gid, groups, change, path):
    os.setgroups(groups)
    os.setgid(gid)
    os.setuid(4242)
    change(path)

def opened(flags, function=None, *arguments):
    def change(path):
        fd = os.open(path, O_WRONLY | flags)
        if function:
            function(fd, *arguments)
        assert stat.S_IMODE(os.fstat(fd).st_mode) == left, 'before the publish'
        os.fsync(fd)
    return change

changes = (opened(0, os.write, b'x'), opened(O_APPEND, os.write, b'x'), opened(O_TRUNC), opened(0, os.ftruncate, 1),
           opened(0, os.posix_fallocate, 0, 9), lambda path: os.truncate(path, 1))
for gid, groups, mode, left in (50, [], 0o2666, 0o2666), (7, [9, 50], 0o6666, 0o2666), (50, [], 0o6676, 0o676), \
        (7, [9], 0o6666, 0o666):
    for number, change in enumerate(changes):
        write(f'{A}/f', 'text')
        os.chown(f'{A}/f', 0, 50)
        os.chmod(f'{A}/f', mode)
        join(fork(as_user, gid, groups, change, f'{A}/f'))
        sync(B)
        assert stat.S_IMODE(os.stat(f'{B}/f').st_mode) == left, (gid, oct(mode), number)
PYTHON
}

@test "locks, holders and writers name the process, also if a thread with another name acts" {
    python "$QUORUMFS_BIN/quorumctl" "$(figure "$A" server)" <<'PYTHON'
import json, subprocess, threading
def act():
    write('/proc/thread-self/comm', 'worker')
    os.mkdir(f'{A}/d')
    write(f'{A}/f', 'text')
    fd = os.open(f'{A}/f', O_RDWR)
    fcntl.flock(fd, LOCK_EX)
    fcntl.lockf(fd, LOCK_EX)

write('/proc/self/comm', 'my-program')
thread = threading.Thread(target=act)
thread.start()
thread.join()
assert os.getxattr(f'{A}/d', 'user.znode.holder').decode().endswith(f' {os.getpid()} my-program')
assert os.getxattr(f'{A}/f', 'user.znode.writer').endswith(b' my-program')
locks = json.loads(subprocess.check_output([ARGS[0], '--server', ARGS[1], '--json', 'locks', '/f']))['locks']
assert [(lock['pid'], lock['program']) for lock in locks] == [(os.getpid(), 'my-program')] * 2, locks
PYTHON
}

@test "a change is dated after its call began, whichever replica it goes through" {
    python <<'PYTHON'
for round, mount in enumerate((A, B) * 10):
    began = time.time_ns()
    os.mkdir(f'{mount}/{round}')
    assert os.stat(f'{mount}/{round}').st_ctime_ns >= began, round
PYTHON
}

@test "a file can be locked if another host replaces, moves or removes it just after the open" {
    python <<'PYTHON'
moves = (lambda d: os.rename(f'{d}/other', f'{d}/f'), lambda d: os.rename(f'{d}/f', f'{d}/g'),
         lambda d: os.unlink(f'{d}/f'), lambda d: os.rename(d, f'{d}.moved'))
for round, move in enumerate(moves * 5):
    os.mkdir(f'{A}/{round}')
    write(f'{A}/{round}/f', 'old')
    write(f'{A}/{round}/other', 'new')
    sync(B)
    with open(f'{B}/{round}/f') as file:
        move(f'{A}/{round}')
        fcntl.flock(file, LOCK_SH)
PYTHON
}

@test "a host that is late does not lock a file that was replaced before the open" {
    python "${MOUNT_PIDS[b]}" <<'PYTHON'
import signal, threading
def put():
    write(f'{A}/new', 'content')
    os.rename(f'{A}/new', f'{A}/f')

for round in range(20):
    put()
    sync(B)
    read(f'{B}/f') if round % 2 else os.stat(f'{B}/f')
    os.kill(int(ARGS[0]), signal.SIGSTOP)
    try:
        put()
    finally:
        threading.Timer(0.01, os.kill, (int(ARGS[0]), signal.SIGCONT)).start()  # duration: a late host
    with open(f'{B}/f') as file:
        if error_of(fcntl.flock, file, LOCK_EX) == 0:
            assert os.fstat(file.fileno()).st_ino == os.stat(f'{A}/f').st_ino, round
PYTHON
}
