# SPDX-License-Identifier: Apache-2.0
"""late_borrower.py PID: a thread starts its loan after another host's chmod. PID serves $B, which injects no events.

The kernel must not go by the old mode then, even if another change overtakes its GETATTR.
"""
import os
import platform
import signal
import struct
import time

from mounts import A, ARGS, B, fork, libc, read, sync, tell, wait_to_be_told, wait_until

SERVING = int(ARGS[0])
SCHED_SETATTR = {'x86_64': 314, 'aarch64': 274}[platform.machine()]
SCHED_DEADLINE = 6
DEADLINE_NS, PERIOD_NS = 2 * 10**7, 10**9


def delay_next_reply() -> None:
    """With SCHED_DEADLINE, a thread that wakes after its deadline does not run until its next period."""
    libc('syscall', SCHED_SETATTR, 0, struct.pack('IIQiIQQQ', 48, SCHED_DEADLINE, 0, 0, 0, DEADLINE_NS // 2, DEADLINE_NS, PERIOD_NS), 0)
    os.kill(SERVING, signal.SIGSTOP)


def reply_late() -> None:
    wait_until(lambda: read(f'/proc/{SERVING}/stat').split()[2] == b'T')
    time.sleep(4 * DEADLINE_NS / 10**9)  # duration: longer than the deadline
    os.kill(SERVING, signal.SIGCONT)
    sync(B)


def borrow() -> None:
    os.stat('dir')  # Nothing is lent with the first lookup.
    os.stat('.')
    delay_next_reply()
    os.open('dir', os.O_PATH)
    tell('borrowed')


def look_inside() -> None:
    os.setresuid(65534, 0, 0)
    wait_to_be_told('borrowed')
    assert os.access('.', os.X_OK)
    delay_next_reply()
    assert not os.access('dir/below', os.F_OK)


os.makedirs(f'{A}/top/dir/below')
sync(B)
os.chdir(f'{B}/top')
borrower = fork(borrow)
reply_late()
os.chmod(f'{A}/top/dir', 0o700)
sync(B)
stranger = fork(look_inside)
reply_late()
os.utime(f'{A}/top/dir')
sync(B)
assert [os.waitpid(pid, 0)[1] for pid in (borrower, stranger)] == [0, 0]
