# SPDX-License-Identifier: Apache-2.0
"""once.py SERVERS REPLICA_PID...: the measurements of once.sh."""
import ctypes
import itertools
import os
import resource
import statistics
import subprocess
import sys
import time

from ticks import in_tick

CALLERS = [int(count) for count in os.environ.get('CALLERS', '20 200').split()]
ROUNDS = int(os.environ.get('ROUNDS', 5))
ONCE = ['once', '--per', '1h']
SERVERS = sys.argv[1].split(',')
TICKS = itertools.count(int(time.time()), -1)


def quorumctl(number):
    return [f'{os.environ["QUORUMFS_BIN"]}/quorumctl', '--server', SERVERS[number % len(SERVERS)]]


def counters():
    """Returns the index of the log, and the CPU milliseconds of the callers and of the replicas."""
    replicas_s, clock = 0, ctypes.c_int()
    for pid in sys.argv[2:]:
        assert ctypes.CDLL(None).clock_getcpuclockid(int(pid), ctypes.byref(clock)) == 0
        replicas_s += time.clock_gettime(clock.value)
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return int(subprocess.check_output([*quorumctl(0), 'sync'])), (used.ru_utime + used.ru_stime) * 1e3, replicas_s * 1e3


def tick(command, count):
    before, environment = counters(), in_tick(next(TICKS))
    gate, opener = os.pipe()
    callers = [subprocess.Popen(['sh', '-c', 'read -r _; exec "$@"', 'sh', *quorumctl(number), *command, '/job', '--', 'echo'],
                                stdin=gate, stdout=subprocess.PIPE, env=environment) for number in range(count)]
    os.close(opener)
    os.close(gate)
    runs = sum(len(caller.communicate()[0]) for caller in callers)
    assert sorted(caller.returncode for caller in callers) == [0] * runs + [75] * (count - runs)
    assert runs == (1 if command == ONCE else count)
    return [now - then for now, then in zip(counters(), before)]


for _ in range(100):
    tick(ONCE, 1)
for command, count in itertools.product([ONCE, ['lock']], CALLERS):
    entries, callers_ms, replicas_ms = map(statistics.median, zip(*(tick(command, count) for _ in range(ROUNDS))))
    print(f'  {command[0]} with {count:3} callers: {entries:4.0f} log entries, cpu {callers_ms:5.0f} ms in the callers '
          f'and {replicas_ms:4.0f} ms in the replicas')
