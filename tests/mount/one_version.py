# SPDX-License-Identifier: Apache-2.0
#
# one_version.py CASE A B SCRATCH [NUMBER]: programs read files on B while A, or B itself, changes them. Each of them
# must get one version. The cases are the functions below whose names begin with `case_`.
import ctypes
import fcntl
import mmap
import multiprocessing
import os
import random
import select
import subprocess
import sys
import time

CASE, A, B, SCRATCH = sys.argv[1:5]
NUMBER = int(sys.argv[5]) if len(sys.argv) > 5 else 0
LENGTHS = [(100, 3000), (3000, 100), (5000, 9000), (9000, 5000), (4000, 200000), (200000, 10), (600, 600)]


def write(path, data, mode='wb'):
    with open(path, mode) as file:
        file.write(data)


def read(path):
    with open(path, 'rb') as file:
        return file.read()


def sync():
    fd = os.open(B, os.O_RDONLY)
    os.fsync(fd)
    os.close(fd)


# The file must have been created on B. For a name that A has just created, an invalidation may still be on its way to
# B's kernel, and would undo the bind mount.
def bind(path):
    target = f'{SCRATCH}/bound-{os.path.basename(path)}'
    write(target, b'')
    subprocess.check_call(['mount', '--bind', path, target])
    return target


# Ways to read an open file. Each calls `meanwhile` in the middle.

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


def by_truncate(path, data):
    os.truncate(path, 0)
    write(path, data, 'r+b')


def in_place(path, data):
    with open(path, 'r+b') as file:
        file.write(data)
        file.truncate()


def case_each_file_once():
    changes = [(A, write), (B, write), (B, by_truncate), (B, in_place)]
    cases = [(way, lengths, change) for way in WAYS for lengths in LENGTHS for change in changes]
    for name, (way, (old, new), (host, change)) in enumerate(cases[::NUMBER]):
        def meanwhile():
            change(f'{host}/{name}', b'n' * new)
            sync()
            assert read(f'{B}/{name}') == b'n' * new and os.stat(f'{B}/{name}').st_ino == st_ino, name
        write(f'{A}/{name}', b'o' * old)
        sync()
        st_ino = os.stat(f'{B}/{name}').st_ino
        assert read_by(way, f'{B}/{name}', meanwhile) == b'o' * old, (way, old, new, host, change)


def case_bind_mount():
    write(f'{B}/f', b'')
    sync()
    bound = bind(f'{B}/f')
    for way in WAYS:
        for old, new in LENGTHS:
            write(f'{A}/f', b'o' * old)
            sync()
            assert read_by(way, bound, lambda: (write(f'{A}/f', b'n' * new), sync())) == b'o' * old, (way, old, new)
            sync()  # The kernel reports a close a moment later.
            assert read(bound) == b'n' * new
    kept = open(bound, 'rb')
    for content in b'second', b'the third', b'last':  # A daemon opens the file again before it closes it.
        write(f'{A}/f', content)
        sync()
        again = open(bound, 'rb')
        kept.close()
        kept = again
        assert kept.read() == content and os.stat(bound).st_size == len(content)


# Each version consists of one byte, which tells its length.
def version(number):
    return bytes([number]) * (10 + number * number % 9000)


def keep_writing(paths, stop, seed):
    chance = random.Random(seed)
    while not stop.is_set():
        data = version(chance.randrange(1, 256))
        with open(chance.choice(paths), 'wb', buffering=0) as file:
            file.write(data[:7])
            file.write(data[7:])


def keep_reading(paths, reads, seed):
    chance, seen = random.Random(seed), set()
    end = time.monotonic() + 60
    while reads > 0 or len(seen) < 10:
        way, path = chance.choice(WAYS), chance.choice(paths)
        data = read_by(way, path)
        assert data and data == version(data[0]), (way, path, len(data), set(data))
        assert len(seen) >= 10 or time.monotonic() < end, 'the readers see no changes'
        seen.add(data[0])
        reads -= 1


def case_crowd():
    seed = int(os.environ.get('SEED', random.randrange(1 << 30)))
    print(f'SEED={seed}')
    names = ['far1', 'far2', 'near']
    write(f'{B}/far1', b'')
    for name in names:
        write(f'{A}/{name}', version(1))
    sync()
    paths = [f'{B}/{name}' for name in names] + [bind(f'{B}/far1')]
    stop = multiprocessing.Event()
    writers = [multiprocessing.Process(target=keep_writing, args=(files, stop, seed))
               for files in ([f'{A}/far1', f'{A}/far2'], [f'{B}/near'])]
    readers = [multiprocessing.Process(target=keep_reading, args=(paths, NUMBER // 4, seed + i)) for i in range(4)]
    for process in writers + readers:
        process.start()
    for process in readers:
        process.join()
    stop.set()
    for process in writers:
        process.join()
    assert not any(process.exitcode for process in writers + readers)


def case_growing():
    for host in A, B:
        write(f'{A}/log', b'first')
        sync()
        with open(f'{B}/log', 'rb', buffering=0) as reader:
            assert reader.read() == b'first'
            for more in b'x', b'y' * 5000, b'z':
                write(f'{host}/log', more, 'ab')
                sync()
                assert reader.read() == more
    with open(f'{B}/log', 'ab', buffering=0) as writer, open(f'{B}/log', 'rb', buffering=0) as reader:
        reader.read()
        writer.write(b'not published')
        assert reader.read() == b'not published'


def case_own_host():
    write(f'{B}/f', b'old')
    with open(f'{B}/f', 'wb', buffering=0) as writer:
        assert read(f'{B}/f') == subprocess.check_output(['cat', f'{B}/f']) == b'old'
        assert os.fstat(writer.fileno()).st_size == 0
        writer.write(b'half')
        # A writer that takes its time is seen at work, as on a local disk.
        assert read(f'{B}/f') == subprocess.check_output(['cat', f'{B}/f']) == b'half'
        assert os.stat(f'{B}/f').st_size == 4


def case_lockers():
    write(f'{A}/f', b'old')
    sync()
    with open(f'{B}/f', 'rb') as reader, open(f'{B}/f', 'rb') as locker:
        write(f'{A}/f', b'newer')
        fcntl.flock(locker, fcntl.LOCK_SH)
        assert subprocess.check_output(['cat', f'{B}/f']) == b'newer'
        assert os.pread(reader.fileno(), 9, 0) == b'old'  # as beside `flock FILE COMMAND`
        assert os.pread(locker.fileno(), 9, 0) == b'newer'
    with open(f'{B}/f', 'rb') as locker:
        fcntl.flock(locker, fcntl.LOCK_SH)
        with open(f'{B}/f', 'rb') as reader:
            write(f'{A}/f', b'third')
            sync()
            assert os.pread(locker.fileno(), 9, 0) == b'third'
            assert os.pread(reader.fileno(), 9, 0) == b'newer'


def case_hard_links():
    write(f'{A}/one', b'old')
    os.link(f'{A}/one', f'{A}/two')
    sync()
    for host, data in (A, b'from afar'), (B, b'near'):
        old = read(f'{B}/two')
        with open(f'{B}/one', 'rb') as reader:
            write(f'{host}/one', data)
            sync()
            assert os.stat(f'{B}/two').st_size == len(data) and read(f'{B}/two') == data
            assert reader.read() == old


def write_when_told(told, count):
    for name in range(count):
        told.acquire()
        with open(f'{A}/{name}', 'wb') as file:
            time.sleep(name % 3 / 200)
            file.write(b'token')


def case_new_files():
    told = multiprocessing.Semaphore(0)
    writer = multiprocessing.Process(target=write_when_told, args=(told, NUMBER), daemon=True)
    writer.start()
    for name in range(NUMBER):
        told.release()
        while not os.path.exists(f'{B}/{name}'):
            time.sleep(0.0002)
        # Only a writer that is held up for a second leaves it empty.
        assert read(f'{B}/{name}') == b'token' or time.time() - os.stat(f'{B}/{name}').st_atime > 1, name
    writer.join()


def case_listeners():
    libc = ctypes.CDLL(None)
    modify, close_write, excl_unlink, fan_mark_add_mount = 2, 8, 0x04000000, 0x11
    write(f'{B}/f', b'a')
    sync()
    inotify = libc.inotify_init1(0)
    assert libc.inotify_add_watch(inotify, B.encode(), excl_unlink | close_write) >= 0
    with open(f'{B}/f', 'ab') as writer:
        assert read(f'{B}/f') == b'a'
        writer.write(b'b')
    assert select.select([inotify], [], [], 30)[0]
    os.close(inotify)
    if not os.path.exists('/proc/self/syscall'):  # User-mode Linux lacks it, so the mount recognizes no listener.
        return
    fanotify = libc.fanotify_init(0, os.O_RDONLY)
    assert libc.fanotify_mark(fanotify, fan_mark_add_mount, ctypes.c_uint64(modify), -100, B.encode()) == 0
    with open(f'{B}/f', 'ab', buffering=0) as writer:
        writer.write(b'c')
        assert os.read(fanotify, 4096)


def case_cached_descriptor():
    write(f'{A}/f', b'old old old')
    sync()
    fd = os.open(f'{B}/f', os.O_RDONLY | os.O_NONBLOCK)
    assert os.pread(fd, 100, 0) == b'old old old'
    for content in b'new', b'longer than all before':
        write(f'{A}/f', content)
        sync()
        subprocess.check_call(['cmp', f'{A}/f', f'{B}/f'])
        assert os.pread(fd, os.stat(f'{B}/f').st_size, 0) == content


def case_two_watches():
    libc = ctypes.CDLL(None)
    delete_self = 0x400
    write(f'{A}/f', b'1')
    sync()
    watches = [libc.inotify_init1(0), libc.inotify_init1(0)]
    assert libc.inotify_add_watch(watches[0], f'{B}/f'.encode(), delete_self) >= 0
    with open(f'{B}/f'):
        write(f'{A}/f', b'22')
        sync()
        assert libc.inotify_add_watch(watches[1], f'{B}/f'.encode(), delete_self) >= 0
    os.unlink(f'{A}/f')
    for watch in watches:
        assert select.select([watch], [], [], 30)[0]


globals()[f'case_{CASE}']()
