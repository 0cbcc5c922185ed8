# SPDX-License-Identifier: Apache-2.0
"""listers.py SECONDS: a name comes and goes in A/d; after a barrier B/d must not list it.

Meanwhile low-priority programs list the directory all the time: after an invalidation the kernel may still cache an
older answer to one of them.
"""
from mounts import *


def keep_listing():
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    while True:
        os.listdir(f'{B}/d')


def keep_busy():
    os.nice(5)
    while True:
        pass


others = [fork(work) for work in [keep_listing] * 8 + [keep_busy]]
barrier, end, rounds = os.open(B, O_RDONLY), time.monotonic() + float(ARGS[0]), 0
try:
    while (rounds := rounds + 1) == 1 or time.monotonic() < end:
        os.close(os.open(f'{A}/d/name', O_CREAT | O_EXCL))
        os.fsync(barrier)
        os.unlink(f'{A}/d/name')
        os.fsync(barrier)
        assert os.listdir(f'{B}/d') == [], rounds
finally:
    kill(*others)
