# SPDX-License-Identifier: Apache-2.0
"""tail.py CASE: the cases of tail.bats. They use the hosts of tests/promises."""
import contextlib
import os
import select
import subprocess
import sys

from missing import descendants, workers
from stale_writes import PATIENT, main
from world import LIBC, PATIENCE, T, read, sync, wait_until

PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT, WALL = 17, 0x4206, 0x4207, 0x40000000
IN_MODIFY = 0x2


@contextlib.contextmanager
def without_invalidations(host):
    """Only the event loop of the mount runs meanwhile."""
    pid = next(descendants(host.holder.pid))
    helpers = [int(tid) for tid in os.listdir(f'/proc/{pid}/task') if int(tid) != pid]
    for tid in helpers:
        wait_until(lambda: b') S' in read(f'/proc/{tid}/stat'), 'the thread rests')
        assert LIBC.ptrace(PTRACE_SEIZE, tid, None, None) == LIBC.ptrace(PTRACE_INTERRUPT, tid, None, None) == 0
        os.waitpid(tid, WALL)
    yield
    for tid in helpers:
        assert LIBC.ptrace(PTRACE_DETACH, tid, None, None) == 0


@contextlib.contextmanager
def held_setattr(host):
    """Stops the workers just before they set a file's times. Yields a function that tells if one has got there."""
    trace = f'{T}/trace'
    pids = workers(host)
    tracer = subprocess.Popen(['strace', '-qq', '-o', trace, '-e', 'trace=utimensat', '-e', f'inject=utimensat:delay_enter={PATIENCE}s',
                               *(f'--attach={pid}' for pid in pids)])
    wait_until(lambda: all(b'TracerPid:\t0' not in read(f'/proc/{pid}/status') for pid in pids), 'strace has attached')
    yield lambda: b'utimensat(' in read(trace)
    tracer.kill()
    tracer.wait()


def cached_length(fd):
    return int(subprocess.check_output(['stat', '--cached=always', '--format=%s', '-'], stdin=fd))


def overtaking_length(world):
    writer, reader = world.host('writer', 1, f'{PATIENT},publish_after=1'), world.host('reader', 1, PATIENT)
    log = os.open(f'{writer.root}/log', os.O_WRONLY | os.O_CREAT)
    events = LIBC.inotify_init1(os.O_CLOEXEC)

    def add(text):
        os.write(log, text)
        os.fsync(log)
        zxid = int(writer.status('zxid'))
        wait_until(lambda: int(reader.status('zxid')) >= zxid, 'the reader has the change')

    sync(reader.root)
    assert LIBC.inotify_add_watch(events, reader.root.encode(), IN_MODIFY) >= 0
    os.write(log, b'one')
    assert select.select([events], [], [], PATIENCE)[0], 'no timed publish'
    os.read(events, 4096)
    follower = os.open(f'{reader.root}/log', os.O_RDONLY)
    with contextlib.ExitStack() as frozen:
        with held_setattr(reader) as is_held:
            add(b'two')
            wait_until(is_held, 'a worker is about to raise MODIFY')
            sync(reader.root)
            assert os.read(follower, 100) == b'onetwo'
            frozen.enter_context(without_invalidations(reader))
            add(b'six')
        select.select([events], [], [], 0.5)  # A worker that does not wait is done by then.
        assert cached_length(follower) == len(b'onetwo')
    assert select.select([events], [], [], PATIENCE)[0], 'no MODIFY'
    sync(reader.root)
    assert os.read(follower, 100) == b'six'


main(globals()[sys.argv[1]])
