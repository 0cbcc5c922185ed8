# SPDX-License-Identifier: Apache-2.0
#
# Files on their way between a replica and a mount: what an open waits for, what a change costs in bytes, and what open
# files can do when the link stops. $B reaches its replica through valve.py.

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

# mount_far TIMEO
mount_far() { mount_with b -o "timeo=$1,session_timeout=60" "unix:$T/valve.sock"; }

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
write(f'{A}/log', b'first\n')
sync(B)
follower, log = os.open(f'{B}/log', O_RDONLY), os.open(f'{B}/log', O_WRONLY | O_APPEND)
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
    write(f'{A}/{name}', b'first\n')
    sync(B)
    follower, log = os.open(f'{B}/{name}', O_RDONLY), os.open(f'{B}/{name}', flags | O_APPEND)
    stop()
    write(f'{A}/{name}', b'from there\n', 'a')
    os.write(log, b'here\n')
    go_on()
    os.fsync(log)
    sync(B)
    assert os.sendfile(os.memfd_create('sink'), follower, None, 99) == 22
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
