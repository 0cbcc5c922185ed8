# SPDX-License-Identifier: Apache-2.0
"""
mapped.py SECONDS: each request of the table in fs/mount/kernel/order.h, while the kernel of this
host has to invalidate the very file that the request is about, and the file is mapped and written.

One process keeps the pages of A/f dirty, one changes the same file through the other mount all the
time, and for each row a process makes its calls again and again. Every row must finish. If one hangs,
the connections are aborted, so that no process stays in state D, and the row is reported.
"""
import select

from mounts import *

SECONDS = float(ARGS[0])
FILE = f'{A}/f'
PAGES = 3
ROWS = {}


def row(function):
    ROWS[function.__name__] = function
    return function


def opened(flags=O_RDWR):
    return os.open(FILE, flags)


@row
def setattr_size_by_path():
    os.truncate(FILE, 1)
    os.truncate(FILE, PAGES * 4096)


@row
def setattr_size_by_descriptor():
    fd = opened()
    os.ftruncate(fd, 5000)
    os.ftruncate(fd, PAGES * 4096)
    os.close(fd)


@row
def setattr_without_size():
    os.chmod(FILE, 0o600)
    os.chmod(FILE, 0o644)
    os.utime(FILE)
    os.chown(FILE, 0, 0)


@row
def open_and_flush():
    for flags in O_RDONLY, O_RDWR, O_WRONLY | O_APPEND:
        os.close(opened(flags))


@row
def open_truncates():
    fd = opened(O_RDWR | O_TRUNC)
    os.write(fd, bytes(PAGES * 4096))
    os.close(fd)


@row
def read_and_write():
    fd = opened()
    os.pread(fd, 9000, 0)
    os.pwrite(fd, b'w' * 5000, 4000)
    os.close(fd)


@row
def read_into_its_own_pages():
    fd = opened()
    with mmap.mmap(fd, PAGES * 4096) as pages:
        may_fail((EFAULT,), os.preadv, fd, [memoryview(pages)[4096:8192]], 0)
        may_fail((EFAULT,), os.pwritev, fd, [memoryview(pages)[0:4096]], 4096)
    os.close(fd)


@row
def fsync_of_file():
    fd = opened()
    os.pwrite(fd, b's', 1)
    os.fsync(fd)
    os.close(fd)


@row
def fsync_of_directory():
    sync(A)


@row
def msync():
    fd = opened()
    with mmap.mmap(fd, 4096) as pages:
        pages[0] = 1
        pages.flush()
    os.close(fd)


@row
def fallocate():
    fd = opened()
    may_fail((EOPNOTSUPP,), os.posix_fallocate, fd, 0, PAGES * 4096)
    os.close(fd)


@row
def copy_file_range():
    fd = opened()
    os.copy_file_range(fd, fd, 100, 0, 4096)
    os.close(fd)


@row
def seek_to_the_end():
    fd = opened()
    os.lseek(fd, 0, os.SEEK_END)
    os.stat(FILE)
    os.statvfs(FILE)
    os.close(fd)


@row
def locks():
    fd = opened()
    fcntl.lockf(fd, LOCK_EX)
    fcntl.lockf(fd, LOCK_UN)
    fcntl.flock(fd, LOCK_EX)
    fcntl.flock(fd, LOCK_UN)
    os.close(fd)


@row
def xattrs():
    os.setxattr(FILE, 'user.x', b'1')
    os.getxattr(FILE, 'user.x')
    os.listxattr(FILE)
    may_fail((ENODATA,), os.removexattr, FILE, 'user.x')


@row
def names():
    name = f'{A}/names'
    os.mkdir(name)
    os.symlink('f', f'{name}/link')
    os.readlink(f'{name}/link')
    os.link(FILE, f'{name}/hard')
    os.listdir(name)
    os.unlink(f'{name}/hard')
    os.close(os.open(f'{name}/new', O_CREAT | O_RDWR))
    os.rename(f'{name}/new', f'{name}/newer')
    os.unlink(f'{name}/newer')
    os.unlink(f'{name}/link')
    os.rmdir(name)


@row
def rename_of_the_file():
    os.rename(FILE, f'{A}/g')
    os.rename(f'{A}/g', FILE)


def keep_dirty():
    """A page after the end of a file that was truncated is SIGBUS, as on a local disk."""
    while True:
        fd = opened()
        pages = mmap.mmap(fd, PAGES * 4096)
        os.close(fd)
        for i in range(200):
            pages[i % PAGES * 4096 + i] = i
        pages.close()


def change_once():
    fd = os.open(f'{B}/f', O_RDWR)
    os.pwrite(fd, os.urandom(8), 4090)
    os.close(fd)


def change_elsewhere():
    while True:
        may_fail((ENOENT,), change_once)


def forever(work):
    """Does this work in a child, and again whenever the child ends. All of them are one process group."""
    os.setpgid(0, 0)
    while True:
        os.waitpid(fork(may_fail, (ENOENT,), work), 0)


def repeat(calls):
    end = time.monotonic() + SECONDS
    calls()
    while time.monotonic() < end:
        calls()


connections = [os.minor(os.stat(mount).st_dev) for mount in (A, B)]  # before anything can hang
write(FILE, bytes(PAGES * 4096))
sync(B)
helpers = [fork(forever, keep_dirty), fork(forever, change_elsewhere)]
try:
    for name, calls in ROWS.items():
        print(name, flush=True)
        pid = fork(repeat, calls)
        if not select.select([os.pidfd_open(pid)], [], [], SECONDS + 30)[0]:
            for connection in connections:
                write(f'/sys/fs/fuse/connections/{connection}/abort', '1')
            sys.exit(f'{name} hangs')
        join(pid)
finally:
    for pid in helpers:
        os.killpg(pid, 9)
        os.waitpid(pid, 0)
