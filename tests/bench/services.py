# SPDX-License-Identifier: Apache-2.0
"""The measurements of services.sh."""
import collections
import ctypes
import itertools
import os
import random
import resource
import statistics
import subprocess
import time

from world import LIBC, PATIENT, T, World, read, start_daemon, wait_until, write

BACKLOGS = [int(count) for count in os.environ.get('BACKLOGS', '500 5000').split()]
ROUNDS = int(os.environ.get('ROUNDS', 5))
MEASURED_JOBS = 500


def cpu_s(pids):
    """Of these processes, and of our children that have ended."""
    total, clock = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]), ctypes.c_int()
    for pid in pids:
        assert LIBC.clock_getcpuclockid(pid, ctypes.byref(clock)) == 0
        total += time.clock_gettime(clock.value)
    return total


def job_ms(queue, backlog, pids):
    """Fills the queue, and serves its oldest jobs. The last of them ends the worker."""
    os.makedirs(queue, exist_ok=True)
    for number in range(MEASURED_JOBS if os.listdir(queue) else backlog):
        write(f'{queue}/job-{number:010}', b'data')
    last = f'job-{MEASURED_JOBS - 1:010}'
    before = cpu_s(pids)
    subprocess.run(['work-queue.sh', 'serve', queue, 'sh', '-c', f'[ $JOB != {last} ] || kill $PPID'], timeout=600)
    used = cpu_s(pids) - before
    os.unlink(f'{queue}/{last}.try1')
    assert len(os.listdir(queue)) == backlog - MEASURED_JOBS
    return used / MEASURED_JOBS * 1e3


def measure_queue(world):
    host = world.host('worker', 1, PATIENT)
    mount = int(read(f'/proc/{host.holder.pid}/task/{host.holder.pid}/children').split()[0])
    places = {'quorumfs': (host.root, [mount, *(each.process.pid for each in world.replicas)]), 'local disk': (T, [])}
    results = collections.defaultdict(list)
    for _, (name, (root, pids)), backlog in itertools.product(range(ROUNDS), places.items(), BACKLOGS):
        results[name, backlog].append(job_ms(f'{root}/queue{backlog}', backlog, pids))
    for (name, backlog), values in results.items():
        print(f'  queue on {name:10} with a backlog of {backlog:5}: {statistics.median(values):.1f} ms of CPU time for each job')


def measure_list(world):
    def start(*words):
        return start_daemon(f'{T}/services.log', 'quorumctl', '--server', f'unix:{world.replicas[0].socket}', *words)

    def is_listed():
        return os.path.exists(f'{T}/list/.upstream') and b':2;' in read(f'{T}/list/.upstream')

    os.environ['XDG_RUNTIME_DIR'] = T
    world.replicas[0].ctl('create', '-p', '/web/steady', '192.0.2.1:1')
    programs = [start('watch', '--install', f'{T}/list', '--check', 'quorumfs-backends nginx web', '/web'),
                start('run', '--register', '/web/failing=192.0.2.1:2', '--health-interval', '2',
                      '--health', f'test -e {T}/healthy || ! date +%s.%N >>{T}/failures')]
    times = []
    for _ in range(ROUNDS):
        write(f'{T}/healthy', b'')
        wait_until(is_listed, 'the backend is listed')
        time.sleep(2 * random.random())  # duration: any moment between two probes
        write(f'{T}/failures', b'')
        os.unlink(f'{T}/healthy')
        failed = time.time()
        wait_until(lambda: not is_listed(), 'the backend has left')
        times.append((time.time() - failed, float(read(f'{T}/failures').split()[1]) - failed))
    for program in programs:
        program.terminate()
        program.wait()
    print('  from a failed service to the new list: %.2f s, of which %.2f s until the second failed probe' % statistics.median_low(times))


with World() as ensemble:
    ensemble.heal()
    measure_queue(ensemble)
    measure_list(ensemble)
