# SPDX-License-Identifier: Apache-2.0
#
# Files on their way between a replica and a mount: what an open waits for, what a change costs in bytes, and what open
# files can do when the link stops. $B reaches its replica through valve.py.
#
# bats file_tags=large

load ../lib/mounts

setup()
{
    join_replicas
    export_folders
    mount_tree a
    ln -s "$SHARED/2/sock" "$T/valve.to"
    in_background python3 -S "$BATS_TEST_DIRNAME/valve.py"
    wait_for 20 test -S "$T/valve.sock"
    mount_far 60
}

# mount_far TIMEO[,OPTION...]
mount_far() { mount_with b -o "soft,timeo=$1,session_timeout=60" "unix:$T/valve.sock"; }

# be_impatient [TIMEO]
be_impatient()
{
    umount "$B"
    wait "${HOLDERS[b]}"
    mount_far "${1:-1}"
}

PRELUDE="
sys.path.append('$BATS_TEST_DIRNAME')
import valve
MIB, count = 1 << 20, valve.counters()

def make(name, mib=6):
    data = os.urandom(1021) * (mib * MIB // 1021)
    write(f'{A}/{name}', data)
    sync(B)
    return data

def begin_reading(name, *contents):
    '''Starts a reader that must get one of the contents, and stops the link in its second chunk.'''
    def reader():
        assert read(f'{B}/{name}') in contents, name
    os.stat(f'{B}/{name}')
    count[1] = count[0] + MIB + MIB // 2
    pid = fork(reader)
    wait_until(lambda: count[0] >= count[1])
    return pid

def stop():
    count[1] = count[0]

def go_on():
    count[1] = 0

def break_link():
    '''Drops the bytes that have been stopped, and their connection.'''
    count[2] += 1
    go_on()

def rest(fd):
    return b''.join(iter(lambda: os.read(fd, MIB), b''))

def bytes_of(function):
    before = count[0]
    function()
    return count[0] - before
"

@test "a file that is open can be read and mapped as a whole while the link is down" {
    python <<'PYTHON'
data = make('f')
fd = os.open(f'{B}/f', O_RDONLY)
stop()
assert mmap.mmap(fd, 0, prot=mmap.PROT_READ)[-1] == data[-1] and rest(fd) == data
go_on()
PYTHON
}

@test "a mapping waits for a part that has changed, beyond timeo and a handled signal" {
    be_impatient
    python <<'PYTHON'
import signal
data = make('f', 3)
pages = mmap.mmap(os.open(f'{B}/f', O_RDONLY), 0, prot=mmap.PROT_READ)
count[1] = count[0] + 20000  # Enough for the news of the change, but not for its bytes.
write(f'{A}/f', bytes(120000), 'r+')
wait_until(lambda: os.stat(f'{B}/f').st_mtime_ns == os.stat(f'{A}/f').st_mtime_ns)
assert pages[-1] == data[-1]
def touch():
    assert pages[100000:100010] == bytes(10)
signal.signal(signal.SIGUSR1, lambda *_: None)
mapper = fork(touch)
for _ in range(3):
    calls = figure(B, 'calls')
    wait_until(lambda: figure(B, 'calls') > calls)  # The mount asks again after each timeout.
    os.kill(mapper, signal.SIGUSR1)
go_on()
join(mapper)
PYTHON
}

@test "a chunk that keeps arriving may take longer than timeo" {
    be_impatient 3
    python <<'PYTHON'
data = make('f', 1)
os.stat(f'{B}/f')
stop()
reader = fork(lambda: read(f'{B}/f') == data or sys.exit(1))
for _ in range(16):
    count[1] += 65536
    time.sleep(0.3)  # duration: the speed of the link
go_on()
join(reader)
PYTHON
}

@test "an open gets a whole version if the file is replaced or removed in the middle of the transfer" {
    python <<'PYTHON'
def rename_over(name):
    write(f'{A}/new', b'new')
    os.rename(f'{A}/new', f'{A}/{name}')
changes = {'small': lambda name: write(f'{A}/{name}', b'new'), 'renamed': rename_over,
           'large': lambda name: [write(f'{A}/{name}', os.urandom(3 * MIB)) for _ in range(2)]}
for name, change in changes.items():
    reader = begin_reading(name, make(name))
    change(name)
    go_on()
    join(reader)
    assert synced(B, name) == read(f'{A}/{name}'), name
reader = begin_reading('own', make('own'), b'new')
writer = fork(write, f'{B}/own', b'new')
go_on()
join(reader, writer)
PYTHON
}

@test "a reader gets a whole version if a change in place is replaced before it has arrived" {
    python <<'PYTHON'
for size in 20000, 2 * MIB:
    for mode, length in ('a', 100000), ('r+', 100000), ('r+', 3 * MIB // 2):
        name, old, change = f'{size}{mode}{length}', b'o' * size, b'c' * length
        write(f'{A}/{name}', old)
        sync(B)
        fd = os.open(f'{B}/{name}', O_RDONLY)
        assert os.read(fd, 10) == old[:10]
        stop()
        write(f'{A}/{name}', change, mode)
        write(f'{A}/{name}', b'n' * 30000)
        go_on()
        assert synced(B, name) == b'n' * 30000
        assert rest(fd) in (old[10:], (old + change if mode == 'a' else change + old[length:])[10:]), name
PYTHON
}

@test "a reader sees what its host appends to the file after a removal, whoever has opened it first" {
    python <<'PYTHON'
APPEND = os.O_WRONLY | os.O_APPEND
for name, order in ('reader', (O_RDONLY, APPEND)), ('appender', (APPEND, O_RDONLY)):
    data = make(name, 16)
    fds = {flags: os.open(f'{B}/{name}', flags) for flags in order}
    os.unlink(f'{B}/{name}')
    os.write(fds[APPEND], b'line')
    os.fsync(fds[APPEND])
    assert rest(fds[O_RDONLY]) == data + b'line', name
PYTHON
}

@test "an open goes on at the next replica if the file is replaced while its replica dies" {
    start_python <<<"$PRELUDE"'
reader = begin_reading("f", make("f"), b"new")
write(f"{A}/f", b"new")
tell("replaced")
wait_to_be_told("killed")
go_on()
join(reader)
assert synced(B, "f") == b"new"'
    local reader=$!
    wait_for 60 test -e "$T/replaced"
    ln -sf "$SHARED/3/sock" "$T/valve.to"
    kill_replica 2
    touch "$T/killed"
    wait "$reader"
}

@test "a reader sees the changes in place that are made in the middle of the transfer, and nothing comes twice" {
    python <<'PYTHON'
data = make('f')
before = count[0]
reader = begin_reading('f', b'first' + data[5:] + b'line\n')
write(f'{A}/f', b'line\n', 'a')
write(f'{A}/f', b'first', 'r+')
go_on()
join(reader)
assert count[0] - before < 8 * MIB
PYTHON
}

@test "a follower gets no line at an offset that another host takes while the link is down beyond timeo" {
    be_impatient
    python <<'PYTHON'
log = os.open(f'{B}/log', O_WRONLY | O_APPEND | O_CREAT)
os.write(log, b'first\n')  # A first write would wait for the leader.
os.fsync(log)
sync(A, B)
follower = os.open(f'{B}/log', O_RDONLY)
stop()
write(f'{A}/log', b'from there\n', 'a')
os.write(log, b'here\n')
assert rest(follower) == b'first\n'
go_on()
wait_until(lambda: os.fstat(follower).st_size == 22)
assert rest(follower) == b'from there\nhere\n'
PYTHON
}

@test "sendfile reaches the end of a log in which another host's line has come first" {
    python <<'PYTHON'
for name, flags in ('a', O_WRONLY), ('a+', O_RDWR):
    log = os.open(f'{B}/{name}', flags | O_APPEND | O_CREAT)
    os.write(log, b'first\n')  # A first write would wait for the leader.
    os.fsync(log)
    sync(A, B)
    follower = os.open(f'{B}/{name}', O_RDONLY)
    stop()
    write(f'{A}/{name}', b'from there\n', 'a')
    os.write(log, b'here\n')
    go_on()
    os.fsync(log)
    sync(B)
    assert os.sendfile(os.memfd_create('sink'), follower, None, 99) == 22
PYTHON
}

@test "sendfile reaches the lines that were appended during a broken connection or a restart of the mount" {
    python "${HOLDERS[b]}" <<'PYTHON'
import signal, subprocess
def crash():
    os.kill(int(subprocess.check_output(['pgrep', '-P', sys.argv[1]])), signal.SIGKILL)
    break_link()

write(f'{A}/log', b'first\n')
sync(B)
follower, sink = os.open(f'{B}/log', O_RDONLY), os.memfd_create('sink')
assert os.sendfile(sink, follower, None, 99) == 6
for trouble in break_link, crash, break_link:
    stop()
    write(f'{A}/log', b'missed\n', 'a')
    trouble()
    sync(B)
    assert os.sendfile(sink, follower, None, 99) == 7, trouble
PYTHON
}

@test "a writer goes on if another host removes its file while a new mount program takes over" {
    python "${HOLDERS[b]}" <<'PYTHON'
import signal, subprocess
holder = int(sys.argv[1])
server = int(subprocess.check_output(['pgrep', '-P', sys.argv[1]]))
modes = O_WRONLY, O_RDWR, O_WRONLY | O_APPEND
for mode in modes:
    write(f'{A}/{mode}', b'first\n')
sync(B)
files = [os.open(f'{B}/{mode}', mode) for mode in modes] + [os.open(f'{B}/new', O_WRONLY | O_CREAT)]
os.kill(holder, signal.SIGSTOP)
os.kill(server, signal.SIGKILL)
wait_until(lambda: b') Z ' in read(f'/proc/{server}/stat'))
for name in *modes, 'new':
    os.unlink(f'{A}/{name}')
os.kill(holder, signal.SIGCONT)
for fd in files:
    os.write(fd, b'more')
    os.ftruncate(fd, 2)
    assert (os.fstat(fd).st_size, os.fstat(fd).st_nlink) == (2, 0)
    os.close(fd)
PYTHON
}

@test "a call whose answer is lost succeeds, although another host removes or moves the new name meanwhile" {
    # The replay of one case would hold the directory's lock while the link is stopped for the next.
    umount "$B"
    wait "${HOLDERS[b]}"
    mount_far 60,inotify=off
    python <<'PYTHON'
def make_file(path):
    fd = os.open(path, O_RDWR | O_CREAT | O_EXCL)
    assert os.write(fd, b'text') == 4 and os.pread(fd, 9, 0) == b'text'
    os.fsync(fd)
    fcntl.flock(fd, LOCK_EX)
    assert os.listxattr(fd) == []
    os.close(fd)

def name_file(path):
    give_name(unnamed, path)
    assert os.pread(unnamed, 9, 0) == b'text'
    os.write(unnamed, b'more')
    fcntl.flock(unnamed, LOCK_EX)
    assert os.listxattr(unnamed) == []
    os.close(unnamed)

def link(path):
    give_name(old, path)

def remove(path):
    (os.rmdir if os.path.isdir(path) else os.unlink)(path)

def move(path):
    os.rename(path, f'{path}.moved')

old = os.open(f'{B}/old', O_RDONLY | O_CREAT)  # With name_cache, a lookup would cost the link a barrier.
unnamed = os.open(B, O_TMPFILE | O_RDWR)
os.write(unnamed, b'text')
makers = os.mkdir, os.mkfifo, make_file, lambda path: os.symlink('x', path), link
# The move of a file from O_TMPFILE is in docs/internals/mount.md, "Calls that meet another host's change".
cases = [(name_file, remove)] + [(maker, change) for maker in makers for change in (remove, move)]
for name, (maker, change) in enumerate(cases):
    sync(B)
    assert os.fstat(old) and not os.path.lexists(f'{B}/{name}')
    stop()
    calls = figure(B, 'calls')
    pid = fork(maker, f'{B}/{name}')
    while maker is name_file and figure(B, 'calls') < calls + 2:  # Its barrier must get an answer.
        count[1] = count[0] + 1
        wait_until(lambda: count[0] >= count[1])
        time.sleep(0.05)  # poll
    wait_until(lambda: os.path.lexists(f'{A}/{name}'))
    change(f'{A}/{name}')
    break_link()
    join(pid)
    sync(B)
    assert not os.path.lexists(f'{B}/{name}'), name
PYTHON
}

@test "a rename moves the node that another host has just put in the place of the known one" {
    python <<'PYTHON'
write(f'{B}/from', b'old')
assert not os.path.exists(f'{B}/to')
sync(A, B)
stop()
os.unlink(f'{A}/from')
os.symlink('new', f'{A}/from')
calls = figure(B, 'calls')
pid = fork(os.rename, f'{B}/from', f'{B}/to')
wait_until(lambda: figure(B, 'calls') > calls)
go_on()
join(pid)
assert os.readlink(f'{B}/to') == 'new'
PYTHON
}

@test "a copy whose answer is lost returns its length, although another host changes the target meanwhile" {
    python <<'PYTHON'
def copy(source, target):
    assert os.copy_file_range(source, target, MIB) == len(data)

data = make('source', 1)
for change in os.unlink, lambda path: write(path, b'short'):
    write(f'{B}/target')
    files = os.open(f'{B}/source', O_RDONLY), os.open(f'{B}/target', O_WRONLY)
    sync(A, B)
    stop()
    pid = fork(copy, *files)
    wait_until(lambda: os.path.getsize(f'{A}/target') == len(data))
    change(f'{A}/target')
    break_link()
    join(pid)
PYTHON
}

@test "a small change of a large file reaches a reader as that change" {
    python <<'PYTHON'
make('f')
reader, writer = os.open(f'{B}/f', O_RDONLY), os.open(f'{A}/f', O_RDWR)
rest(reader)
def cost(change):
    def change_and_compare():
        change()
        os.fsync(writer)
        sync(B)
        assert os.pread(reader, 7 * MIB, 0) == os.pread(writer, 7 * MIB, 0)
    return bytes_of(change_and_compare)
assert cost(lambda: write(f'{A}/f', b'line\n', 'a')) < 10000
assert cost(lambda: write(f'{A}/f', b'lines\n' * 5000, 'a')) < 40000
assert cost(lambda: os.pwrite(writer, b'middle', 3 * MIB - 3)) < 10000
assert cost(lambda: [os.pwrite(writer, b'far', at) for at in (10, 4 * MIB)]) < 2 * MIB + 10000
assert cost(lambda: os.ftruncate(writer, 5 * MIB + 1)) < 10000
assert cost(lambda: os.pwrite(writer, b'after a hole', 5 * MIB + 20000)) < 30000
PYTHON
}
