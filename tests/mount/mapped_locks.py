# SPDX-License-Identifier: Apache-2.0
"""
The next holder of a lock, on another host, sees all changes made before the release: by
write(2) and through mappings, in every file, with every kind of lock and every way to release it. If both hosts
write to one mapped page, each keeps the other's bytes.
"""
from mounts import *

SIZE = 3 * 4096


def lockf(fd, take):
    fcntl.lockf(fd, LOCK_EX if take else LOCK_UN)


def flock(fd, take):
    fcntl.flock(fd, LOCK_EX if take else LOCK_UN)


def ofd(fd, take):
    fcntl.fcntl(fd, fcntl.F_OFD_SETLKW, lock_range(fcntl.F_WRLCK if take else fcntl.F_UNLCK))


def by_close(lock):
    """Returns a lock function that unlocks by closing the descriptor."""
    return lambda fd, take: lock(fd, take) if take else os.close(fd)


def to_shared(fd, take):
    fcntl.lockf(fd, LOCK_EX if take else LOCK_SH)


class Host:
    """The same files as one host sees them: one to lock, one that is mapped, one that is written to."""

    def __init__(self, directory):
        self.directory = directory
        self.open_lock()
        self.mapped = os.open(f'{directory}/mapped', O_RDWR)
        self.pages = mmap.mmap(self.mapped, SIZE)
        self.written = os.open(f'{directory}/written', O_RDWR)

    def open_lock(self):
        self.lock = os.open(f'{self.directory}/lock', O_RDWR)


def turns(name, lock, other=lockf):
    """Each host in turn adds one to all counters, which begin at 0; `other` is how the second one locks."""
    for path in 'lock', 'mapped', 'written':
        write(f'{A}/{path}', bytes(SIZE))
    sync(B)
    hosts = Host(A), Host(B)
    for turn in range(10):
        host, take = hosts[turn % 2], (lock, other)[turn % 2]
        take(host.lock, True)
        for place in 0, 4095, 4096, 9000:
            seen = host.pages[place], os.pread(host.mapped, 1, place)[0], os.pread(host.written, 1, place)[0]
            assert seen == (turn, turn, turn), f'{name}: turn {turn} sees {seen} at {place}'
            host.pages[place] = turn + 1
            os.pwrite(host.written, bytes([turn + 1]), place)
        # Each host also counts in its own byte; the two bytes are adjacent.
        own = 100 + turn % 2
        assert host.pages[own] == turn // 2, f'{name}: turn {turn} has lost its own byte'
        host.pages[own] = turn // 2 + 1
        take(host.lock, False)
        if take is to_shared:
            fcntl.lockf(host.lock, LOCK_UN)
        if error_of(os.fstat, host.lock):
            host.open_lock()


turns('fcntl', lockf)
turns('flock', flock, flock)
turns('open file description', ofd)
turns('close', by_close(lockf), by_close(lockf))
turns('close of flock', by_close(flock), flock)
turns('shared afterwards', to_shared, to_shared)


def bytes_of_both():
    """Both have the page changed at once, each under a lock on its own bytes."""
    write(f'{A}/both', bytes(SIZE))
    sync(B)
    files = [os.open(f'{directory}/both', O_RDWR) for directory in (A, B)]
    pages = [mmap.mmap(file, SIZE) for file in files]
    for number in 0, 1:
        fcntl.lockf(files[number], LOCK_EX, 2000, number * 2000)
    for i in range(0, 2000, 2):
        pages[0][i] = 1
        pages[1][2000 + i] = 2
        pages[1][i + 1] = 3  # not locked, but nobody else writes there
    for number in 0, 1:
        fcntl.lockf(files[number], LOCK_UN)
    for number in 0, 1:
        fcntl.lockf(files[number], LOCK_EX)
        found = pages[number][:4000]
        assert found == b'\1\3' * 1000 + b'\2\0' * 1000, f'host {number} has lost bytes'
        fcntl.lockf(files[number], LOCK_UN)


bytes_of_both()


def written_then_mapped():
    """A page that is in the kernel's cache by a write alone, and changed through a mapping."""
    write(f'{A}/whole', bytes(SIZE))
    sync(B)
    here, there = (os.open(f'{directory}/whole', O_RDWR) for directory in (A, B))
    with mmap.mmap(here, SIZE) as pages:
        for turn in 1, 2, 3:
            fcntl.lockf(here, LOCK_EX)
            os.pwrite(here, bytes([turn]) * 4096, 0)
            pages[7] = 100 + turn
            fcntl.lockf(here, LOCK_UN)
            fcntl.lockf(there, LOCK_EX)
            found = os.pread(there, 2, 6)
            assert found == bytes([turn, 100 + turn]), f'turn {turn}: {found}'
            fcntl.lockf(there, LOCK_UN)


written_then_mapped()


def lock_and_close(path, lock):
    file = os.open(path, O_RDWR)
    lock(file, True)
    os.pwrite(file, b'x', 0)
    os.close(file)


def closed_is_free():
    """After a close, no process finds a lock of the closed descriptor."""
    path, other = f'{A}/lock', os.open(f'{B}/lock', O_RDWR)
    here = os.open(path, O_RDWR)
    for kind in lockf, flock, ofd:
        for _ in range(15):
            join(fork(lock_and_close, path, kind))
            assert kind is flock or conflict(here)[0] == fcntl.F_UNLCK, kind.__name__
            again = os.open(path, O_RDWR)
            fcntl.flock(again, LOCK_EX | LOCK_NB)
            fcntl.lockf(again, LOCK_EX | LOCK_NB)
            os.close(again)
    for _ in range(50):
        file = os.open(path, O_RDWR)
        fcntl.lockf(file, LOCK_EX)
        os.close(file)
        fcntl.lockf(other, LOCK_EX | LOCK_NB)  # Another host finds no lock after close(2).
        fcntl.lockf(other, LOCK_UN)


closed_is_free()
