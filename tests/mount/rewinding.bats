# shellcheck shell=bats disable=SC2034
# SPDX-License-Identifier: Apache-2.0
#
# A program that keeps a file open and reads it again gets the new content (docs/reference/filesystem.md, "Files that change while they are open").

load ../lib/mounts

: "${REPLICAS:=1}"

unset QUORUMFS_REWIND_MS

PRELUDE='
def keep_open(contents):
    """Returns a descriptor for each file, which is older than a second."""
    for name, content in contents.items():
        write(f"{A}/{name}", content)
    sync(B)
    opened = {name: os.open(f"{B}/{name}", O_RDONLY) for name in contents}
    time.sleep(1.1)  # duration: the age from which a descriptor can rewind
    return opened
def replace(name, content, host=A):
    write(f"{host}/{name}", content)
    sync(B)
'

@test "each way to read from the start gets each new content, as text or binary, and a reader in the middle keeps its own" {
    python <<'PYTHON'
def rewound(fd):
    os.lseek(fd, 0, os.SEEK_SET)
    return fd
def into_vector(call):
    return bytes((buffer := bytearray(99))[:call([buffer])])
ways = {'read': lambda fd: os.read(rewound(fd), 99), 'pread': lambda fd: os.pread(fd, 99, 0),
        'readv': lambda fd: into_vector(lambda vector: os.readv(rewound(fd), vector)),
        'preadv': lambda fd: into_vector(lambda vector: os.preadv(fd, vector, 0)),
        'buffered': lambda fd: open(rewound(fd), 'rb', closefd=False).read()}
fds = keep_open({name: b'old old' for name in [*ways, 'middle']})
assert os.read(fds['middle'], 4) == b'old '
for host, content in (A, b'longer than before'), (B, b'\0\1'), (A, b'third'):
    for name, way in ways.items():
        replace(name, content, host)
        assert way(fds[name]) == content, (name, content)
replace('middle', b'new new')
assert os.pread(fds['middle'], 9, 1) == b'ld old' and os.read(fds['middle'], 9) == b'old'
PYTHON
}

# bats test_tags=large
@test "a zip file and a library keep their version, and no reader gets the new content with the old length" {
    python <<'PYTHON'
import io, zipfile
def archive(text):
    with zipfile.ZipFile(out := io.BytesIO(), 'w') as members:
        members.writestr('first', text * 9000)
    return out.getvalue()
fds = keep_open({'zip': archive('o'), 'library': b'\x7fELF old', 'sized': b'old'})
members = zipfile.ZipFile(open(fds['zip'], 'rb', buffering=0))
for name, content in ('zip', archive('nn')), ('library', b'\x7fELF new'), ('sized', b'longer'):
    replace(name, content)
def read_sized():
    began = time.monotonic()
    content = os.pread(fds['sized'], os.fstat(fds['sized']).st_size, 0)
    assert content in (b'old', b'longer') or time.monotonic() - began > 0.9, content
    return content
wait_until(lambda: read_sized() == b'longer')
assert members.read('first') == b'o' * 9000 and os.pread(fds['library'], 99, 0) == b'\x7fELF old'
PYTHON
}
