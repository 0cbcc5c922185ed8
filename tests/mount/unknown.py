# SPDX-License-Identifier: Apache-2.0
"""unknown.py CASE: the cases of unknown.bats."""
import contextlib
import errno
import os
import re
import resource
import subprocess
import sys
import threading
import time

from jobs import MKDIR, Job, guarded_groups, serving_process
from stale_writes import main
from stalls import serving_threads, stalled, threads_of
from versions import MOVES, close_copy, let_child_write, rewrite, version_of, write_line
from world import PATIENCE, error_of, read, sync, wait_until, write

PATIENT = f'timeo={PATIENCE},session_timeout=600'


def enter(world, options=PATIENT):
    """Returns a second host, and the path of a file there."""
    host = world.host('other', 1, options, is_remote=True)
    write(f'{host.root}/f', b'old')
    return host, f'{host.root}/f'


def newest(world):
    sync(world.near.root)
    return read(f'{world.near.root}/f')


def set_condition(path):
    sync(os.path.dirname(path))
    os.setxattr(path, 'user.znode.if-version', b'%d' % version_of(path))


def reload(host):
    before = read(f'{host.root}.log').count(b'event=mounted ')
    host.reload()
    wait_until(lambda: read(f'{host.root}.log').count(b'event=mounted ') > before, 'the mount has reloaded')


def crash(host):
    with host.crashed():
        pass
    wait_until(lambda: error_of(host.status, 'requests') == 0, 'the tree is mounted')


def restarts(world):
    host, path = enter(world)
    for restart in reload, crash:
        set_condition(path)
        restart(host)
        write(f'{world.near.root}/f', b'rival')
        assert error_of(write, path, b'stale') == errno.ESTALE, restart
        assert newest(world) == b'rival'
        set_condition(path)
        write(path, b'used')
        sync(host.root)
        restart(host)
        write(path, b'without a condition')


def refused_before_restart(world):
    host, path = enter(world)
    for restart in reload, crash:
        set_condition(path)
        write(f'{world.near.root}/new', b'rival')
        os.rename(f'{world.near.root}/new', f'{world.near.root}/f')
        sync(host.root)
        fd = os.open(path, os.O_WRONLY | os.O_TRUNC)
        restart(host)
        errors = [error_of(os.write, fd, b'stale'), error_of(os.ftruncate, fd, 0), error_of(os.close, fd)]
        assert errors[0] and errors[2] and newest(world) == b'rival', (restart, errors)


def resent(world):
    host, path = enter(world)
    errors = []

    def truncate():
        set_condition(path)
        write(f'{world.near.root}/f', b'rival')
        sync(host.root)
        host.link.delay(1)
        errors.append(error_of(os.truncate, path, 1))

    thread = threading.Thread(target=truncate)
    thread.start()
    wait_until(lambda: errors or host.status('unpublished') != '0', 'the change is in flight')
    with host.crashed():
        host.link.delay(0)
    thread.join()
    assert errors[0] and newest(world) == b'rival', errors


def stalled_helper(world):
    host, path = enter(world)

    def close_copy_in_stall(fd):
        with stalled(serving_threads(host)[1:]):
            close_copy(fd)
        assert newest(world) == b'old'

    rewrite(path, [write_line, close_copy_in_stall])
    assert newest(world) == b'line\nline\n'


@contextlib.contextmanager
def without_proc(host):
    """The serving process can open no file."""
    server = serving_process(host)
    limits = resource.prlimit(server, resource.RLIMIT_NOFILE)
    resource.prlimit(server, resource.RLIMIT_NOFILE, (3, limits[1]))
    try:
        yield
    finally:
        resource.prlimit(server, resource.RLIMIT_NOFILE, limits)


def silent_proc(world):
    host, path = enter(world, 'timeo=5,session_timeout=600')
    fd = os.open(path, os.O_WRONLY | os.O_TRUNC)
    os.write(fd, b'new')
    found = []
    closer = threading.Thread(target=lambda: found.append((error_of(os.close, fd), newest(world))))
    with without_proc(host):
        assert error_of(close_copy, fd) == errno.ETIMEDOUT
        closer.start()
        os.mkdir(f'{host.root}/served-meanwhile')
        assert newest(world) == b'old' and not found
    closer.join()
    assert found == [(0, b'new')], found

    set_condition(path)
    write(f'{world.near.root}/f', b'rival')
    with without_proc(host):
        assert subprocess.run([sys.executable, '-Sc', f'import os; os.truncate("{path}", 1)'], capture_output=True).returncode == 1
    assert error_of(write, path, b'stale') == errno.ESTALE and newest(world) == b'rival'


def many_descriptors(world):
    _, path = enter(world)
    has_count = os.stat('/proc/self/fd').st_size > 0  # Linux 6.2
    for move in {*MOVES, let_child_write} - (set() if has_count else {close_copy}):
        for moves in [move], [write_line, move]:
            before = version_of(path)
            rewrite(path, moves, other_files=600)
            assert version_of(path) == before + 1, moves


def quiet_supervisor(world):
    host, _ = enter(world, PATIENT)
    jobs = [Job(host, f'locks/{number}', MKDIR + 'exec sleep 1000') for number in range(20)]
    wait_until(lambda: guarded_groups(host) == len(jobs), 'all jobs have their locks')

    def helper_sleeps():
        texts = [read(f'/proc/{tid}/status') for tid in threads_of(host.holder.pid)[1:]]
        return sum(int(re.search(rb'\nvoluntary_ctxt_switches:\s*(\d+)', text)[1]) for text in texts)

    before, begin = helper_sleeps(), time.monotonic()
    time.sleep(2)  # duration: four searches
    sleeps = helper_sleeps() - before
    assert sleeps < len(jobs) * (time.monotonic() - begin), sleeps


def memory_limit(world):
    """Files in this mount namespace stand for the cgroup."""
    subprocess.run(['mount', '-t', 'tmpfs', 'cgroup', '/sys/fs/cgroup'], check=True)
    os.mkdir('/sys/fs/cgroup/memory')
    for name in 'memory.max', 'memory/memory.limit_in_bytes':
        write(f'/sys/fs/cgroup/{name}', b'%d\n' % (16 << 20))
    _, path = enter(world)
    fd = os.open(path, os.O_WRONLY)
    errors = ((part, error_of(os.pwrite, fd, b'x' * (1 << 20), part << 20)) for part in range(1, 13))
    part, error = next(each for each in errors if each[1])
    error_of(os.close, fd)
    assert part > 4 and error == errno.ENOMEM, (part, error)


main(globals()[sys.argv[1]])
