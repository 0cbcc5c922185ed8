# SPDX-License-Identifier: Apache-2.0
"""The rounds of pauses.sh. A reader on each of two mounts reads one file, while its directory or the ensemble is disturbed."""
import contextlib
import multiprocessing
import os
import signal
import sys
import time

T = sys.argv[1]
SERVING, REPLICAS, (LEADER,) = ([int(pid) for pid in pids.split()] for pids in sys.argv[2:])
MOUNTS = f'{T}/plain', f'{T}/cached'
FILES = 60
QUIET_S = 3.5  # The cache takes no younger name.


def keep_reading(path, longest):
    while True:
        begin = time.monotonic()
        with open(path, 'rb') as file:
            file.read()
        longest.value = max(longest.value, time.monotonic() - begin)
        time.sleep(0.001)  # pace


def remote_changes(top):
    for number in range(0, FILES, 3):
        os.rename(f'{T}/a/{top}/{number}', f'{T}/a/{top}/{number}.old')


def local_changes(top, hosts=(1, 2)):
    for first in hosts:
        for number in range(first, FILES, 3):
            path = f'{MOUNTS[first - 1]}/{top}/{number}'
            os.rename(path, f'{path}.old')
            os.close(os.open(path, os.O_CREAT | os.O_WRONLY))
            os.unlink(f'{path}.old')


def both_at_once(top):
    with running(remote_changes, top), running(local_changes, top, [1]), running(local_changes, top, [2]):
        pass


def outage(_):
    for number in signal.SIGSTOP, signal.SIGCONT:
        for pid in REPLICAS:
            os.kill(pid, number)
        time.sleep(2)  # duration: the outage, and the recovery


def failover(_):
    os.kill(LEADER, signal.SIGKILL)


def reload(_):
    for pid in SERVING:
        os.kill(pid, signal.SIGHUP)
    while any(os.path.exists(f'/proc/{pid}') for pid in SERVING):
        time.sleep(0.05)  # poll


@contextlib.contextmanager
def running(function, *arguments, is_endless=False):
    process = multiprocessing.Process(target=function, args=arguments)
    process.start()
    try:
        yield
    finally:
        assert not is_endless or process.is_alive(), 'a read has failed'
        if is_endless:
            process.kill()
        process.join()


def measure(case, top):
    longest = [multiprocessing.RawValue('d') for _ in MOUNTS]
    with contextlib.ExitStack() as stack:
        for mount, value in zip(MOUNTS, longest):
            stack.enter_context(running(keep_reading, f'{mount}/{top}/stays', value, is_endless=True))
        for mount in 3 * MOUNTS:
            for name in 'stays', *range(FILES):
                os.stat(f'{mount}/{top}/{name}')
        for value in longest:
            value.value = 0
        case(top)
        time.sleep(1.5)  # duration: longer than a loan
    return [value.value for value in longest]


def main():
    cases = [remote_changes, local_changes, *5 * [both_at_once], outage, reload, failover]
    for top in range(len(cases)):
        os.mkdir(f'{T}/a/{top}')
        for name in 'stays', *range(FILES):
            with open(f'{T}/a/{top}/{name}', 'w') as file:
                file.write('x')
    time.sleep(QUIET_S)  # pace
    print(f'{"longest read, ms":<18}{"no_name_cache":>15}{"name_cache":>15}')
    for top, case in enumerate(cases):
        print(f'{case.__name__.replace("_", " "):<18}', *(f'{seconds * 1e3:14.1f}' for seconds in measure(case, top)), flush=True)


if __name__ == '__main__':
    main()
