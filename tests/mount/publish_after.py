# SPDX-License-Identifier: Apache-2.0
"""The scenarios of publish_after.bats, which it runs as `publish_after.py NAME ARGUMENT...`. Only A has the option."""
import ctypes
import itertools
import mmap
import os
import signal
import sys
import time
from os import O_CREAT, O_RDWR, O_TMPFILE, O_TRUNC, O_WRONLY

from mounts import A, B, T, give_name, libc, read, synced, wait_until, write

SYNC_FILE_RANGE_WRITE = 2


def wait_for_content(name, content):
    wait_until(lambda: synced(B, name) == content)


def begin(name, flags, old=b'old content'):
    write(f'{A}/{name}', old)
    return os.open(f'{A}/{name}', flags)


def open_files():
    pool, log, emptied = begin('pool', O_RDWR), begin('log', O_WRONLY | O_TRUNC), begin('emptied', O_WRONLY)
    pid, mapped = os.open(f'{A}/pid', O_WRONLY | O_CREAT), begin('mapped', O_RDWR)
    pages = mmap.mmap(mapped, 0)
    for text, lines in (b'one', b'one'), (b'two', b'onetwo'):
        os.pwrite(pool, text, 0)
        os.ftruncate(pool, 3)
        os.write(log, text)
        os.ftruncate(emptied, 0)
        os.pwrite(pid, text, 0)
        pages[:3] = text
        # This starts the kernel's writeback, as its timer would. Unlike msync, it does not reach the mount as fsync.
        libc('sync_file_range', mapped, ctypes.c_int64(0), ctypes.c_int64(0), SYNC_FILE_RANGE_WRITE)
        for name, content in dict(pool=text, log=lines, emptied=b'', pid=text, mapped=text + b' content').items():
            wait_for_content(name, content)


def steady_writer():
    log, written, lengths = begin('log', O_WRONLY | O_TRUNC, b''), b'', set()
    numbers = itertools.count()

    def has_grown_twice():
        nonlocal written
        line = b'%d\n' % next(numbers)
        os.write(log, line)
        written += line
        seen = synced(B, 'log')
        assert written.startswith(seen)
        lengths.add(len(seen))
        return len(lengths - {0}) >= 2

    wait_until(has_grown_twice)
    os.close(log)
    assert synced(B, 'log') == written


def require_version(fd):
    os.setxattr(fd, 'user.znode.if-version', os.getxattr(fd, 'user.znode.version'))


def exceptions():
    emptied, conditional = begin('emptied', O_WRONLY | O_TRUNC), begin('conditional', O_WRONLY | O_TRUNC)
    unnamed, control = os.open(A, O_WRONLY | O_TMPFILE), begin('control', O_WRONLY | O_TRUNC)
    require_version(conditional)
    for fd in conditional, unnamed, control:
        os.write(fd, b'new')
    wait_for_content('control', b'new')  # The older changes would have gone first.
    assert read(f'{B}/emptied') == read(f'{B}/conditional') == b'old content'
    os.close(conditional)
    assert synced(B, 'conditional') == b'new'
    give_name(unnamed, f'{A}/named')
    os.write(unnamed, b'er')
    os.write(emptied, b'late')
    wait_for_content('named', b'newer')
    wait_for_content('emptied', b'late')


def reload(supervisor, server):
    state, *others = (begin(name, O_WRONLY, b'') for name in ('state', 'second', 'third'))
    for fd in state, *others:
        os.pwrite(fd, b'0', 0)
    wait_for_content('third', b'0')

    def has_reloaded():
        for fd in state, *others:
            os.pwrite(fd, b'1', 0)
        time.sleep(0.4)  # pace
        return not os.path.exists(f'/proc/{server}')

    for fd in state, *others:
        os.pwrite(fd, b'1', 0)
        time.sleep(0.9)  # duration: each file reaches its limit at another time
    os.kill(int(supervisor), signal.SIGHUP)
    wait_until(has_reloaded)
    os.pwrite(state, b'2', 0)
    wait_for_content('state', b'2')
    os.close(state)


def default():
    for name in 'lock', 'conditional', 'log':
        write(f'{B}/{name}', 'old')
    _, conditional, log = (os.open(f'{B}/{name}', O_WRONLY | O_TRUNC) for name in ('lock', 'conditional', 'log'))
    require_version(conditional)
    began = time.monotonic()
    for fd in conditional, log:
        os.write(fd, b'new')

    def warned():
        return [line for line in read(f'{T}/b.log').decode().splitlines() if 'event=replacement_open' in line]

    wait_until(lambda: read(f'{A}/log') == b'new', seconds=45)
    assert time.monotonic() - began > 29
    wait_until(warned, seconds=60)
    assert len(warned()) == 1 and '/conditional ' in warned()[0], warned()
    assert synced(A, 'lock') == synced(A, 'conditional') == b'old'


if __name__ == '__main__':
    globals()[sys.argv[1]](*sys.argv[2:])
