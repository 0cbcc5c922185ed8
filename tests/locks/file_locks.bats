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

# hold FILE [FLOCK'S OPTIONS]: starts a process that holds the lock until it is killed. $! is its pid.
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
        in_background flock "$(mount_of "$i")/file" sh -c "echo $i >>$T/order"
        pids+=($!)
        wait_for 10 waiters $((i + 1))
    done
    # A signal ends a wait.
    run -124 timeout -s INT 1 flock "$B/file" true
    [ ! -e "$T/order" ]
    kill -9 "$holder"
    wait_all "${pids[@]}"
    has "$T/order" 1 2 3
    wait_for 5 flock -n "$A/file" true
}

@test "flock: a wait outlives the replica and the leader" {
    hold "$A/file"
    local holder=$! waiter
    in_background flock "$B/file" sh -c "echo mine >$T/got"
    waiter=$!
    wait_for 10 waiters 2
    kill_replica 2
    wait_for 10 is_figure "$B" reconnects 1
    start_replica 2
    wait_for 10 serves 2
    [ ! -e "$T/got" ]
    kill -9 "$holder"
    wait "$waiter"
    has "$T/got" mine
}

@test "flock: a descriptor without a lock and a waiting request both survive a time without a leader" {
    OPTIONS="-o soft,session_timeout=2,timeo=1" mount_tree c 3
    hold "$B/file"
    local holder=$! waiter until
    exec 9<>"$T/c/file"
    # Lock a descriptor, because flock(1) with a file name would reopen the file after EIO.
    in_background bash -c 'exec 9<>"$1" && flock 9 && echo mine >"$2"' wait "$T/c/file" "$T/got"
    waiter=$!
    wait_for 10 waiters 2
    kill -STOP "${PIDS[1]}" "${PIDS[2]}"
    until=$((SECONDS + 4)) # twice as long as any lease
    while [ "$SECONDS" -lt "$until" ]; do
        run ! flock -n 9
        pause 0.1 # poll
    done
    kill -CONT "${PIDS[1]}" "${PIDS[2]}"
    wait_for 10 grep -q '^leader [1-9]' "$T/c/.quorumfs/status"
    kill -9 "$holder"
    wait "$waiter"
    has "$T/got" mine
    wait_for 10 flock -n 9
    echo written >&9
    exec 9>&-
    wait_for 5 grep -qx written "$A/file"
}

@test "fcntl: ranges conflict, F_GETLK and deadlock detection work, and a process's first close unlocks all" {
    SERVERS=$(servers) python <<'PYTHON'
from fcntl import F_OFD_SETLK, F_WRLCK, lockf
EX, SH, UN, NB = LOCK_EX, LOCK_SH, LOCK_UN, LOCK_NB

def locks():
    """Returns the number of held and waiting locks."""
    sessions = os.popen('"$QUORUMFS_BIN/quorumctl" --server "$SERVERS" session ls').readlines()[1:]
    return sum(int(line.split()[3]) for line in sessions)

a, b = Program(), Program()
a.does("f = os.open(f'{A}/file', O_RDWR)")
b.does("f = os.open(f'{B}/file', O_RDWR)")
a.does('lockf(f, EX | NB, 10, 0)')
b.does('lockf(f, EX | NB, 10, 10)')
assert b.tries('lockf(f, SH | NB, 1, 9)') == EAGAIN
a.does('lockf(f, UN, 2, 4)')
b.does('lockf(f, SH | NB, 2, 4)')
a.does('lockf(f, SH | NB, 6, 4)')
assert b.tries('lockf(f, EX | NB, 2, 4)') == EAGAIN

# F_GETLK names the conflicting lock; the pid is 0 for a process on another mount.
fd = os.open(f'{A}/file', O_RDWR)
assert conflict(fd, 0, 1) == (F_WRLCK, 0, 4, a.pid)
assert conflict(fd, 15, 1) == (F_WRLCK, 10, 10, 0)

# Each process waits for the other: the second one gets EDEADLK.
before = locks()
a.begins('lockf(f, EX, 1, 15)')
wait_until(lambda: locks() != before)
assert b.tries('lockf(f, EX, 1, 0)') == EDEADLK
b.does('lockf(f, UN, 10, 10)')
assert a.result() == 0

# A process loses all its locks on a file when it closes any descriptor of the file, or when it dies.
a.does("os.close(os.open(f'{A}/file', O_RDWR))")
wait_until(lambda: b.tries('lockf(f, EX | NB)') == 0, seconds=8)
kill(b.pid)
wait_until(lambda: a.tries('lockf(f, EX | NB)') == 0, seconds=8)
a.does('lockf(f, UN)')

# Two open file descriptions of one process are two owners.
one, two = os.open(f'{B}/file', O_RDWR), os.open(f'{B}/file', O_RDWR)
fcntl.fcntl(one, F_OFD_SETLK, lock_range(F_WRLCK, 100))
fails(EAGAIN, fcntl.fcntl, two, F_OFD_SETLK, lock_range(F_WRLCK, 100))
os.close(one)
wait_until(lambda: error_of(fcntl.fcntl, two, F_OFD_SETLK, lock_range(F_WRLCK, 100)) == 0, seconds=8)
a.ends()
PYTHON
}

@test "an unlock outlives its program, and a time without a leader" {
    start_python <<'PYTHON'
fd = os.open(f'{A}/file', O_RDWR)
fcntl.flock(fd, LOCK_EX)
tell('held')
wait_to_be_told('go')
tell('unlocking')
fcntl.flock(fd, LOCK_UN)
PYTHON
    local holder=$!
    wait_for 10 test -e "$T/held"
    kill -STOP "${PIDS[2]}" "${PIDS[3]}"
    wait_for 5 is_figure "$A" leader 0
    : >"$T/go"
    wait_for 10 test -e "$T/unlocking"
    waits_or_has_ended() { has_ended "$holder" || is_blocked "$holder"; }
    wait_for 10 waits_or_has_ended
    kill -9 "$holder" || true
    wait_for 30 has_ended "$holder"
    kill -CONT "${PIDS[2]}" "${PIDS[3]}"
    flock -w 8 "$B/file" true
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a killed program with many locks waits for a leader only once, and its writes precede the unlocks" {
    OPTIONS="-o soft,timeo=2,session_timeout=60" mount_tree c 1
    mkdir "$A/many"
    wait_for 5 test -d "$T/c/many"
    start_python <<'PYTHON'
for i in range(8):
    fd = os.open(f'{T}/c/many/{i}', O_RDWR | O_CREAT)
    fcntl.lockf(fd, LOCK_EX)
    os.write(fd, b'written')
tell('held')
time.sleep(1000)
PYTHON
    local holder=$! begin
    wait_for 10 test -e "$T/held"
    kill -STOP "${PIDS[2]}" "${PIDS[3]}"
    wait_for 5 is_figure "$T/c" leader 0
    begin=$SECONDS
    kill -9 "$holder"
    wait "$holder" || true
    local took=$((SECONDS - begin))
    kill -CONT "${PIDS[2]}" "${PIDS[3]}"
    echo "took $took s"
    [ "$took" -lt 15 ] # slightly more than one timeo, not one timeo for each of the eight files
    python <<'PYTHON'
for i in range(8):
    fd = os.open(f'{B}/many/{i}', O_RDWR)
    fcntl.lockf(fd, LOCK_EX)
    assert os.read(fd, 100) == b'written', i
PYTHON
}

@test "fcntl: a read lock is released with its process, an OFD lock with its last descriptor" {
    touch "$A"/{process,description,closed}
    sync "$B"
    python <<'PYTHON'
def is_free(name):
    with open(f'{B}/{name}', 'r+b') as file:
        error = error_of(fcntl.lockf, file, LOCK_EX | LOCK_NB)
    assert error in (0, EAGAIN), error
    return error == 0

def lock_and_leave_a_child(name, command):
    """Returns a child of a process that has locked the file and been killed."""
    parent = Program()
    parent.does(f"fcntl.fcntl(os.open('{A}/{name}', O_RDONLY), {command}, lock_range(fcntl.F_RDLCK))")
    parent.does("write(f'{T}/child', str(fork(time.sleep, 1000)))")
    assert not is_free(name)
    kill(parent.pid)
    return int(read(f'{T}/child'))

children = lock_and_leave_a_child('description', fcntl.F_OFD_SETLK), lock_and_leave_a_child('process', fcntl.F_SETLK)
wait_until(lambda: is_free('process'), seconds=8)
assert not is_free('description')
for child in children:
    os.kill(child, 9)
wait_until(lambda: is_free('description'), seconds=8)

# Any close(2) of the file by the process releases the lock.
fcntl.lockf(os.open(f'{A}/closed', O_RDONLY), LOCK_SH)
assert not is_free('closed')
os.close(os.open(f'{A}/closed', O_RDONLY))
wait_until(lambda: is_free('closed'), seconds=8)
PYTHON
}

@test "fcntl: a child's writes through an inherited descriptor are published before its lock is released" {
    python <<'PYTHON'
def add_one(fd):
    fcntl.lockf(fd, LOCK_EX)
    value = int(os.pread(fd, 9, 0) or b'0') + 1
    os.pwrite(fd, b'%d' % value, 0)
    return value

inherited = os.open(f'{A}/file', O_RDWR)
for i in range(5):
    join(fork(add_one, inherited))
    fcntl.lockf(inherited, LOCK_EX | LOCK_NB)  # The lock is free when the child is gone.
    fcntl.lockf(inherited, LOCK_UN)
    with open(f'{B}/file', 'r+b') as other:
        assert add_one(other.fileno()) == 2 * i + 2, i
PYTHON
}

@test "fcntl: a close that reports a failed publish still releases the locks" {
    python <<'PYTHON'
fd = os.open(f'{A}/file', O_WRONLY | O_APPEND)
fcntl.lockf(fd, LOCK_EX)
os.setxattr(f'{A}/file', 'user.znode.if-version', os.getxattr(f'{A}/file', 'user.znode.version'))
write(f'{B}/file', 'other')
os.write(fd, b'lost')  # The mount publishes it after a moment.
wait_until(lambda: b'event=write_conflict' in read(f'{T}/a.log'))
fails(ESTALE, os.close, fd)
other = os.open(f'{B}/file', O_RDWR)
wait_until(lambda: error_of(fcntl.lockf, other, LOCK_EX | LOCK_NB) == 0, seconds=8)
PYTHON
}

@test "the fence of a file is the zxid of its newest lock, and grows with each" {
    local first second
    fails_with "No such attribute" znode "$A/file" fence
    hold "$A/file"
    sync "$B"
    first=$(znode "$B/file" fence)
    kill -9 $!
    wait_for 1 flock -n "$B/file" true
    hold "$B/file"
    sync "$A"
    second=$(znode "$A/file" fence)
    [ "$second" -gt "$first" ]
    [ "$second" -gt "$(znode "$A/file" czxid)" ]
}

@test "a counter under flock stays exact while eight processes on two mounts are killed at random" {
    echo 0 >"$A/counter"
    sync "$B"
    python <<'PYTHON'
import random

def work(mount):
    """Adds one under the lock, again and again, and reports each new value."""
    os.chdir(mount)
    while True:
        lock = os.open('file', O_RDWR)
        fcntl.flock(lock, LOCK_EX)
        line = b'%d\n' % (int(read('counter')) + 1)
        write('new', line)
        os.rename('new', 'counter')
        os.write(report, line)
        os.close(lock)

reports, report = os.pipe()
workers, seen = [fork(work, mount) for mount in [A, B] * 4], []
for line in open(reports):
    seen.append(int(line))
    if len(seen) == 100:
        break
    if len(seen) % 10 == 0:
        victim = random.randrange(8)
        kill(workers[victim])
        workers[victim] = fork(work, (A, B)[victim % 2])
kill(*workers)
# Numbers may be missing, because a process may be killed between its rename and its report. No number may repeat or
# decrease.
assert seen == sorted(set(seen)), seen
PYTHON
    flock -w 8 "$A/file" cat "$A/counter"
}

@test "the writes of a killed process are in the tree before another host gets its lock" {
    : >"$A/state"
    sync "$B"
    python <<'PYTHON'
for lock in fcntl.flock, fcntl.lockf:
    for i in range(10):
        content = b'%02d' % i * 450000  # Publishing it takes longer than passing a lock to the other host.
        holder = Program()
        # The kernel closes the locked file first, before `state` is published.
        holder.does("lock(os.open(f'{A}/file', O_RDWR), LOCK_EX); state = os.open(f'{A}/state', O_RDWR)")
        holder.begins('os.pwrite(state, content, 0); die()')
        with open(f'{B}/file', 'r+b') as file:
            lock(file, LOCK_EX)
            assert read(f'{B}/state') == content, (lock, i)
        os.waitpid(holder.pid, 0)
PYTHON
}

@test "nolock: locking fails with ENOLCK and never takes a local lock" {
    OPTIONS="-o nolock" mount_tree c 3
    python <<'PYTHON'
for lock in fcntl.flock, fcntl.lockf:
    fails(ENOLCK, lock, open(f'{T}/c/file', 'r+'), LOCK_EX | LOCK_NB)
PYTHON
}

@test "ro and nolock: shared locks are granted on the host alone, and exclusive ones fail with ENOLCK" {
    OPTIONS="-o ro,nolock" mount_tree c 3
    python <<'PYTHON'
writer, reader = open(f'{A}/file', 'r+'), open(f'{T}/c/file')
for lock in fcntl.flock, fcntl.lockf:
    lock(writer, LOCK_EX)
    lock(reader, LOCK_SH)
    lock(reader, fcntl.LOCK_UN)
fails(ENOLCK, fcntl.flock, reader, LOCK_EX)
PYTHON
}

@test "a paused host loses its lock: its descriptor gives EIO, and its later writes are dropped" {
    OPTIONS="-o session_timeout=2" mount_tree c 3
    start_python <<'PYTHON'
from signal import SIGBUS
path = f'{T}/c/file'
fd = os.open(path, O_RDWR)
os.ftruncate(fd, 100)  # The lock of a smaller file would make a job.
fcntl.flock(fd, LOCK_EX)
os.ftruncate(fd, 0)
os.pwrite(fd, b'before', 0)
os.fsync(fd)
pages = mmap.mmap(fd, 6)
os.pwrite(fd, b'unpublished', 0)
tell('held')
wait_to_be_told('go')

def write_mapped():
    pages[0:5] = b'after'
    fails(EIO, pages.flush)

for call in (os.pwrite, fd, b'after', 0), (os.pwrite, fd, b'again', 0), (os.pread, fd, 1, 0), (os.fsync, fd):
    fails(EIO, *call)
# The error arrives as SIGBUS if the page has to be read again.
assert os.waitstatus_to_exitcode(os.waitpid(fork(write_mapped), 0)[1]) in (0, -SIGBUS)
for call in ((os.close, os.dup(fd)), (os.ftruncate, fd, 0), (os.truncate, path, 0), (os.chmod, path, 0o600),
             (fcntl.flock, fd, LOCK_EX | LOCK_NB), (os.close, fd)):
    fails(EIO, *call)
PYTHON
    local holder=$!
    wait_for 10 test -e "$T/held"
    is_locked "$B/file"
    fence=$(znode "$B/file" fence)
    kill -STOP "$holder" "${MOUNT_PIDS[c]}"
    # The lock is free after the session timeout plus one second, at most.
    wait_for 4 flock -n "$B/file" sh -c "printf theirs >'$B/file'"
    version=$(znode "$B/file" version)
    : >"$T/go"
    kill -CONT "$holder" "${MOUNT_PIDS[c]}"
    wait "$holder"
    wait_for 10 is_figure "$T/c" unpublished 0
    sync "$T/c" "$B"
    has "$B/file" theirs
    [ "$(znode "$B/file" version)" = "$version" ]
    hold "$B/file"
    [ "$(znode "$B/file" fence)" -gt "$fence" ]
    kill -9 $!
    grep -q "^lost_locks *[1-9]" "$T/c/.quorumfs/status"
    # A new descriptor works without a remount.
    wait_for 10 flock -n "$T/c/file" true
}

@test "losing a lock also drops the writes made under it through other descriptors" {
    start_python <<'PYTHON'
locked, written = os.open(f'{A}/file', O_RDWR), os.open(f'{A}/file', O_RDWR)
fcntl.lockf(locked, LOCK_EX, 100)  # A lock of the whole file would make a job.
os.pwrite(written, b'mine', 0)
tell('written')
wait_to_be_told('go')
fails(EIO, os.fsync, written)
PYTHON
    local holder=$!
    wait_for 10 test -e "$T/written"
    session=$(figure "$A" session)
    ctl_any session kill "$session"
    has_new_session() { read_figure "$A" session && [[ $REPLY != 0 && $REPLY != "$session" ]]; }
    wait_for 10 has_new_session
    printf theirs >"$B/file"
    : >"$T/go"
    wait "$holder"
    has "$B/file" theirs
    # The holder of a new lock writes as usual.
    flock "$A/file" sh -c 'printf again >"$1"' sh "$A/file"
    sync "$B"
    has "$B/file" again
}

@test "unpublished writes made under a lock are refused after the lock was lost" {
    OPTIONS="-o soft,timeo=1" mount_tree c 1
    echo old >"$B/file"
    wait_for 5 grep -q old "$T/c/file"
    start_python <<'PYTHON'
fd = os.open(f'{T}/c/file', O_WRONLY | O_APPEND)
os.write(fd, b'early\n')  # A first write would wait for the leader.
os.fsync(fd)
fcntl.flock(fd, LOCK_EX)
wait_to_be_told('go')
wait_for_call(f'{T}/c', os.write, fd, b'first\n')  # The next line waits for this one.
os.write(fd, b'mine\n')
tell('written')
time.sleep(1000)
PYTHON
    local holder=$!
    wait_for 10 is_locked "$B/file"
    session=$(figure "$T/c" session)
    kill -STOP "${PIDS[2]}" "${PIDS[3]}"
    : >"$T/go"
    wait_for 10 test -e "$T/written"
    kill -9 "$holder"
    wait "$holder" || true
    read_figure "$T/c" session # The mount answers this read only after it has handled the close of the file.
    kill -STOP "${MOUNT_PIDS[c]}"
    kill -CONT "${PIDS[2]}" "${PIDS[3]}"
    wait_for 10 ctl_any session kill "$session"
    wait_for 10 flock -n "$B/file" sh -c 'printf theirs >"$1"' sh "$B/file"
    kill -CONT "${MOUNT_PIDS[c]}"
    # On a slow machine both written lines were still unpublished, and were lost together with the session.
    wait_for 10 grep -qE "event=lost_write .*error=(LOCK_LOST|SESSION_EXPIRED)" "$T/c.log"
    wait_for 10 is_figure "$T/c" unpublished 0
    has "$B/file" theirs
    sync "$T/c" # It answers from its cache until it has a new session.
    has "$T/c/file" theirs
}
