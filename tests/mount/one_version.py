# SPDX-License-Identifier: Apache-2.0
#
# one_version.py CASE [NUMBER]: programs read files on mount B while mount A, or B itself, replaces the files. Each reader
# must get a single version of a file, not a mixture. The cases are the functions below whose names begin with `case_`.
from mounts import *

LENGTHS = [(100, 3000), (3000, 100), (5000, 9000), (9000, 5000), (4000, 200000), (200000, 10), (600, 600)]


# The file must have been created on B. For a name that A has just created, an invalidation may still be on its way to
# B's kernel, and would undo the bind mount.
def bind(path):
    target = f'{T}/bound-{os.path.basename(path)}'
    write(target)
    assert os.system(f'mount --bind {path} {target}') == 0
    return target


# Ways to read an open file. Each function calls `meanwhile` halfway through its read.

def as_cat(fd, meanwhile):
    data = os.read(fd, 131072)
    meanwhile()
    return data + b''.join(iter(lambda: os.read(fd, 131072), b''))


def as_shell(fd, meanwhile):
    data = os.read(fd, 128)[:7]  # `read` seeks back to the end of the line.
    os.lseek(fd, len(data), os.SEEK_SET)
    meanwhile()
    return data + b''.join(iter(lambda: os.read(fd, 4096), b''))


def by_length(fd, meanwhile):
    length = os.fstat(fd).st_size
    meanwhile()
    data = os.read(fd, length)
    assert len(data) == length == os.fstat(fd).st_size, (len(data), length)
    return data


def backwards(fd, meanwhile):
    length = os.lseek(fd, 0, os.SEEK_END)
    end = os.pread(fd, length, length // 2)
    meanwhile()
    return os.pread(fd, length // 2, 0) + end


def mapped(fd, meanwhile):
    with mmap.mmap(fd, 0, mmap.MAP_SHARED, mmap.PROT_READ) as pages:
        first = pages[:1]
        meanwhile()
        return first + pages[1:]


WAYS = [as_cat, as_shell, by_length, backwards, mapped]


def read_by(way, path, meanwhile=lambda: None):
    fd = os.open(path, os.O_RDONLY)
    try:
        return way(fd, meanwhile)
    finally:
        os.close(fd)


def by_ftruncate(path, data):
    with open(path, 'r+b') as file:
        file.truncate(0)
        file.write(data)


def case_each_file_once(step):
    changes = [(A, write), (B, write), (A, by_ftruncate)]
    cases = [(way, lengths, change) for way in WAYS for lengths in LENGTHS for change in changes]
    for name, (way, (old, new), (host, change)) in enumerate(cases[::step]):
        def meanwhile():
            change(f'{host}/{name}', b'n' * new)
            sync(B)
            assert read(f'{B}/{name}') == b'n' * new and os.stat(f'{B}/{name}').st_ino == st_ino, name
        write(f'{A}/{name}', b'o' * old)
        sync(B)
        st_ino = os.stat(f'{B}/{name}').st_ino
        assert read_by(way, f'{B}/{name}', meanwhile) == b'o' * old, (way, old, new, host, change)


def case_bind_mount():
    write(f'{B}/f', b'')
    sync(B)
    bound = bind(f'{B}/f')
    for way in WAYS:
        for old, new in LENGTHS:
            write(f'{A}/f', b'o' * old)
            sync(B)
            assert read_by(way, bound, lambda: (write(f'{A}/f', b'n' * new), sync(B))) == b'o' * old, (way, old, new)
            sync(B)  # The kernel reports a close a moment later.
            assert read(bound) == b'n' * new
    kept = open(bound, 'rb')
    for content in b'second', b'the third', b'last':  # A daemon opens the file again before it closes it.
        write(f'{A}/f', content)
        sync(B)
        again = open(bound, 'rb')
        kept.close()
        kept = again
        assert kept.read() == content and os.stat(bound).st_size == len(content)


# Each version repeats a single byte value, which also determines the length of the version.
def version(number):
    return bytes([number]) * (10 + number * number % 9000)


def keep_writing(paths, stop, chance):
    while not stop[0]:
        data = version(chance.randrange(1, 256))
        with open(chance.choice(paths), 'wb', buffering=0) as file:
            file.write(data[:7])
            file.write(data[7:])


def keep_reading(paths, reads, chance, promised_seconds):
    """Checks each read that takes less than `promised_seconds`."""
    seen, end = set(), time.monotonic() + 60
    while reads > 0 or len(seen) < 10:
        way, path = chance.choice(WAYS), chance.choice(paths)
        begin = time.monotonic()
        assert len(seen) >= 10 or begin < end, 'the readers see no changes'
        try:
            data = read_by(way, path)
            assert data and data == version(data[0]), (way, path, len(data), set(data))
        except AssertionError:
            if time.monotonic() - begin < promised_seconds:
                raise
            continue
        seen.add(data[0])
        reads -= 1


def case_crowd(reads, bind_mounts=0):
    from random import Random
    seed = int(os.environ.get('SEED', Random().randrange(1 << 30)))
    print(f'SEED={seed}', flush=True)
    names = ['remote1', 'remote2', 'local']
    write(f'{B}/remote1')
    for name in names:
        write(f'{A}/{name}', version(1))
    sync(B)
    paths = [f'{B}/{name}' for name in names] + [bind(f'{B}/{name}') for name in names[:bind_mounts]]
    # An open through a bind mount waits only so long for the readers of the old content.
    promised_seconds = 0.2 if bind_mounts else float('inf')
    stop = mmap.mmap(-1, 1)
    writers = [fork(keep_writing, files, stop, Random(seed))
               for files in ([f'{A}/remote1', f'{A}/remote2'], [f'{B}/local'])]
    try:
        join(*[fork(keep_reading, paths, reads // 4, Random(seed + i), promised_seconds) for i in range(4)])
    finally:
        stop[0] = 1
    join(*writers)


globals()[f'case_{ARGS[0]}'](*map(int, ARGS[1:]))
