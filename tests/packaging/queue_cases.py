# SPDX-License-Identifier: Apache-2.0
"""queue_cases.py CASE: the cases of queue.bats. They use the hosts of tests/promises."""
import collections
import multiprocessing
import os
import shutil
import signal
import subprocess
import sys
import time

from jobs import make_locks
from world import BIN, PATIENCE, T, World, error_of, read, sync, wait_until, write

SCRIPT = os.path.abspath(f'{os.path.dirname(__file__)}/../../packaging/examples/work-queue.sh')
QUEUE = f'{T}/near/jobs'
JOBS = int(os.environ.get('QUEUE_JOBS', 5000 if os.environ.get('SOAK') else 300))


def put(data, **more):
    subprocess.run([SCRIPT, 'put', QUEUE, data], check=True, **more)


def serve(host, body='true'):
    """Starts a worker whose command logs its data and its try, and then runs the body."""
    command = f'read -r data; echo $data $TRY >>{T}/runs; {body}'
    return subprocess.Popen(['flock', '--shared', f'{host.root}/locks/workers', SCRIPT, 'serve', f'{host.root}/jobs',
                             'sh', '-c', command], start_new_session=True)


def runs():
    return read(f'{T}/runs').decode().splitlines()


def names(below=''):
    sync(QUEUE)
    return sorted(os.listdir(QUEUE + below)) if os.path.isdir(QUEUE + below) else []


def wrap(program, script):
    """Lets the workers run a script in place of a program, which is then $real."""
    write(f'{T}/bin/{program}', f'#!/bin/sh\nreal={shutil.which(program)}\n{script}\n'.encode())
    os.chmod(f'{T}/bin/{program}', 0o755)


def any_data(_):
    texts = ['-5', '--help', '--', '', 'two\nlines', 'whole\n']
    for text in texts:
        put(text)
    put('-', input=bytes(range(256)) * 4096)
    assert [read(f'{QUEUE}/{name}') for name in names()] == [*(text.rstrip('\n').encode() + b'\n' for text in texts), bytes(range(256)) * 4096]


def put_messages(_):
    def result(*arguments, **more):
        done = subprocess.run([SCRIPT, 'put', *arguments], stderr=subprocess.PIPE, text=True, **more)
        return done.returncode, done.stderr

    status, said = result(QUEUE, 'a.mov', 'b.mov')
    assert status == 2 and 'one job' in said, said
    status, said = result(QUEUE, '-', input='x' * (2**20 + 1))
    assert status == 1 and '1 MiB' in said and '64' not in said.replace(QUEUE, ''), said
    assert names() == []
    status, said = result(f'{QUEUE}/typo', 'data')
    assert status == 0 and 'created the queue' in said, said
    assert result(f'{QUEUE}/typo', 'data') == (0, '')


def idle_workers(world):
    def passes():
        return len(read(f'{T}/passes'))

    busy = []
    for number in range(4):
        put(f'long{number}')
        busy.append(serve(world.near, 'sleep 1000'))
        wait_until(lambda: len(runs()) > number, 'the job runs')
    write(f'{T}/passes', b'')
    wrap('date', f'echo >>{T}/passes; exec $real "$@"')
    far = world.host('far', 1, 'session_timeout=600')
    for _ in range(3):
        serve(far)
    wait_until(lambda: passes() >= 6, 'the idle workers have started')
    before, first = int(world.replicas[0].ctl('sync')), passes()
    wait_until(lambda: passes() >= first + 9, 'they have looked for jobs')
    assert int(world.replicas[0].ctl('sync')) - before < 9
    os.killpg(busy[2].pid, signal.SIGKILL)
    wait_until(lambda: 'long2 2' in runs(), 'the job runs again')


def failing_job(world):
    def set_clock(seconds):
        write(f'{T}/next', b'%d' % (2_000_000_000 + seconds))
        os.rename(f'{T}/next', f'{T}/clock')

    set_clock(0)
    wrap('date', f'cat {T}/clock')
    put('bad')
    serve(world.near, f'[ $data != bad ] || [ -e {T}/repaired ]')
    for tries, due in enumerate([60, 180, 420, 900], 1):
        wait_until(lambda: any(f'.try{tries}-' in name for name in names()), f'try {tries} has failed')
        set_clock(due - 1)
        put(f'good{tries}')
        wait_until(lambda: f'good{tries} 1' in runs(), 'a later job has run')
        assert f'bad {tries + 1}' not in runs()
        set_clock(due)
    wait_until(lambda: names('/failed') == ['job-0000000000'], 'the job is given up')
    write(f'{T}/repaired', b'')
    os.rename(f'{QUEUE}/failed/job-0000000000', f'{QUEUE}/job-0000000000')
    wait_until(lambda: names() == ['failed'], 'the job is done')
    assert [run[4:] for run in runs() if 'bad' in run] == list('123451')


def killed_worker(world):
    put('first')
    victim = serve(world.host('far', 1, 'session_timeout=600'), 'sleep 1000')
    wait_until(runs, 'the job runs')
    for number in range(100):
        write(f'{QUEUE}/job-later{number:02}', b'later')
    busy = serve(world.near, f'[ -e {T}/hurry ] || sleep 0.3; [ $data != deadly ] || kill -9 0')  # duration: a job
    wait_until(lambda: 'later 1' in runs(), 'the other worker has passed the job')
    os.killpg(victim.pid, signal.SIGKILL)
    wait_until(lambda: 'first 2' in runs(), 'the job runs again')
    assert runs().index('first 2') < 50
    write(f'{T}/hurry', b'')
    put('deadly')
    for _ in range(5):
        busy.wait(PATIENCE)
        busy = serve(world.near, '[ $data != deadly ] || kill -9 0')
    wait_until(lambda: names() == ['failed'], 'the job is given up')
    assert [run for run in runs() if 'deadly' in run] == [f'deadly {number}' for number in range(1, 6)]


def links(world):
    os.mkdir(f'{T}/local')
    write(f'{T}/local/secret', b'secret')
    os.symlink(f'{T}/local/secret', f'{QUEUE}/job-1')
    os.mkfifo(f'{QUEUE}/job-2')
    os.mkdir(f'{QUEUE}/job-3')
    assert subprocess.check_output([SCRIPT, 'work', QUEUE, 'cat'], timeout=PATIENCE) == b''
    for name in 'failed', 'job-4.try1':
        os.symlink(f'{T}/local', f'{QUEUE}/{name}')
    good = ['job-4', 'job-5.try08', 'job-6.try1-9999999999', 'job-7.try1-' + '9' * 30, 'job-8 *\n$(x)']
    for name in *good, 'job-' + '0' * 250:
        write(f'{QUEUE}/{name}', b'good')
    serve(world.near)
    wait_until(lambda: names() == ['failed'], 'the queue is empty')
    os.symlink('nowhere', f'{QUEUE}/job-4')
    wait_until(lambda: len(names('/failed')) == 6, 'a second entry of one name is kept too')
    assert [run.split()[0] for run in runs()] == ['good'] * len(good)
    assert os.listdir(f'{T}/local') == ['secret']


def link_in_a_race(world):
    """strace holds the worker just before its open, and flock follows just after that."""
    job = f'{QUEUE}/job-1'
    write(f'{T}/secret', b'secret')
    write(job, b'data')
    write(f'{T}/trace', b'')
    wrap('flock', f'rm {job} && echo data >{job} && exec $real "$@"')
    worker = subprocess.Popen(['strace', '-o', f'{T}/trace', '-P', job, '-e', 'inject=openat:delay_enter=3s',
                               SCRIPT, 'work', QUEUE, 'cat'], stdout=subprocess.PIPE)
    wait_until(lambda: b'openat' in read(f'{T}/trace'), 'the worker has checked the name')
    os.symlink(f'{T}/secret', f'{QUEUE}/link')
    os.rename(f'{QUEUE}/link', job)
    assert b'secret' not in worker.communicate(timeout=PATIENCE)[0]


def wrong_usage(_):
    put('data')
    for setting, command in ('TRIES=0', 'true'), ('RETRY_SECONDS=1m', 'true'), ('TRIES=1', 'missing'), ('TRIES=1', f'{T}/runs'):
        assert subprocess.call(['env', setting, SCRIPT, 'serve', QUEUE, command], timeout=PATIENCE) == 2, (setting, command)
    assert names() == ['job-0000000000']


def troubles(world):
    """A local lock for each job shows an overlap, unless its holder is paused. The first try of a job `hang...` lasts until it
    is told to end."""
    hosts = [world.host(name, 1, 'session_timeout=16', is_remote=True) for name in ('a', 'b')] * 2
    workers = {}
    os.environ.update(TRIES='99', RETRY_SECONDS='0')
    os.mkdir(f'{T}/done')

    def run_until(condition, what):
        def restart_and_test():
            for number, host in enumerate(hosts):
                if number not in workers or workers[number].poll() is not None:
                    workers[number] = serve(host, f'cd {T}; exec 9>>done/$data; echo /proc/$$/status >>done/$data.tries; '
                                                  'flock -w 5 9 || grep -qs "tracing stop" $(cat done/$data.tries) || echo $data >>overlaps; '
                                                  f'case $data in hang*) ln -sT {host.name} $data && '
                                                  'until [ -e $data.end ]; do sleep 0.2; done; esac; echo >&9')
            time.sleep(0.1)  # poll
            return condition()
        wait_until(restart_and_test, what)

    def add_jobs(third):
        for number in range(third, JOBS, 3):
            put(str(number))

    def hang(data):
        """Returns the host that has taken the job."""
        put(data)
        run_until(lambda: os.path.islink(f'{T}/{data}'), 'a job hangs')
        return world.hosts[os.readlink(f'{T}/{data}')]

    add_jobs(0)
    for kill in range(10):
        run_until(lambda: len(runs()) > JOBS * kill // 30, 'the jobs run')
        error_of(os.killpg, workers[kill % len(hosts)].pid, signal.SIGKILL)
    cut = hang('hang-in-cut')
    cut.link.stall()
    add_jobs(1)
    run_until(lambda: not names(), 'the other host has taken over')
    cut.link.heal()
    holder = hang('hang-in-outage')
    add_jobs(2)
    pauses = read(f'{holder.root}.log').count(b'event=job_paused')
    world.replicas[0].end()
    wait_until(lambda: read(f'{holder.root}.log').count(b'event=job_paused') > pauses, 'the outage pauses the workers')
    world.heal()
    write(f'{T}/hang-in-outage.end', b'')
    run_until(lambda: not names(), 'the queue is empty')

    tries = collections.defaultdict(list)
    for data, number in map(str.split, runs()):
        tries[data].append(int(number))
    assert not os.path.exists(f'{T}/overlaps'), read(f'{T}/overlaps')
    assert all(read(f'{T}/done/{number}') for number in range(JOBS))
    assert all(numbers == sorted(set(numbers)) for numbers in tries.values()), tries
    assert len(tries['hang-in-cut']) > 1 and len(tries['hang-in-outage']) == 1, tries


def main(case):
    multiprocessing.set_start_method('fork')
    os.mkdir(f'{T}/bin')
    os.environ['PATH'] = f'{T}/bin:{BIN}:{os.environ["PATH"]}'
    write(f'{T}/runs', b'')
    world = World()  # Its processes and mounts end with the namespaces.
    del world.replicas[1:]
    world.heal()
    world.near = world.host('near', 1, 'session_timeout=600,timeo=600')
    make_locks(world, 'locks')
    os.mkdir(QUEUE)
    case(world)


if __name__ == '__main__':
    main(globals()[sys.argv[1]])
