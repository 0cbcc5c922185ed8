# SPDX-License-Identifier: Apache-2.0
#
# Reading files of several chunks: what a read waits for, what it costs in bytes, and that a reader keeps its version in
# the middle of a transfer. $B reaches its replica through valve.py.

load ../lib/mounts

setup()
{
    join_replicas
    export_folders
    mount_tree a
    ln -s "$SHARED/2/sock" "$T/valve.to"
    in_background python3 -S "$BATS_TEST_DIRNAME/valve.py"
    wait_for 20 test -S "$T/valve.sock"
    # Replays would show new files to the kernel while they are empty. An open can then need the whole file.
    mount_with b -o inotify=off,timeo=60,session_timeout=60 "unix:$T/valve.sock"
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

def open_early(name):
    '''Opens the file while the link lets only its first chunk pass.'''
    os.stat(f'{B}/{name}')
    count[1] = count[0] + MIB + MIB // 2
    return os.open(f'{B}/{name}', O_RDONLY)

def go_on():
    count[1] = 0

def rest(fd):
    return b''.join(iter(lambda: os.read(fd, MIB), b''))

def bytes_of(function):
    before = count[0]
    function()
    return count[0] - before
"

@test "a read is answered before the rest of the file is here, and a close ends the transfer" {
    python <<'PYTHON'
data = make('f', 12)
before = count[0]
fd = open_early('f')
assert os.read(fd, 100) == data[:100]
os.close(fd)
figure(B, 'calls')  # The mount gets this request after the RELEASE.
go_on()
sync(B)
assert count[0] - before < 5 * MIB
assert read(f'{B}/f') == data
assert count[0] - before < 14 * MIB
PYTHON
}

@test "a reader keeps its version if the file is replaced or removed in the middle of the transfer" {
    python <<'PYTHON'
def rename_over(name):
    write(f'{A}/new', b'new')
    os.rename(f'{A}/new', f'{A}/{name}')
changes = {'small': lambda name: write(f'{A}/{name}', b'new'), 'renamed': rename_over,
           'large': lambda name: [write(f'{A}/{name}', os.urandom(3 * MIB)) for _ in range(2)]}
for name, change in changes.items():
    data = make(name)
    fd = open_early(name)
    first = os.read(fd, 100)
    change(name)
    go_on()
    sync(B)
    assert first + rest(fd) == data, name
    assert read(f'{B}/{name}') == read(f'{A}/{name}'), name
data = make('own')
fd = open_early('own')
writer = fork(write, f'{B}/own', b'new')
go_on()
join(writer)
assert rest(fd) == data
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

@test "a reader keeps its version if the file is replaced while its replica dies" {
    start_python <<<"$PRELUDE"'
data = make("f")
fd = open_early("f")
first = os.read(fd, 100)
write(f"{A}/f", b"new")
tell("replaced")
wait_to_be_told("killed")
go_on()
sync(B)
assert first + rest(fd) == data and read(f"{B}/f") == b"new"'
    local reader=$!
    wait_for 60 test -e "$T/replaced"
    ln -sf "$SHARED/3/sock" "$T/valve.to"
    kill_replica 2
    touch "$T/killed"
    wait "$reader"
}

@test "a reader sees the changes in place that are made in the middle of the transfer, and nothing comes twice" {
    python <<'PYTHON'
make('f')
before = count[0]
fd = open_early('f')
write(f'{A}/f', b'line\n', 'a')
write(f'{A}/f', b'first', 'r+')
go_on()
sync(B)
assert rest(fd) == read(f'{A}/f')
assert count[0] - before < 8 * MIB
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
