# SPDX-License-Identifier: Apache-2.0
"""The helpers of paths.bats, and the scenarios that it runs as `paths.py NAME`. B is behind valve.py."""
import contextlib
import ctypes
import errno
import mmap
import os
import shutil
import signal
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from mounts import A, B, T, error_of, exchange, figure, fork, join, libc, read, sync, wait_until, write

AT_FDCWD, RENAME_NOREPLACE = -100, 1
passed = memoryview(mmap.mmap(os.open(f'{T}/valve.bytes', os.O_RDWR), 24)).cast('q')
pool = ThreadPoolExecutor(1)


@contextlib.contextmanager
def deaf():
    """B hears nothing from its replica meanwhile."""
    sync(B)
    passed[1] = passed[0]
    try:
        yield
    finally:
        passed[1] = 0


def as_user(*call):
    libc('setfsgid', 7)
    libc('setfsuid', 7)  # of this thread only
    call[0](*call[1:])


def in_same_thread(*call):
    return pool.submit(*call).result()


def start(*call):
    """Starts a call on B, and returns when it waits for the replica or has ended. The result waits for its errno."""
    errors, calls = [], figure(B, 'calls')
    thread = threading.Thread(target=lambda: errors.append(error_of(*call)))
    thread.start()
    wait_until(lambda: errors or figure(B, 'calls') > calls)
    return lambda: thread.join() or errors[0]


def start_blocked(*call):
    """Like start, for a call that waits for a lock of the kernel."""
    errors = []
    thread = threading.Thread(target=lambda: errors.append(error_of(*call)))
    thread.start()
    wait_until(lambda: b') D' in read(f'/proc/self/task/{thread.native_id}/stat'))
    return lambda: thread.join() or errors[0]


def make_dirs(*names):
    """Each directory gets the file `f`."""
    for name in names:
        os.makedirs(f'{A}/{name}')
        write(f'{A}/{name}/f', name)
    sync(B)


def has_f(*names):
    sync(A)
    return [os.path.exists(f'{A}/{name}/f') for name in names]


def rename_in_loop():
    make_dirs('queue', 'second', 'third')
    write(f'{A}/second/mine')
    claim = libc, 'renameat2', AT_FDCWD, f'{B}/queue/f'.encode(), AT_FDCWD, f'{B}/queue/mine'.encode(), RENAME_NOREPLACE
    for other, wanted in ('second', errno.EEXIST), ('third', 0):
        assert os.path.exists(f'{B}/queue/f') and not os.path.exists(f'{B}/queue/mine')
        with deaf():
            sync(A)
            exchange(f'{A}/queue', f'{A}/{other}')
            result = start(in_same_thread, *claim)
        assert result() == wanted
        os.unlink(f'{B}/queue/mine')
    assert has_f('queue', 'third') == [False, True]


def change_after_second_try():
    make_dirs('old', 'new/work/live', 'next')
    assert not os.path.exists(f'{B}/old/work')
    with deaf():
        exchange(f'{A}/old', f'{A}/new')
        result = start(in_same_thread, os.mkdir, f'{B}/old/work')
    assert result() == errno.EEXIST
    os.chdir(f'{B}/old/work')
    os.stat('live/f')
    with deaf():
        exchange(f'{A}/old/work/live', f'{A}/next')
        result = start(in_same_thread, os.unlink, 'live/f')
    assert not result() and has_f('old/work/live', 'next') == [False, True]


def rename_below_moving_dir():
    make_dirs('top/new/job', 'top/taken', 'top/done')
    os.stat(f'{B}/top/new/job')
    os.rename(f'{A}/top/new/job', f'{A}/top/taken/job')
    sync(B)
    assert not os.path.exists(f'{B}/top/taken/other') and not os.path.exists(f'{B}/top/done/job')
    taken, done = (in_same_thread(os.open, f'{B}/top/{name}', os.O_RDONLY) for name in ('taken', 'done'))
    with deaf():
        os.rename(f'{A}/top', f'{A}/moved')
        result = start(in_same_thread, lambda: os.rename('job', 'job', src_dir_fd=taken, dst_dir_fd=done))
    assert not result() and has_f('moved/done/job') == [True]


def mkdir_in_removed_dir():
    os.mkdir(f'{A}/spool')
    sync(B)
    os.stat(f'{B}/spool')
    with deaf():
        os.rmdir(f'{A}/spool')
        result = start(os.mkdir, f'{B}/spool/job')
    assert result() == errno.ENOENT


def read_in_removed_release():
    def switch_link(top):
        os.symlink('new', f'{top}/link')
        os.rename(f'{top}/link', f'{top}/current')
        return 'old'

    def exchange_dirs(top):
        exchange(f'{top}/old', f'{top}/new')
        return 'new'

    def expect_new(path):
        assert read(path) == top.encode() + b'/new'
        seen.append(path)

    for switch, name in (switch_link, 'current'), (exchange_dirs, 'old'):
        top, seen = switch.__name__, []
        make_dirs(f'{top}/old', f'{top}/new')
        os.symlink('old', f'{A}/{top}/current')
        sync(B)
        path = f'{B}/{top}/{name}'
        os.stat(path)
        with deaf():
            shutil.rmtree(f'{A}/{top}/{switch(f"{A}/{top}")}')
            results = [start(expect_new, f'{path}/f'), start_blocked(os.mkdir, f'{path}/made')]
        assert results[0]() == 0 and seen and results[1]() != errno.ESTALE, top


def mkdir_of_removed_name():
    os.makedirs(f'{A}/locks/job')
    sync(B)
    os.stat(f'{B}/locks')
    with deaf():
        shutil.rmtree(f'{A}/locks')
        result = start(os.mkdir, f'{B}/locks/job')
    assert result() == errno.ENOENT


def attributes_cost_one_call():
    make_dirs('d')
    os.stat(f'{B}/d/f')
    before = figure(B, 'calls')
    for number in range(10):
        os.chmod(f'{B}/d/f', 0o600 + number)
        os.chown(f'{B}/d/f', number, number)
        os.utime(f'{B}/d/f', (number, number))
    assert figure(B, 'calls') - before < 35  # The mount makes a few calls of its own.


def unlink_behind(mkdirs, wait):
    """An unlink resolves `live`, which is replaced already, and then waits for its lock behind other calls."""
    make_dirs('live', 'next')
    os.stat(f'{B}/live')
    with deaf():
        for _ in range(3):
            os.stat(f'{B}/live')
        results = [start(os.mkdir, f'{B}/live/first')]
        results += [start_blocked(os.mkdir, f'{B}/live/{number}') for number in range(1, mkdirs)]
        exchange(f'{A}/live', f'{A}/next')
        results.append(start_blocked(os.unlink, f'{B}/live/f'))
        wait()
    assert not any(result() for result in results)
    assert has_f('live', 'next') == [False, True]


def pass_messages_slowly():
    for _ in range(26):
        time.sleep(0.5)  # duration: in all, longer than a loan and the 10 s for which an idle mount remembers it
        passed[1] = passed[0] + 1


def wait_in_outage():
    unlink_behind(1, lambda: time.sleep(12))  # duration: an idle mount forgets a walk after 10 s


def wait_in_queue():
    unlink_behind(30, pass_messages_slowly)


def reload_past_valve():
    """Replaces the mount process of B while its link is deaf. The new process connects to the replica directly."""
    supervisor, server = map(int, sys.argv[2:])
    os.symlink(f'{T}/valve.to', f'{T}/direct')
    os.rename(f'{T}/direct', f'{T}/valve.sock')
    os.kill(supervisor, signal.SIGHUP)
    wait_until(lambda: not os.path.exists(f'/proc/{server}'))


def calls_span_reload():
    """The lookup of each `f` waits for the replica, and a mkdir waits for its lock. The old process has passed the rest."""
    os.umask(0)
    make_dirs('live', 'next', 'v1', 'v2', 'closed/sub', 'steady')
    os.symlink('v1', f'{A}/current')
    os.symlink('v2', f'{A}/link')
    for name in ('live', 'current', 'closed/sub', 'steady') * 3:
        sync(B)
        os.stat(f'{B}/{name}')
    with deaf():
        exchange(f'{A}/live', f'{A}/next')
        os.rename(f'{A}/link', f'{A}/current')
        os.chmod(f'{A}/closed', 0o700)
        results = [start(os.unlink, f'{B}/{name}/f') for name in ('live', 'current', 'steady')]
        results.append(start_blocked(os.mkdir, f'{B}/live/new'))
        shut_out = start(as_user, os.unlink, f'{B}/closed/sub/f')
        reload_past_valve()
    assert [result() for result in results] == [0] * 4 and shut_out() == errno.EACCES
    assert has_f('live', 'next', 'v1', 'v2', 'steady') == [False, True, True, False, False]
    assert os.path.isdir(f'{A}/live/new')


def bind_after_reload():
    """The kernel does not repeat bind(2), so a needless refusal would reach the program."""
    make_dirs('run')
    os.chdir(f'{B}/run')
    with deaf():
        write(f'{A}/beside')
        reload_past_valve()
    socket.socket(socket.AF_UNIX).bind('sock')


def bind_in_changed_dir():
    def bind_some(prefix):
        for number in range(3):
            socket.socket(socket.AF_UNIX).bind(f'{prefix}{number}')

    for name, change in ('moves', lambda path: os.rename(path, f'{A}/moved')), ('opens', lambda path: os.chmod(path, 0o707)):
        os.mkdir(f'{A}/{name}')
        os.chmod(f'{A}/{name}', 0o777)
        sync(B)
        for _ in range(3):
            os.chdir(f'{B}/{name}')
        change(f'{A}/{name}')
        sync(B)
        join(fork(as_user, bind_some, 'child'))
        bind_some('parent')
        assert len(os.listdir('.')) == 6


def require_version(path):
    os.setxattr(path, 'user.znode.if-version', os.getxattr(path, 'user.znode.version'))


def condition_outlasts_other_write():
    def set_and_write():
        require_version(f'{B}/f')
        os.write(is_set[1], b'.')
        os.read(is_written[0], 1)
        assert error_of(write, f'{B}/f', 'mine') == errno.ESTALE, 'the change was made without its condition'

    is_set, is_written = os.pipe(), os.pipe()
    write(f'{B}/f', 'old')
    child = fork(set_and_write)
    os.read(is_set[0], 1)
    write(f'{B}/f', 'theirs')
    os.write(is_written[1], b'.')
    join(child)


def crash_while_waiting():
    """A listing holds the lock of `live` without a request to B: its buffer is a page that the stopped A must supply."""
    def list_into_page():
        libc('getdents64', directory, ctypes.byref(ctypes.c_char.from_buffer(page)), mmap.PAGESIZE)

    server_of_a, server_of_b = sys.argv[2:]
    make_dirs('live', 'next')
    write(f'{A}/page', bytes(mmap.PAGESIZE))
    file = os.open(f'{A}/page', os.O_RDONLY)
    page = mmap.mmap(file, mmap.PAGESIZE, mmap.MAP_PRIVATE)
    directory = os.open(f'{B}/live', os.O_RDONLY)
    for _ in range(2):
        os.listdir(f'{B}/live')
    try:
        with deaf():
            exchange(f'{A}/live', f'{A}/next')
            os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
            os.kill(int(server_of_a), signal.SIGSTOP)
            listing = fork(list_into_page)
            wait_until(lambda: b') D' in read(f'/proc/{listing}/stat'))
            result = start_blocked(os.unlink, f'{B}/live/f')
        os.kill(int(server_of_b), signal.SIGKILL)
        wait_until(lambda: not os.path.exists(f'/proc/{server_of_b}'))
    finally:
        os.kill(int(server_of_a), signal.SIGCONT)
    join(listing)
    assert result() == 0
    sync(B)
    assert has_f('live', 'next') == [False, True], 'the unlink reached the replaced directory'


if __name__ == '__main__':
    globals()[sys.argv[1]]()
