# SPDX-License-Identifier: Apache-2.0
"""
mapped.py SECONDS DIR OTHER_DIR: each request of the table in fs/mount/kernel/order.h, while the kernel of this
host has to invalidate the very file that the request is about, and the file is mapped and written.

One process keeps the pages of DIR/f dirty, one changes the same file through the other mount all the
time, and for each row a process makes its calls again and again. Every row must finish. If one hangs,
the connections are aborted, so that no process stays in state D, and the row is reported.
"""
import errno
import fcntl
import mmap
import os
import select
import signal
import sys
import time

SECONDS = float(sys.argv[1])
DIR, OTHER = sys.argv[2:4]
FILE = f'{DIR}/f'
PAGES = 3
PATIENCE = 30.0
ROWS = {}


def row(function):
    ROWS[function.__name__] = function
    return function


def opened(flags=os.O_RDWR):
    return os.open(FILE, flags)


def may_fail(*expected):
    """Other errors than these end the row."""
    class Guard:
        def __enter__(self):
            pass

        def __exit__(self, kind, error, _trace):
            return isinstance(error, OSError) and error.errno in expected
    return Guard()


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
    for flags in os.O_RDONLY, os.O_RDWR, os.O_WRONLY | os.O_APPEND:
        os.close(opened(flags))


@row
def open_truncates():
    fd = opened(os.O_RDWR | os.O_TRUNC)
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
        with may_fail(errno.EFAULT):
            os.preadv(fd, [memoryview(pages)[4096:8192]], 0)
        with may_fail(errno.EFAULT):
            os.pwritev(fd, [memoryview(pages)[0:4096]], 4096)
    os.close(fd)


@row
def fsync():
    fd = opened()
    os.pwrite(fd, b's', 1)
    os.fsync(fd)
    os.close(fd)


@row
def fsync_of_directory():
    fd = os.open(DIR, os.O_RDONLY)
    os.fsync(fd)
    os.close(fd)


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
    with may_fail(errno.EOPNOTSUPP):
        os.posix_fallocate(fd, 0, PAGES * 4096)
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
    fcntl.lockf(fd, fcntl.LOCK_EX)
    fcntl.lockf(fd, fcntl.LOCK_UN)
    fcntl.flock(fd, fcntl.LOCK_EX)
    fcntl.flock(fd, fcntl.LOCK_UN)
    os.close(fd)


@row
def xattrs():
    os.setxattr(FILE, 'user.x', b'1')
    os.getxattr(FILE, 'user.x')
    os.listxattr(FILE)
    with may_fail(errno.ENODATA):
        os.removexattr(FILE, 'user.x')


@row
def names():
    name = f'{DIR}/names'
    os.mkdir(name)
    os.symlink('f', f'{name}/link')
    os.readlink(f'{name}/link')
    os.link(FILE, f'{name}/hard')
    os.listdir(name)
    os.unlink(f'{name}/hard')
    os.close(os.open(f'{name}/new', os.O_CREAT | os.O_RDWR))
    os.rename(f'{name}/new', f'{name}/newer')
    os.unlink(f'{name}/newer')
    os.unlink(f'{name}/link')
    os.rmdir(name)


@row
def rename_of_the_file():
    os.rename(FILE, f'{DIR}/g')
    os.rename(f'{DIR}/g', FILE)


def keep_dirty():
    """A page after the end of a file that was truncated is SIGBUS, as on a local disk."""
    while True:
        fd = opened()
        pages = mmap.mmap(fd, PAGES * 4096)
        os.close(fd)
        for i in range(200):
            pages[i % PAGES * 4096 + i] = i
        pages.close()


def change_elsewhere():
    while True:
        with may_fail(errno.ENOENT, errno.ESTALE):
            fd = os.open(f'{OTHER}/f', os.O_RDWR)
            os.pwrite(fd, os.urandom(8), 4090)
            os.close(fd)


def forever(function):
    """Starts a process, in its own group, that does this work and is restarted when a signal ends it."""
    pid = os.fork()
    if pid == 0:
        try:
            os.setpgid(0, 0)
            while True:
                child = os.fork()
                if child == 0:
                    try:
                        function()
                    except OSError as error:
                        if error.errno not in (errno.ENOENT, errno.ESTALE):
                            print(function.__name__, error, file=sys.stderr, flush=True)
                    finally:
                        os._exit(0)
                os.waitpid(child, 0)
        finally:
            os._exit(0)
    return pid


def abort_connections():
    for path in DIRS_DEVICES:
        with open(f'/sys/fs/fuse/connections/{path}/abort', 'w', encoding='ascii') as file:
            file.write('1')


def run(name):
    """Makes the calls of a row for a while. Returns their count, or None if they hang."""
    ours, theirs = os.pipe()
    pid = os.fork()
    if pid == 0:
        code = 1
        try:
            end, count = time.monotonic() + SECONDS, 0
            while time.monotonic() < end:
                ROWS[name]()
                count += 1
            os.write(theirs, b'%d' % count)
            code = 0
        except OSError as error:
            os.write(theirs, f'{error!r}'.encode())
        finally:
            os._exit(code)
    os.close(theirs)
    ready, _, _ = select.select([ours], [], [], SECONDS + PATIENCE)
    told = os.read(ours, 1000).decode() if ready else None
    os.close(ours)
    if told is None:
        abort_connections()
    os.waitpid(pid, 0)
    return told


def main():
    with open(FILE, 'wb') as file:
        file.write(bytes(PAGES * 4096))
    os.fsync(os.open(OTHER, os.O_RDONLY))
    helpers = [forever(keep_dirty), forever(change_elsewhere)]
    failed = False
    for name in ROWS:
        told = run(name)
        print(name, told or 'hangs', flush=True)
        if not (told or '').isdigit() or told == '0':
            failed = True
        if told is None:
            break
    for pid in helpers:
        os.killpg(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
    sys.exit(failed)


# Asked before anything can hang.
DIRS_DEVICES = [os.minor(os.stat(path).st_dev) for path in (DIR, OTHER)]
main()
