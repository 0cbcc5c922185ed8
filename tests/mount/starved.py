# SPDX-License-Identifier: Apache-2.0
"""starved.py changes|gap|slow_rename: a thread borrows a name of $B, and then gets no CPU time. Readers of its directory must go on."""
import contextlib
import os
import platform
import struct
import time
from collections.abc import Callable, Iterator

import valve
from mounts import A, ARGS, B, exchange, figure, fork, join, kill, libc, signal_replicas, sync, wait_for_call, wait_until, write

SCHED_SETATTR = {'x86_64': 314, 'aarch64': 274}[platform.machine()]
SCHED_DEADLINE = 6


def run_rarely(seconds: float, deadline: float) -> None:
    """Gives the thread this much CPU time in every four seconds, and none between the deadline and their end."""
    times = [int(each * 10**9) for each in (seconds, deadline, 4)]
    libc('syscall', SCHED_SETATTR, 0, struct.pack('IIQiIQQQ', 48, SCHED_DEADLINE, 0, 0, 0, *times), 0)


def borrow_and_starve(top: str) -> None:
    """With SCHED_DEADLINE, a thread that yields is runnable but does not run until its next period, as under a CPU quota.

    It does little after its loan, because on a slow machine the mount would see that it has run."""
    os.chdir(f'{B}/{top}')
    libc('getpid')  # The first call loads ctypes.
    for _ in range(2):
        os.stat('name')
    run_rarely(0.01, 4)
    while True:
        os.sched_yield()


@contextlib.contextmanager
def starved_borrower(top: str, is_dir: bool) -> Iterator[None]:
    for name in 'name', 'other', 'sub':
        os.makedirs(f'{A}/{top}/{name}/below')
    write(f'{A}/{top}/stays', 'x')
    if not is_dir:
        os.removedirs(f'{A}/{top}/name/below')
        write(f'{A}/{top}/name', 'x')
    sync(B)
    os.stat(f'{B}/{top}/sub')
    wait_until(lambda: figure(B, 'replay_waiting') == 0)
    pid = fork(borrow_and_starve, top)
    try:
        wait_until(lambda: os.sched_getscheduler(pid) == SCHED_DEADLINE)
        yield
    finally:
        os.sched_setscheduler(pid, os.SCHED_OTHER, os.sched_param(0))
        kill(pid)


def state(mount: str, top: str) -> list:
    paths = [f'{mount}/{top}/{name}' for name in ('stays', 'name', 'other', 'new', 'sub/new')]
    return [os.path.exists(path) and os.stat(path)[:2] for path in paths]


def expect_no_pause(top: str) -> None:
    def compare() -> None:
        sync(B)
        os.stat(f'{B}/{top}/stays')
        wait_until(lambda: figure(B, 'replay_waiting') == 0)
        assert state(B, top) == state(A, top), top

    pid = fork(compare)
    results = []
    wait_until(lambda: results.append(os.waitpid(pid, os.WNOHANG)) or results[-1][0] == pid)
    assert results[-1][1] == 0, top


def check_steps(top: str, is_dir: bool, steps: list[Callable[[], object]]) -> None:
    with starved_borrower(top, is_dir):
        os.chdir(f'{A}/{top}')
        for step in steps:
            step()
            expect_no_pause(top)


def changes() -> None:
    for is_dir in True, False:
        check_steps(f'mode{is_dir}', is_dir, [lambda: os.chmod('name', 0o700), lambda: os.chmod('name', 0o500)])
        check_steps(f'moves{is_dir}', is_dir, [lambda: os.rename('name', 'new'), lambda: os.rename('new', 'sub/new'),
                                               lambda: (os.rename('sub/new', 'name'), os.rename('name', 'new'))])
        check_steps(f'exchanges{is_dir}', is_dir, [lambda: exchange('name', 'other'), lambda: exchange('name', 'other')])
    check_steps('removal', False, [lambda: (os.rename('name', 'new'), os.unlink('new'))])
    check_steps('links', False, [lambda: (os.link('name', 'new'), os.unlink('new')), lambda: (os.link('name', 'new'), os.unlink('name'))])


def gap() -> None:
    count = valve.counters()

    def missed(function: Callable[..., object], *arguments: str) -> Callable[[], None]:
        def step() -> None:
            count[2] += 1  # The connection breaks at the event of this change.
            function(*arguments)
        return step

    check_steps('inside', True, [missed(write, 'name/file', 'x')])
    check_steps('beside', False, [missed(write, 'new', 'x')])
    check_steps('removal', False, [missed(os.unlink, 'name')])


def slow_rename() -> None:
    """The kernel moves the dentry only when the renaming thread runs, which is after the other host's removal."""
    def rename() -> None:
        os.chdir(f'{B}/top')
        run_rarely(0.2, 0.2)
        os.rename('name', 'new')

    def step() -> None:
        os.listdir(f'{B}/top')  # So only the rename itself needs the replica.
        pids = []
        signal_replicas('STOP')
        wait_for_call(B, lambda: pids.append(fork(rename)))
        time.sleep(0.3)  # duration: longer than the deadline
        signal_replicas('CONT')
        wait_until(lambda: os.path.exists('new'))
        os.unlink('new')
        join(*pids)

    check_steps('top', False, [step])


{'changes': changes, 'gap': gap, 'slow_rename': slow_rename}[ARGS[0]]()
