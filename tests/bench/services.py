# SPDX-License-Identifier: Apache-2.0
"""The measurements of services.sh."""
import collections
import ctypes
import itertools
import os
import random
import resource
import signal
import statistics
import subprocess
import time

from world import LIBC, PATIENT, T, World, read, start_daemon, wait_until, write

BACKLOGS = [int(count) for count in os.environ.get('BACKLOGS', '500 5000').split()]
ROUNDS = int(os.environ.get('ROUNDS', 5))
WORKERS = [int(count) for count in os.environ.get('WORKERS', '5 50').split()]
MEASURED_JOBS = 500
IDLE_S = 10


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


def idle_entries(world, queue, count, path):
    """Returns the log entries per second while `count` workers are idle, and as many jobs run."""
    def serve():
        return subprocess.Popen(['work-queue.sh', 'serve', queue, 'sleep', '1000'], start_new_session=True,
                                env={**os.environ, 'PATH': path})

    os.mkdir(queue)
    for number in range(count):
        write(f'{queue}/job-{number}', b'data')
    workers = []
    for number in range(count):
        workers.append(serve())
        wait_until(lambda: sum('.try' in name for name in os.listdir(queue)) > number, 'the job runs')
    workers += [serve() for _ in range(count)]
    time.sleep(2)  # duration: the workers start
    before = int(world.replicas[0].ctl('sync'))
    time.sleep(IDLE_S)  # duration: the measurement
    entries = int(world.replicas[0].ctl('sync')) - before
    for worker in reversed(workers):
        os.killpg(worker.pid, signal.SIGKILL)
        worker.wait()
    return entries / IDLE_S


def measure_idle(world):
    root = world.host('idle', 1, PATIENT).root
    os.mkdir(f'{T}/no-getfattr')
    os.symlink('/bin/false', f'{T}/no-getfattr/getfattr')
    for count in WORKERS:
        usual = idle_entries(world, f'{root}/usual{count}', count, os.environ['PATH'])
        without = idle_entries(world, f'{root}/without{count}', count, f'{T}/no-getfattr:{os.environ["PATH"]}')
        print(f'  {count:2} idle workers beside {count:2} running jobs: {usual:.1f} log entries a second; without getfattr {without:.1f}')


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
    measure_idle(ensemble)
    measure_list(ensemble)
