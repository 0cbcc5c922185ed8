# SPDX-License-Identifier: Apache-2.0
"""Nothing that a job wrote outlives its lock, and no write is lost without an error.

Hosts with random options run jobs with a random lock, way of writing and ending (writer.py). A trouble, or two at once,
hits all of these hosts. Where the manual promises that jobs do not overlap, a successor on a healthy host waits for each
lock. The files and the writers' logs must then keep these rules:

1. No change of an earlier holder is applied after a later holder got the lock.
2. No file has a record twice. None has zeros, unless its writer got an error or was killed.
3. If a writer lives on and one of its records is missing, a later write, fsync or close has failed.
4. After the trouble, each mount takes writes and locks again.
5. A full disk costs a writer nothing while no program asks for its publish.

Another scene judges real scripts only by their exit status (scripts.py).

DATA_TROUBLES='cut full_disk+crash' names the troubles; DATA_HOSTS and DATA_JOBS say how many hosts, and jobs on each.
"""
import collections
import contextlib
import itertools
import os
import signal
import subprocess
import sys
import threading
import time

import journal
from jobs import make_locks, send
from scripts import scripts_meet_troubles
from world import BIN, PATIENT, T, error_of, read, sync, wait_until, write
from writer import RECORD_BYTES, RECORDS_MAX

NEEDS_SMALL_DISK = True
HOSTS, JOBS = int(os.environ.get('DATA_HOSTS', 4)), int(os.environ.get('DATA_JOBS', 20))
SHORT, LONG = 6, 16  # seconds of a session; the long one outlasts the default of `quorumctl lock`
LOCKS = ['none', 'mkdir', 'flock', 'fcntl', 'quorumctl']
WRITINGS = ['append', 'held', 'place', 'rename', 'mapping']
ENDINGS = ['closes', 'stays', 'stays', 'killed']
PLAYS, SCENE_NUMBERS = itertools.count(), itertools.count()

Call = collections.namedtuple('Call', 'name number errno')


class Job:
    def __init__(self, host, path, name, lock, writing, ending, count):
        self.host, self.name, self.lock, self.writing, self.ending = host, name, lock, writing, ending
        self.path, self.log = path, f'{logs_of(os.path.dirname(path))}/{name}'
        self.successor = None
        lock_path = f'{host.root}/{os.path.dirname(path)}/locks/{os.path.basename(path)}'
        command = [sys.executable, '-IS', f'{os.path.dirname(__file__)}/writer.py', name, self.log, f'{host.root}/{path}',
                   writing, lock, lock_path, ending, str(count)]
        if lock == 'quorumctl':
            command = [f'{BIN}/quorumctl', 'lock', lock_path, '--', *command]
        write(self.log, b'')
        with open(f'{self.log}.errors', 'w') as errors:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=errors, cwd='/', start_new_session=True)

    def __str__(self):
        return f'{self.name} ({self.lock}, {self.writing}, {self.ending}, on {self.host.options})'

    def calls(self):
        lines = map(str.split, read(self.log).decode().splitlines())
        return [Call(name, int(number), int(errno)) for name, number, errno in lines]

    def logged(self, name):
        """Returns the number of the last such line, or None."""
        return next((call.number for call in reversed(self.calls()) if call.name == name), None)

    def story(self):
        calls = ', '.join(f'{call.name} {call.number}' + f' errno={call.errno}' * bool(call.errno) for call in self.calls()[-4:])
        return f'it ended with {self.process.poll()} after {calls}; {read(f"{self.log}.errors").decode()}'

    def has_ended(self):
        return self.process.poll() is not None

    def results(self):
        """Returns the calls whose results the writer would have seen if it had never ended."""
        calls = [call for call in self.calls() if call.name != 'prepare']
        return list(itertools.takewhile(lambda call: call.name != 'stayed', calls))

    def kill(self):
        if not self.has_ended():
            send(signal.SIGKILL, *family_of(self.process.pid))


def logs_of(path):
    return f'{T}/writers/{path}'


def family_of(pid):
    """Returns the process and its descendants, parents first."""
    try:
        children = read(f'/proc/{pid}/task/{pid}/children').split()
    except (FileNotFoundError, ProcessLookupError):
        return []
    return [pid, *(each for child in children for each in family_of(int(child)))]


# ---- troubles; each sleep is a duration: the length of the trouble ----

def cut_for(hosts, seconds):
    for host in hosts:
        host.link.stall()
    time.sleep(seconds)
    for host in hosts:
        host.link.heal()


def short_cut(_, hosts, __):
    cut_for(hosts, SHORT / 3)


def cut(_, hosts, __):
    cut_for(hosts, LONG - 3)


def long_cut(_, hosts, __):
    cut_for(hosts, LONG + 2)


def no_majority(world, *_):
    pids = [replica.process.pid for replica in world.replicas[:2]]
    send(signal.SIGSTOP, *pids)
    time.sleep(SHORT + 1)
    send(signal.SIGCONT, *pids)


def full_disk(world, *_):
    with world.full_disk():
        time.sleep(5)


def crash(_, hosts, __):
    for host in hosts:
        send(signal.SIGKILL, *family_of(host.holder.pid)[1:2])
    time.sleep(1)


def reload(_, hosts, __):
    for host in hosts:
        host.reload()
    time.sleep(2)


def pause(_, hosts, jobs):
    tops = [host.holder.pid for host in hosts] + [job.process.pid for job in jobs if not job.has_ended()]
    pids = [pid for top in tops for pid in family_of(top)]
    send(signal.SIGSTOP, *pids)
    time.sleep(SHORT + 2)
    send(signal.SIGCONT, *reversed(pids))  # A parent would take a stopped child for a ^Z.


TROUBLES = {trouble.__name__: trouble for trouble in (short_cut, cut, long_cut, no_majority, full_disk, crash, reload, pause)}


def cause(troubles, random, *arguments):
    threads = [threading.Timer(random.uniform(0, 6) * place, TROUBLES[name], arguments) for place, name in enumerate(troubles)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


# ---- the rules; each yields what is wrong ----

def records_in(data):
    slots = (data[at:at + RECORD_BYTES].split() for at in range(0, len(data), RECORD_BYTES))
    return [(words[0].decode(), int(words[1])) for words in slots if len(words) == 3]


def late_changes(job, found, final):
    later = job.successor
    if later.logged('found') > later.logged('fence'):
        yield f'the file changed at zxid {later.logged("found")}, after {later.name} got the lock at {later.logged("fence")}'
    if late := {each for each in records_in(final) if each[0] == job.name} - set(records_in(found)):
        yield f'{len(late)} of its records came after {later.name} got the lock, such as {min(late)}'


def damage(data, writers):
    if twice := [each for each, count in collections.Counter(records_in(data)).items() if count > 1]:
        yield f'the record {twice[0]} is there twice'
    is_excused = any(job.logged('done') is None or any(call.errno for call in job.results()) for job in writers)
    if 0 in data and not is_excused:
        yield f'{data.count(0)} zeros, without an error'


def silent_losses(job, data):
    results, present = job.results(), set(records_in(data))
    since_error = itertools.takewhile(lambda call: call.errno == 0, reversed(results))
    missing = [call.number for call in since_error if call.name == 'write' and (job.name, call.number) not in present]
    if missing and job.logged('done') is not None:
        yield f'{len(missing)} records of {job.name} from {missing[-1]} on are missing, without an error'


def needless_errors(job):
    is_unasked = job.lock == 'none' and job.ending == 'stays' and job.writing != 'rename'
    errors = [call for call in job.results() if call.errno]
    if is_unasked and errors and job.host.status('lost_sessions') == '0':
        yield f'the full disk has failed {errors[0]}'


def faults_of(job, final, troubles):
    later = job.successor if job.successor is not None and job.successor.logged('fence') is not None else None
    left = read(f'{later.log}.found') if later else final
    yield from damage(left, [job])
    yield from silent_losses(job, left)
    if later:
        yield from late_changes(job, left, final)
        yield from damage(final, [job, later])
        yield from silent_losses(later, final)
    if troubles == ['full_disk']:
        yield from needless_errors(job)


def works_again(host, path, number):
    """Errors are allowed until the mount has noticed the end of the trouble."""
    for lock in 'mkdir', 'flock':
        def succeeds():
            name = f'again{number}-{lock}'
            if error_of(write, f'{host.root}/{path}/{name}', b'') != 0:
                return False
            job = Job(host, f'{path}/{name}', name, lock, 'append', 'closes', 1)
            wait_until(lambda: job.has_ended() or any(call.errno for call in job.calls()), f'{job} has a result')
            job.kill()
            job.process.wait()
            return job.logged('done') is not None and not any(call.errno for call in job.calls())
        wait_until(succeeds, f'the mount with {host.options} takes writes and a lock by {lock} again')


# ---- the scene ----

def half_of(random, count):
    return random.sample([True, False] * ((count + 1) // 2), count)


def random_options(random, path):
    """Each option is on for half of the hosts."""
    choices = [('publish_after=1', 'rw'), ('hard', 'timeo=3'), ('no_name_cache', 'rw'),
               (f'mirror={logs_of(path)}/mirror{{0}},mirror_private', 'rw'), (f'session_timeout={SHORT}', f'session_timeout={LONG}')]
    columns = [[on if is_on else off for is_on in half_of(random, HOSTS)] for on, off in choices]
    return [','.join(word for word in words if word != 'rw').format(number) for number, words in enumerate(zip(*columns))]


def excludes(job, troubles):
    """True if the manual promises that no other job runs under the lock meanwhile."""
    if job.lock == 'quorumctl':
        return 'pause' not in troubles
    return job.lock != 'none'


def start_jobs(world, hosts, path, random):
    plans = [(host, f'{host.name}.{number}', *kind, random.choice(ENDINGS), random.randint(5, 50))
             for host in hosts
             for number, kind in enumerate(random.sample(list(itertools.product(LOCKS, WRITINGS)), JOBS))]
    for _, name, _, writing, *_ in plans:
        is_filled = writing in ('place', 'mapping')
        write(f'{world.near.root}/{path}/{name}', b'.' * RECORDS_MAX * RECORD_BYTES if is_filled else b'')
    world.settle()
    return [Job(host, f'{path}/{name}', name, *plan) for host, name, *plan in plans]


def try_writers(world, path, random, troubles):
    journal.note('scene', f'data: {"+".join(troubles)}')
    world.troubles.update(f'data.{name}' for name in troubles)
    path = f'{path}/{next(PLAYS)}'
    os.makedirs(logs_of(path))
    os.mkdir(f'{world.near.root}/{path}')
    make_locks(world, f'{path}/locks')
    healthy = world.host('healthy', 3, PATIENT)
    hosts = [world.host(f'w{number}', number % 3 + 1, options, is_remote=True)
             for number, options in enumerate(random_options(random, path))]
    jobs = start_jobs(world, hosts, path, random)
    try:
        wait_until(lambda: all(job.logged('write') is not None or job.has_ended() for job in jobs), 'all jobs write')
        for job in jobs:
            if excludes(job, troubles):
                job.successor = Job(healthy, job.path, f'{job.name}+', job.lock, job.writing, 'closes', 2)
        time.sleep(random.uniform(1, 2))  # duration: the first publishes of publish_after
        cause(troubles, random, world, hosts, jobs)
        world.heal()
        for number, host in enumerate(hosts):
            works_again(host, path, number)
        write(f'{logs_of(path)}/finish', b'')
        for job in jobs + [job.successor for job in jobs if job.successor]:
            wait_until(job.has_ended, f'{job} ends')
        for host in hosts:
            wait_until(lambda: host.status('unpublished') == '0', f'{host.name} has published everything')
        sync(world.near.root)
        faults = [f'{job}: {fault}; {job.story()}'
                  for job in jobs for fault in faults_of(job, read(f'{world.near.root}/{job.path}'), troubles)]
        assert not faults, '\n'.join([f'after {"+".join(troubles)}:', *faults])
    finally:
        for job in jobs + [job.successor for job in jobs if job.successor]:
            job.kill()
            with contextlib.suppress(subprocess.TimeoutExpired):
                job.process.wait(1)  # A process that hangs in a mount ends with that mount.
    for host in hosts:
        host.expect_no_crash()
        host.unmount()
    # A mount that crashes in an outage may leave its old session to expire, and nobody can remove that session's locks.
    locks = f'{world.near.root}/{path}/locks'
    wait_until(lambda: not any(entry.is_dir() for entry in os.scandir(locks)), 'the locks by mkdir have ended')


def hosts_of_writers_fail(world, path, random):
    """The first scene has each trouble once, and is all that `make check` runs. Later ones add more pairs."""
    mild = 'short_cut', 'reload'  # These come together with another trouble.
    plays = [[name] for name in TROUBLES if name not in mild]
    plays += [random.sample([first, random.choice(plays)[0]], 2) for first in mild]
    if next(SCENE_NUMBERS) > 0:
        plays += [random.sample(list(TROUBLES), 2) for _ in range(4)] + [[name] for name in mild]
    named = [words.split('+') for words in os.environ.get('DATA_TROUBLES', '').split()]
    for troubles in named or random.sample(plays, len(plays)):
        try_writers(world, path, random, troubles)


SCENES = [scripts_meet_troubles, hosts_of_writers_fail]
