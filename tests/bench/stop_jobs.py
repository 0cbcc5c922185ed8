# SPDX-License-Identifier: Apache-2.0
"""stop_jobs.py PLAIN_LOCK GUARDED_LOCK PLAIN_PIDS GUARDED_PIDS: the measurements of stop_jobs.sh."""
import ctypes
import fcntl
import multiprocessing
import os
import signal
import statistics
import subprocess
import sys
import time

ROUNDS, ROUND_S = int(os.environ.get('ROUNDS', 10)), float(os.environ.get('ROUND', 0.5))
IDLE_S = 5
CROWDS = [int(count) for count in os.environ.get('CROWDS', '2000 20000').split()]


def rate(lock):
    count, begin = 0, time.monotonic()
    while time.monotonic() < begin + ROUND_S:
        os.mkdir(lock)
        os.rmdir(lock)
        count += 1
    return count / (time.monotonic() - begin)


def take_turns(path):
    count, end = 0, time.monotonic() + ROUND_S
    with open(path) as file:
        while time.monotonic() < end:
            fcntl.flock(file, fcntl.LOCK_EX)
            fcntl.flock(file, fcntl.LOCK_UN)
            count += 1
    return count


def handovers(pool, name):
    paths = [f'{os.environ["T"]}/{mount}/{name}' for mount in ('plain', 'guarded', 'third')] * 2
    return sum(pool.map(take_turns, paths, chunksize=1)) / ROUND_S


def medians(measure, kinds):
    return [statistics.median(column) for column in zip(*([measure(kind) for kind in kinds] for _ in range(ROUNDS)))]


def cpu_s(pids):
    total, clock = 0, ctypes.c_int()
    for pid in pids.split(','):
        assert ctypes.CDLL(None).clock_getcpuclockid(int(pid), ctypes.byref(clock)) == 0
        total += time.clock_gettime(clock.value)
    return total


def idle_cpu_ms_per_s() -> list[float]:
    time.sleep(1)  # duration: the timers of the last locks end
    before = [cpu_s(pids) for pids in processes]
    time.sleep(IDLE_S)  # duration
    return [(cpu_s(pids) - used_s) / IDLE_S * 1e3 for pids, used_s in zip(processes, before)]


def held_cpu_ms_per_s(crowd: int) -> list[float]:
    """Holds both locks among this many sleeping processes, which are no part of the job."""
    sleepers = [os.posix_spawnp('sleep', ['sleep', '1000'], {}, setsid=True) for _ in range(crowd)]
    try:
        # The holder is another process, because the sleepers would be this one's workers.
        with subprocess.Popen(['sh', '-c', 'mkdir "$@" || exit; echo held; cat; rmdir "$@"', 'sh', *locks],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as holder:
            assert holder.stdout.readline() == b'held\n'
            return idle_cpu_ms_per_s()
    finally:
        for pid in sleepers:
            os.kill(pid, signal.SIGKILL)
            os.waitpid(pid, 0)


locks, processes = sys.argv[1:3], sys.argv[3:5]
with multiprocessing.get_context('fork').Pool(6) as programs:
    plain, guarded = medians(lambda name: handovers(programs, name), ('data', 'empty'))
print(f'  handovers of flock: {plain:.0f}/s without a job, {guarded:.0f}/s with one ({100 * guarded / plain:.0f} %)')
rates = medians(rate, locks)
for name, per_s, used in zip(('without a job', 'with a job'), rates, idle_cpu_ms_per_s()):
    print(f'  {name:<18} {per_s:6.0f} locks/s ({100 * per_s / rates[0]:3.0f} %), idle cpu {used:.2f} ms/s')
for crowd in CROWDS:
    plain, guarded = held_cpu_ms_per_s(crowd)
    print(f'  a held lock among {crowd} processes: cpu {plain:.2f} ms/s without a job, {guarded:.2f} with one')
