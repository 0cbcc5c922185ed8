# SPDX-License-Identifier: Apache-2.0
"""listers.py SECONDS DIR DIR: a name comes and goes in one mount; after a barrier the other one must not list it.

Meanwhile low-priority programs list the directory all the time: after an invalidation the kernel may still cache an
older answer to one of them. Prints a line of figures; exits with 1 if a removed name was listed.
"""
import os
import signal
import sys
import time


def beside(work, prepare):
    """Starts a process that works until it is killed."""
    pid = os.fork()
    if pid == 0:
        prepare()
        while True:
            work()
    return pid


def main(seconds, here, there):
    """Counts listings that show a removed name."""
    old = rounds = 0
    others = [beside(lambda: os.listdir(there), lambda: os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0)))
              for _ in range(8)]
    others.append(beside(lambda: None, lambda: os.nice(5)))
    barrier = os.open(os.path.dirname(there), os.O_RDONLY)
    end = time.monotonic() + seconds
    while rounds == 0 or time.monotonic() < end:
        rounds += 1
        os.close(os.open(here + "/name", os.O_CREAT | os.O_EXCL))
        os.fsync(barrier)
        os.unlink(here + "/name")
        os.fsync(barrier)
        old += os.listdir(there) != []
    for pid in others:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
    print(rounds, "listings,", old, "of them old")
    return old != 0


sys.exit(main(int(sys.argv[1]), sys.argv[2], sys.argv[3]))
