#!/usr/bin/env bats
# shellcheck disable=SC2016
# SPDX-License-Identifier: Apache-2.0
#
# flock and fcntl on two mounts through two replicas: locks of the whole ensemble.

load ../lib/mounts
load ../lib/programs

setup()
{
    mounts_setup
    : >"$A/file"
    wait_for 5 test -e "$B/file"
}

# True if a new process cannot get the lock now.
is_locked() { ! flock -n "$@" true; }

# hold FILE [FLOCK'S OPTIONS]: a process that holds the lock until it is killed; $! is its id.
hold()
{
    local file=$1
    shift
    rm -f "$T/held"
    in_background bash -c 'exec 9<>"$1"; shift; flock "${@:2}" 9; : >"$1"; exec sleep 1000' \
        hold "$file" "$T/held" "$@"
    wait_for 10 test -e "$T/held"
}

@test "flock: one writer or many readers hold the lock among all hosts" {
    hold "$A/file"
    is_locked "$B/file"
    is_locked -s "$B/file"
    is_locked "$A/file"
    kill -9 $!
    wait_for 1 flock -n "$B/file" true
    hold "$A/file" -s
    flock -n -s "$B/file" true
    is_locked "$B/file"
    kill -9 $!
    wait_for 1 flock -n "$B/file" true
}

@test "flock: waiters get the lock in order when the holder is killed, and can give up" {
    hold "$A/file"
    local holder=$! pids=() i
    for i in 1 2 3; do
        in_background flock "$(eval echo "\$$([ $((i % 2)) = 0 ] && echo A || echo B)")/file" \
            sh -c "echo $i >>$T/order"
        pids+=($!)
        wait_for 10 waiters $((i + 1))
    done
    # A signal ends a wait.
    in_background timeout -s INT 1 flock "$B/file" true
    local status=0
    wait $! || status=$?
    [ "$status" -eq 124 ]
    [ ! -e "$T/order" ]
    kill -9 "$holder"
    wait "${pids[@]}"
    [ "$(tr '\n' ' ' <"$T/order")" = "1 2 3 " ]
    wait_for 5 flock -n "$A/file" true
}

@test "flock: a wait outlives the replica and the leader" {
    hold "$A/file"
    local holder=$! waiter
    in_background flock "$B/file" sh -c "echo mine >$T/got"
    waiter=$!
    wait_for 10 waiters 2
    kill_replica 2
    sleep 1
    start_replica 2
    wait_for 10 serves 2
    [ ! -e "$T/got" ]
    kill -9 "$holder"
    wait "$waiter"
    [ "$(cat "$T/got")" = mine ]
}

@test "flock: a descriptor without a lock and a waiting request both survive a time without a leader" {
    OPTIONS="-o session_timeout=2,timeo=1" mount_tree c 3
    hold "$B/file"
    local holder=$! waiter until
    exec 9<>"$T/c/file"
    # flock(1) with a name would open the file anew after EIO.
    in_background bash -c 'exec 9<>"$1" && flock 9 && echo mine >"$2"' wait "$T/c/file" "$T/got"
    waiter=$!
    wait_for 10 waiters 2
    kill -STOP "${PIDS[1]}" "${PIDS[2]}"
    until=$((SECONDS + 4)) # twice as long as any lease
    while [ "$SECONDS" -lt "$until" ]; do
        if flock -n 9; then return 1; fi
        sleep 0.1
    done
    kill -CONT "${PIDS[1]}" "${PIDS[2]}"
    wait_for 10 sh -c '! grep -qx "leader 0" "$1"' sh "$T/c/.quorumfs/status"
    kill -9 "$holder"
    wait "$waiter"
    [ "$(cat "$T/got")" = mine ]
    wait_for 10 flock -n 9
    echo written >&9
    exec 9>&-
    wait_for 5 grep -qx written "$A/file"
}

@test "fcntl: ranges conflict, F_GETLK and deadlock detection work, and a process's first close unlocks all" {
    SERVERS=$(servers) python3 - "$A/file" "$B/file" <<'PYTHON'
import errno, fcntl, json, os, struct, subprocess, sys, time

def locks():
    """Returns the number of held and waiting locks."""
    ctl = os.environ['QUORUMFS_BIN'] + '/quorumctl'
    sessions = subprocess.check_output([ctl, '--server', os.environ['SERVERS'], '--json', 'session', 'ls'])
    return sum(session['locks'] for session in json.loads(sessions))

def refused(*numbers):
    class Refused:
        def __enter__(self):
            return self
        def __exit__(self, kind, error, trace):
            assert kind is OSError or issubclass(kind, OSError), kind
            assert error.errno in numbers, error
            return True
    return Refused()

class Other:
    """A process that runs the lines sent to it, one at a time."""
    def __init__(self, path):
        ask, self.ask = os.pipe()
        self.answer, answer = os.pipe()
        self.pid = os.fork()
        if self.pid == 0:
            os.close(self.ask)
            os.close(self.answer)
            file = os.open(path, os.O_RDWR)
            for line in os.fdopen(ask):
                try:
                    eval(line, globals(), {'f': file, 'path': path})
                    os.write(answer, b'0\n')
                except OSError as error:
                    os.write(answer, b'%d\n' % error.errno)
            os._exit(0)
        self.answers = os.fdopen(self.answer)
    def tell(self, line):
        os.write(self.ask, line.encode() + b'\n')
    def told(self):
        return int(self.answers.readline())
    def do(self, line):
        self.tell(line)
        return self.told()

EX, SH, UN, NB = fcntl.LOCK_EX, fcntl.LOCK_SH, fcntl.LOCK_UN, fcntl.LOCK_NB
a = Other(sys.argv[1])
b = Other(sys.argv[2])
assert a.do('fcntl.lockf(f, EX | NB, 10, 0)') == 0
assert b.do('fcntl.lockf(f, EX | NB, 10, 10)') == 0
assert b.do('fcntl.lockf(f, SH | NB, 1, 9)') == errno.EAGAIN
assert a.do('fcntl.lockf(f, UN, 2, 4)') == 0
assert b.do('fcntl.lockf(f, SH | NB, 2, 4)') == 0
assert a.do('fcntl.lockf(f, SH | NB, 6, 4)') == 0
assert b.do('fcntl.lockf(f, EX | NB, 2, 4)') == errno.EAGAIN

# F_GETLK names the conflicting lock; the pid is 0 for a process on another mount.
file = os.open(sys.argv[1], os.O_RDWR)
flock = struct.pack('hhqqi4x', fcntl.F_WRLCK, os.SEEK_SET, 0, 1, 0)
kind, whence, start, length, pid = struct.unpack('hhqqi4x', fcntl.fcntl(file, fcntl.F_GETLK, flock))
assert (kind, start, length, pid) == (fcntl.F_WRLCK, 0, 4, a.pid), (kind, start, length, pid, a.pid)
flock = struct.pack('hhqqi4x', fcntl.F_WRLCK, os.SEEK_SET, 15, 1, 0)
kind, whence, start, length, pid = struct.unpack('hhqqi4x', fcntl.fcntl(file, fcntl.F_GETLK, flock))
assert (kind, start, length, pid) == (fcntl.F_WRLCK, 10, 10, 0), (kind, start, length, pid)

# Each process waits for the other: the second one gets EDEADLK.
before = locks()
a.tell('fcntl.lockf(f, EX, 1, 15)')
while locks() == before:
    time.sleep(0.05)
assert b.do('fcntl.lockf(f, EX, 1, 0)') == errno.EDEADLK
assert b.do('fcntl.lockf(f, UN, 10, 10)') == 0
assert a.told() == 0

# The first close of the file by a process releases all its locks on the file.
assert a.do('os.close(os.open(path, os.O_RDWR))') == 0
def becomes_free(other, of):
    until = time.monotonic() + 8
    while other.do('fcntl.lockf(f, EX | NB)') != 0:
        assert time.monotonic() < until, 'the lock of a process that ' + of

becomes_free(b, 'has closed the file')
os.kill(b.pid, 9)
os.waitpid(b.pid, 0)
becomes_free(a, 'was killed')

# Open file descriptions: two of one process are two owners.
F_OFD_SETLK = 37
one = os.open(sys.argv[2], os.O_RDWR)
two = os.open(sys.argv[2], os.O_RDWR)
whole = struct.pack('hhqqi4x', fcntl.F_WRLCK, os.SEEK_SET, 100, 0, 0)
assert a.do('fcntl.lockf(f, UN)') == 0
fcntl.fcntl(one, F_OFD_SETLK, whole)
with refused(errno.EAGAIN):
    fcntl.fcntl(two, F_OFD_SETLK, whole)
os.close(one)
until = time.monotonic() + 8
while True:
    try:
        fcntl.fcntl(two, F_OFD_SETLK, whole)
        break
    except OSError:
        assert time.monotonic() < until, 'the lock of a closed description'
os.kill(a.pid, 9)
os.waitpid(a.pid, 0)
PYTHON
}

@test "an unlock outlives its program, and a time without a leader" {
    cat >"$T/program.py" <<'PYTHON'
import fcntl, os, sys
file = os.open(sys.argv[1], os.O_RDWR)
fcntl.flock(file, fcntl.LOCK_EX)
open(sys.argv[2], 'w').close()
open(sys.argv[3]).close() # a fifo
fcntl.flock(file, fcntl.LOCK_UN)
PYTHON
    mkfifo "$T/go"
    in_background python3 "$T/program.py" "$A/file" "$T/held" "$T/go"
    local holder=$!
    wait_for 10 test -e "$T/held"
    kill -STOP "${PIDS[2]}" "${PIDS[3]}"
    wait_for 5 grep -qx "leader 0" "$A/.quorumfs/status"
    : >"$T/go"
    sleep 0.3
    kill -9 "$holder"
    sleep 0.3 # the mount ignores a signal for this long
    kill -CONT "${PIDS[2]}" "${PIDS[3]}"
    flock -w 8 "$B/file" true
}

@test "a killed program with many locks waits for a leader only once, and its writes precede the unlocks" {
    OPTIONS="-o timeo=2,session_timeout=60" mount_tree c 1
    mkdir "$A/many"
    wait_for 5 test -d "$T/c/many"
    cat >"$T/program.py" <<'PYTHON'
import fcntl, os, sys, time
for i in range(8):
    file = os.open(f'{sys.argv[1]}/{i}', os.O_RDWR | os.O_CREAT)
    fcntl.lockf(file, fcntl.LOCK_EX)
    os.write(file, b'written')
open(sys.argv[2], 'w').close()
time.sleep(1000)
PYTHON
    in_background python3 "$T/program.py" "$T/c/many" "$T/held"
    local holder=$! begin
    wait_for 10 test -e "$T/held"
    kill -STOP "${PIDS[2]}" "${PIDS[3]}"
    wait_for 5 grep -qx "leader 0" "$T/c/.quorumfs/status"
    begin=$SECONDS
    kill -9 "$holder"
    wait "$holder" || true
    local took=$((SECONDS - begin))
    kill -CONT "${PIDS[2]}" "${PIDS[3]}"
    echo "took $took s"
    [ "$took" -lt 15 ] # timeo and a little, not eight times that
    python3 - "$B/many" <<'PYTHON'
import fcntl, os, sys
for i in range(8):
    file = os.open(f'{sys.argv[1]}/{i}', os.O_RDWR)
    fcntl.lockf(file, fcntl.LOCK_EX)
    assert os.read(file, 100) == b'written', i
PYTHON
}

# bats test_tags=kernel
@test "fcntl: a read lock is released with its process, an OFD lock with its last descriptor" {
    python3 - "$A" "$B" <<'PYTHON'
import errno, fcntl, os, signal, struct, sys, time

F_OFD_SETLK = 37
a, b = sys.argv[1:]

def is_free(name):
    file = os.open(b + '/' + name, os.O_RDWR)
    try:
        fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    except OSError as error:
        assert error.errno == errno.EAGAIN, error
        return False
    finally:
        os.close(file)

def becomes_free(name):
    until = time.monotonic() + 8
    while not is_free(name):
        assert time.monotonic() < until, name

def lock_and_leave_a_child(name, command):
    """Returns a child of a process that has locked the file and been killed."""
    read, write = os.pipe()
    parent = os.fork()
    if parent == 0:
        file = os.open(a + '/' + name, os.O_RDONLY)
        fcntl.fcntl(file, command, struct.pack('hhqqi4x', fcntl.F_RDLCK, os.SEEK_SET, 0, 0, 0))
        child = os.fork()
        if child != 0:
            os.write(write, b'%d\n' % child)
        while True:
            signal.pause()
    child = int(os.read(read, 20))
    assert not is_free(name)
    os.kill(parent, signal.SIGKILL)
    os.waitpid(parent, 0)
    return child

for name in ('process', 'description', 'closed'):
    open(a + '/' + name, 'w').close()
    while not os.path.exists(b + '/' + name):
        time.sleep(0.01)
child = lock_and_leave_a_child('description', F_OFD_SETLK)
other = lock_and_leave_a_child('process', fcntl.F_SETLK)
becomes_free('process')
assert not is_free('description')
os.kill(other, signal.SIGKILL)
os.kill(child, signal.SIGKILL)
becomes_free('description')

# Any close(2) of the file by the process releases the lock.
file = os.open(a + '/closed', os.O_RDONLY)
fcntl.lockf(file, fcntl.LOCK_SH)
assert not is_free('closed')
os.close(os.open(a + '/closed', os.O_RDONLY))
becomes_free('closed')
PYTHON
}

# bats test_tags=kernel
@test "fcntl: a child's writes through an inherited descriptor are published before its lock is released" {
    python3 - "$A/file" "$B/file" <<'PYTHON'
import fcntl, os, sys

def add_one(file):
    fcntl.lockf(file, fcntl.LOCK_EX)
    value = int(os.pread(file, 9, 0) or b'0') + 1
    os.pwrite(file, b'%d' % value, 0)
    return value

kept = os.open(sys.argv[1], os.O_RDWR)
for i in range(5):
    child = os.fork()
    if child == 0:
        add_one(kept)
        os._exit(0)
    os.waitpid(child, 0)
    fcntl.lockf(kept, fcntl.LOCK_EX | fcntl.LOCK_NB) # It is free when the child is gone.
    fcntl.lockf(kept, fcntl.LOCK_UN)
    other = os.open(sys.argv[2], os.O_RDWR)
    value = add_one(other)
    os.close(other)
    assert value == 2 * i + 2, (i, value)
PYTHON
}

# bats test_tags=kernel
@test "fcntl: a close that reports a failed publish still releases the locks" {
    python3 - "$A/file" "$B/file" "$T/a.log" <<'PYTHON'
import errno, fcntl, os, sys, time
a, b, log = sys.argv[1:]
file = os.open(a, os.O_WRONLY | os.O_APPEND)
fcntl.lockf(file, fcntl.LOCK_EX)
os.setxattr(a, 'user.znode.if-version', os.getxattr(a, 'user.znode.version'))
with open(b, 'w') as other:
    other.write('other')
os.write(file, b'lost') # published by itself after a moment
until = time.monotonic() + 10
while 'event=lost_write' not in open(log).read():
    assert time.monotonic() < until
    time.sleep(0.01)
try:
    os.close(file)
except OSError as error:
    assert error.errno == errno.ESTALE, error
else:
    raise AssertionError('no error')
other = os.open(b, os.O_RDWR)
until = time.monotonic() + 8
while True:
    try:
        fcntl.lockf(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
        break
    except OSError:
        assert time.monotonic() < until, 'the lock of a process that has closed the file'
PYTHON
}

@test "the fence of a file is the zxid of its newest lock, and grows with each" {
    local first second
    run getfattr --only-values -n user.znode.fence "$A/file"
    [[ $output == *"No such attribute"* ]]
    hold "$A/file"
    sync "$B"
    first=$(getfattr --only-values -n user.znode.fence "$B/file" 2>/dev/null)
    kill -9 $!
    wait_for 1 flock -n "$B/file" true
    hold "$B/file"
    sync "$A"
    second=$(getfattr --only-values -n user.znode.fence "$A/file" 2>/dev/null)
    [ "$second" -gt "$first" ]
    [ "$second" -gt "$(getfattr --only-values -n user.znode.czxid "$A/file" 2>/dev/null)" ]
}

# bats test_tags=kernel
@test "a counter under flock stays exact while eight processes on two mounts are killed at random" {
    echo 0 >"$A/counter"
    wait_for 5 test -s "$B/counter"
    python3 - "$A" "$B" <<'PYTHON'
import fcntl, os, random, signal, sys, time

ROUNDS = 200

def work(folder, done):
    """Adds one under the lock, again and again; writes each new value to `done`."""
    while True:
        lock = os.open(folder + '/file', os.O_RDWR)
        fcntl.flock(lock, fcntl.LOCK_EX)
        with open(folder + '/counter') as file:
            value = int(file.read())
        new = folder + '/new'
        with open(new, 'w') as file:
            file.write('%d\n' % (value + 1))
        os.rename(new, folder + '/counter')
        os.write(done, b'%d\n' % (value + 1))
        os.close(lock)

read, write = os.pipe()
children = {}
def start(i):
    pid = os.fork()
    if pid == 0:
        work(sys.argv[1 + i % 2], write)
    children[pid] = i
for i in range(8):
    start(i)
counted = os.fdopen(read)
seen = []
while len(seen) < ROUNDS:
    seen.append(int(counted.readline()))
    if len(seen) % 20 == 0:
        pid = random.choice(list(children))
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        start(children.pop(pid))
for pid in children:
    os.kill(pid, signal.SIGKILL)
    os.waitpid(pid, 0)
# A process that is killed between the rename and its line has counted too, so numbers may be missing. No number may
# repeat or decrease.
assert all(a < b for a, b in zip(seen, seen[1:])), seen
assert len(set(seen)) == len(seen)
PYTHON
    flock -w 8 "$A/file" cat "$A/counter"
}

# bats test_tags=kernel
@test "the writes of a killed process are in the tree before another host gets its lock" {
    : >"$A/state"
    wait_for 5 test -e "$B/state"
    python3 - "$A" "$B" <<'PYTHON'
import fcntl, os, signal, sys

# Enough bytes that publishing them takes longer than passing a lock to the other host.
COPIES = 450000

def hold_and_die(lock, text, told):
    file = os.open(sys.argv[1] + '/file', os.O_RDWR) # closed first: before `state` is published
    lock(file, fcntl.LOCK_EX)
    state = os.open(sys.argv[1] + '/state', os.O_RDWR)
    os.write(told, b'x')
    os.pwrite(state, text * COPIES, 0)
    os.kill(os.getpid(), signal.SIGKILL)

for lock in (fcntl.flock, fcntl.lockf):
    for i in range(10):
        text = b'%02d' % i
        read, write = os.pipe()
        child = os.fork()
        if child == 0:
            hold_and_die(lock, text, write)
        os.read(read, 1)
        file = os.open(sys.argv[2] + '/file', os.O_RDWR)
        lock(file, fcntl.LOCK_EX)
        with open(sys.argv[2] + '/state', 'rb') as state:
            assert state.read() == text * COPIES, (lock, i)
        os.close(file)
        os.waitpid(child, 0)
        os.close(read)
        os.close(write)
PYTHON
}

@test "nolock: locking fails with ENOLCK and never takes a local lock" {
    OPTIONS="-o nolock" mount_tree c 3
    python3 - "$T/c/file" <<'PYTHON'
import errno, fcntl, sys
file = open(sys.argv[1], 'r+')
for lock in (fcntl.flock, fcntl.lockf):
    try:
        lock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        assert error.errno == errno.ENOLCK, error
    else:
        raise AssertionError(lock)
PYTHON
}

# bats test_tags=kernel
@test "a paused host loses its lock: its descriptor gives EIO, and its later writes are dropped" {
    OPTIONS="-o session_timeout=2" mount_tree c 3
    python3 - "$T/c/file" "$T/held" "$T/result" <<'PYTHON' 3>&- 8>&- &
import errno, fcntl, mmap, os, signal, sys, time
path, held, result = sys.argv[1:]
file = os.open(path, os.O_RDWR)
fcntl.flock(file, fcntl.LOCK_EX)
os.pwrite(file, b'before', 0)
os.fsync(file)
mapped = mmap.mmap(file, 6)
os.pwrite(file, b'unpublished', 0)
open(held, 'w').close()
while not os.path.exists(held + '.go'):
    time.sleep(0.05)
errors = []
def write_mapped():
    """The error arrives as SIGBUS if the page has to be read again."""
    child = os.fork()
    if child == 0:
        try:
            mapped[0:5] = b'after'
            mapped.flush()
        except OSError as error:
            os._exit(error.errno)
        os._exit(0)
    status = os.waitpid(child, 0)[1]
    if status in (signal.SIGBUS, signal.SIGBUS | 0x80, errno.EIO << 8):
        raise OSError(errno.EIO, 'mapped')
calls = (lambda: os.pwrite(file, b'after', 0), lambda: os.pwrite(file, b'again', 0),
         lambda: os.pread(file, 1, 0), lambda: os.fsync(file), write_mapped,
         lambda: os.close(os.dup(file)), lambda: os.ftruncate(file, 0),
         lambda: os.truncate(path, 0), lambda: os.chmod(path, 0o600),
         lambda: fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB), lambda: os.close(file))
for call in calls:
    try:
        call()
        errors.append(0)
    except OSError as error:
        errors.append(error.errno)
open(result, 'w').write(repr(errors == [errno.EIO] * len(calls)) + repr(errors))
PYTHON
    local holder=$!
    OTHERS+=("$holder")
    wait_for 10 test -e "$T/held"
    is_locked "$B/file"
    local fence version
    fence=$(getfattr --only-values -n user.znode.fence "$B/file" 2>/dev/null)
    kill -STOP "$holder" "${MOUNT_PIDS[c]}"
    # The lock is free after the session timeout plus one second, at most.
    wait_for 4 flock -n "$B/file" sh -c "printf theirs >'$B/file'"
    version=$(getfattr --only-values -n user.znode.version "$B/file" 2>/dev/null)
    : >"$T/held.go"
    kill -CONT "$holder" "${MOUNT_PIDS[c]}"
    wait_for 20 test -s "$T/result"
    cat "$T/result"
    [[ $(cat "$T/result") == True* ]]
    wait "$holder" || true
    sleep 0.5
    [ "$(cat "$B/file")" = theirs ]
    [ "$(getfattr --only-values -n user.znode.version "$B/file" 2>/dev/null)" = "$version" ]
    hold "$B/file"
    [ "$(getfattr --only-values -n user.znode.fence "$B/file" 2>/dev/null)" -gt "$fence" ]
    kill -9 $!
    grep -q "^lost_locks *[1-9]" "$T/c/.quorumfs/status"
    # A new descriptor works without a remount.
    wait_for 10 flock -n "$T/c/file" true
}

# new_session MOUNT OLD: the mount has a session other than OLD.
new_session()
{
    local session
    session=$(sed -n 's/^session *//p' "$1/.quorumfs/status")
    [ "$session" != 0 ] && [ "$session" != "$2" ]
}

# bats test_tags=kernel
@test "losing a lock also drops the writes made under it through other descriptors" {
    python3 - "$A/file" "$T" <<'PYTHON' 3>&- 8>&- &
import errno, fcntl, os, sys, time
path, folder = sys.argv[1:]
locked, written = os.open(path, os.O_RDWR), os.open(path, os.O_RDWR)
fcntl.lockf(locked, fcntl.LOCK_EX)
os.pwrite(written, b'mine', 0)
open(folder + '/written', 'w').close()
while not os.path.exists(folder + '/go'):
    time.sleep(0.05)
try:
    os.fsync(written)
except OSError as error:
    sys.exit(0 if error.errno == errno.EIO else error.errno)
sys.exit('published')
PYTHON
    local holder=$! session
    OTHERS+=("$holder")
    wait_for 10 test -e "$T/written"
    session=$(sed -n 's/^session *//p' "$A/.quorumfs/status")
    ctl_any session kill "$session"
    wait_for 10 new_session "$A" "$session"
    printf theirs >"$B/file"
    : >"$T/go"
    wait "$holder"
    [ "$(cat "$B/file")" = theirs ]
    # The holder of a new lock writes as usual.
    flock "$A/file" sh -c 'printf again >"$1"' sh "$A/file"
    [ "$(cat "$B/file")" = again ]
}

@test "unpublished writes made under a lock are refused after the lock was lost" {
    OPTIONS="-o timeo=1" mount_tree c 1
    echo old >"$B/file"
    wait_for 5 grep -q old "$T/c/file"
    python3 - "$T/c/file" "$T/written" <<'PYTHON' 3>&- 8>&- &
import fcntl, os, sys, time
path, written = sys.argv[1:]
file = os.open(path, os.O_WRONLY | os.O_APPEND)
fcntl.flock(file, fcntl.LOCK_EX)
while not os.path.exists(written + '.go'):
    time.sleep(0.05)
os.write(file, b'first\n')
time.sleep(0.3) # Lines are published by themselves. The next one waits for the first.
os.write(file, b'mine\n')
open(written, 'w').close()
time.sleep(1000)
PYTHON
    local holder=$! session
    OTHERS+=("$holder")
    wait_for 10 is_locked "$B/file"
    session=$(sed -n 's/^session *//p' "$T/c/.quorumfs/status")
    kill -STOP "${PIDS[2]}" "${PIDS[3]}"
    : >"$T/written.go"
    wait_for 10 test -e "$T/written"
    kill -9 "$holder"
    wait "$holder" || true
    grep -q "^session" "$T/c/.quorumfs/status" # Its file is closed.
    kill -STOP "${MOUNT_PIDS[c]}"
    kill -CONT "${PIDS[2]}" "${PIDS[3]}"
    wait_for 10 ctl_any session kill "$session"
    wait_for 10 flock -n "$B/file" sh -c 'printf theirs >"$1"' sh "$B/file"
    kill -CONT "${MOUNT_PIDS[c]}"
    # On a slow machine both lines waited, and were lost together with the session.
    wait_for 10 grep -qE "event=lost_write .*error=(LOCK_LOST|SESSION_EXPIRED)" "$T/c.log"
    wait_for 10 grep -qx "unpublished 0" "$T/c/.quorumfs/status"
    [ "$(cat "$B/file")" = theirs ]
    [ "$(cat "$T/c/file")" = theirs ]
}
