# SPDX-License-Identifier: Apache-2.0
"""stop_jobs.py PLAIN_LOCK GUARDED_LOCK PLAIN_PIDS GUARDED_PIDS: the measurements of stop_jobs.sh."""
import ctypes
import os
import statistics
import sys
import time

ROUNDS, ROUND_S = int(os.environ.get('ROUNDS', 10)), float(os.environ.get('ROUND', 0.5))
IDLE_S = 5


def rate(lock):
    count, begin = 0, time.monotonic()
    while time.monotonic() < begin + ROUND_S:
        os.mkdir(lock)
        os.rmdir(lock)
        count += 1
    return count / (time.monotonic() - begin)


def cpu_s(pids):
    total, clock = 0, ctypes.c_int()
    for pid in pids.split(','):
        assert ctypes.CDLL(None).clock_getcpuclockid(int(pid), ctypes.byref(clock)) == 0
        total += time.clock_gettime(clock.value)
    return total


locks, processes = sys.argv[1:3], sys.argv[3:5]
rates = [statistics.median(column) for column in zip(*([rate(lock) for lock in locks] for _ in range(ROUNDS)))]
time.sleep(1)  # duration: the timers of the last locks end
before = [cpu_s(pids) for pids in processes]
time.sleep(IDLE_S)  # duration
for name, per_s, pids, used_s in zip(('without stop_jobs', 'with stop_jobs'), rates, processes, before):
    print(f'  {name:<18} {per_s:6.0f} locks/s ({100 * per_s / rates[0]:3.0f} %), '
          f'idle cpu {(cpu_s(pids) - used_s) / IDLE_S * 1e3:.2f} ms/s')
