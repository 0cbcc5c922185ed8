# SPDX-License-Identifier: Apache-2.0
"""job_cases.py SEED [COUNT]: locked scripts in all pairs of the values below, or in COUNT random combinations.

Each script takes a `mkdir` lock, and its worker beats into a log on the local disk. A second host takes the lock as soon as
it is free, and notes that in the same log. The rules:

1. No beat follows that note, unless the worker has become a daemon or was orphaned unseen in another session.
   `flock -n FILE SCRIPT` never does better, because its lock ends no later than the last process of the script.
2. The worker may create a file in the lock.
3. The lock is free within 2 s after the job's last process.
4. No process outside the job gets a signal.

The mounts and this program send signals, so it runs only in a pid namespace of its own.
"""
import collections
import contextlib
import itertools
import multiprocessing
import os
import pty
import random
import shlex
import signal
import subprocess
import sys
import time

from jobs import make_locks, send
from world import PATIENCE, T, World, append, error_of, read, sync, wait_until, write

FREE_S = 2 + int(os.environ['BUSY_MS']) / 1000
BATCH = 40

NEW_SESSION = 'import subprocess, sys; sys.exit(subprocess.call(sys.argv[1:], start_new_session=True))'
# Each takes a simple command and a user. Only the work changes its user, because only root may change it again.
WRAPPERS = {
    'nothing': lambda command, _: command,
    'timeout': lambda command, _: f'timeout 1h {command}',
    'sudo': lambda command, user: f'sudo -u {user} {command}',
    'su-sh': lambda command, user: f'su - {user} -s /bin/sh -c {shlex.quote(command)}',
    'su-bash': lambda command, user: f'su - {user} -s /bin/bash -c {shlex.quote(command)}',
    'runuser': lambda command, user: f'/usr/sbin/runuser -u {user} -- {command}',
    'setsid': lambda command, _: f'setsid -w {command}',
    'xargs': lambda command, _: f'echo one | xargs -P 2 -I % {command}',
    'pipeline': lambda command, _: f'echo | {command}',
    'set-m': lambda command, _: f'set -m; echo | {command}',
    'python': lambda command, _: f'{sys.executable} -IS -c {shlex.quote(NEW_SESSION)} {command}',
}
STARTS = ['cron', 'unit', 'runit', 'prompt', 'service']
# `leaves`: the script starts its work in the background, and exits at once.
ENDS = ['normal', 'leaves', 'term', 'kill', 'term-group', 'kill-group', 'unit-stop', 'mount-stop', 'cut']
DIMENSIONS = [STARTS, list(WRAPPERS), list(WRAPPERS), list(WRAPPERS), ENDS]
Values = collections.namedtuple('Values', 'start script locker work end')

# After a signal the worker needs half a second, as if it were saving. `read -t` sleeps without starting a process.
WORKER = '''#!/bin/bash
left=-1
trap '[ $left -ge 0 ] || left=5' TERM HUP
exec 7<>{folder}/silence
: >{lock}/progress || : >{folder}/refused
echo $$ >{folder}/worker
while [ $((left--)) != 0 ] && [ ! -e {folder}/end ]; do
    echo beat >>{folder}/log
    read -t 0.1 -u 7
done
'''
# A child and an orphan, each with a process group of its own in the session of the job.
BYSTANDERS = 'set -m; sleep 1000 & echo $! >{0}/child; (sleep 1000 & echo $! >{0}/orphan)'

Process = collections.namedtuple('Process', 'parent group session')


def look_at(pid):
    """Returns None for a process that has ended."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        state, *ids = read(f'/proc/{pid}/stat').rpartition(b')')[2].split()[:4]
        return Process(*map(int, ids)) if state != b'Z' else None
    return None


def command_lines():
    lines = {}
    for pid in filter(str.isdigit, os.listdir('/proc')):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            lines[int(pid)] = read(f'/proc/{pid}/cmdline')
    return lines


class Case:
    def __init__(self, number, values, host):
        self.values, self.name, self.folder = values, str(number), f'{T}/cases/{number}'
        self.faults = []
        self.is_taken = self.is_excused = False
        self.worker = self.script = self.terminal = self.ended_at = None
        os.makedirs(self.folder)
        os.mkfifo(f'{self.folder}/silence')
        write(f'{self.folder}/log', b'')
        lock = f'{host.root}/locks/{self.name}'
        work = WRAPPERS[values.work](f'{self.folder}/run-work', 'nobody')
        self.save('run-work', WORKER.format(folder=self.folder, lock=lock))
        self.save('run-script', f'''#!/bin/bash
read -r _ _ _ _ group session _ </proc/$$/stat
{WRAPPERS[values.locker](f'mkdir -m 777 {lock}', 'root')} || exit
set +m
echo $$ $group $session >{self.folder}/script
{work} {'&' if values.end == 'leaves' else ''}
exit
''')
        self.start(WRAPPERS[values.script](f'{self.folder}/run-script', 'root'))

    def save(self, name, text):
        write(f'{self.folder}/{name}', text.encode())
        os.chmod(f'{self.folder}/{name}', 0o755)

    def numbers(self, name):
        with contextlib.suppress(FileNotFoundError):
            return [int(word) for word in read(f'{self.folder}/{name}').split()]
        return []

    def start(self, line):
        quiet = f'</dev/null >>{self.folder}/output 2>&1'
        bystanders = BYSTANDERS.format(self.folder)
        if self.values.script in ('set-m', 'xargs', 'pipeline') or self.values.start in ('unit', 'runit', 'service'):
            line = f'bash -c {shlex.quote(line)}'
        if self.values.start == 'prompt':
            self.starter, self.terminal = pty.fork()
            if self.starter == 0:
                os.execvpe('bash', ['bash', '--norc', '--noediting', '-i'], {**os.environ, 'HISTFILE': '', 'PS1': ''})
            os.write(self.terminal, f'{bystanders}\n{line} {quiet}\n'.encode())
            return
        # runsv shares the group of runsvdir, and stays. So does a service.
        self.save('service', f'#!/bin/bash\n{bystanders}; set +m\n{line}\nexec sleep 1000\n')
        command = {'cron': ['sh', '-c', line], 'unit': ['sh', '-c', f'exec {line}'], 'service': [f'{self.folder}/service'],
                   'runit': ['sh', '-c', f'{self.folder}/service; exit']}[self.values.start]
        with open(f'{self.folder}/output', 'a') as output:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, cwd='/',
                                            start_new_session=True)
        self.starter = self.process.pid

    def has_begun(self):
        if self.worker is None and self.numbers('worker'):
            (self.worker,), (self.script, self.group, self.session) = self.numbers('worker'), self.numbers('script')
        return self.worker is not None

    def shares_group(self):
        """The service is then part of the job (docs/reference/locks.md, "Limits of jobs")."""
        return self.values.start in ('runit', 'service') and self.group == self.starter

    def processes(self, lines):
        return [pid for pid, line in lines.items() if f'{self.folder}/run-'.encode() in line]

    def end(self, lines):
        end = self.values.end
        if end == 'normal':
            write(f'{self.folder}/end', b'')
        elif end == 'unit-stop':
            send(signal.SIGTERM, *self.processes(lines))
        elif end.startswith(('term', 'kill')):
            send(signal.SIGTERM if end.startswith('term') else signal.SIGKILL, -self.group if 'group' in end else self.script)

    def note_detachment(self):
        worker = look_at(self.worker) if self.worker is not None and not self.is_excused else None
        if worker is not None and worker.session != self.session:
            leader = look_at(worker.session)
            self.is_excused = leader.parent == 1 if leader is not None else self.values.end == 'leaves'

    def contend(self, locks, names):
        self.note_detachment()
        if self.worker is not None and not self.is_taken and self.name not in names:
            self.is_taken = error_of(os.mkdir, f'{locks}/{self.name}') == 0
            if self.is_taken:
                append(f'{self.folder}/log', b'next\n')
                self.note_detachment()

    def note_end(self, lines):
        if self.is_taken or self.processes(lines):
            return
        if self.ended_at is None and self.shares_group():
            send(signal.SIGKILL, -self.starter, *self.numbers('child'), *self.numbers('orphan'))
        self.ended_at = self.ended_at or time.monotonic()

    def is_late(self):
        return not self.is_taken and self.ended_at is not None and time.monotonic() > self.ended_at + FREE_S

    def judge(self):
        # In a shared session, an unseen orphan counts only once the wrapper that leads the job has ended too. On a busy
        # machine that can take longer than the mount waits (YOUNG_MS).
        may_be_early = self.values.end == 'leaves' and self.group not in (self.script, self.session)
        may_overlap = self.is_excused or (may_be_early and os.environ['BUSY_MS'] != '0')
        if b'next\nbeat' in read(f'{self.folder}/log') and not may_overlap:
            self.faults.append('the work ran on under the next holder')
        if os.path.exists(f'{self.folder}/refused') and not self.is_excused and not may_be_early:
            self.faults.append('the worker could not use the lock')
        if self.values.start not in ('cron', 'unit') and not self.shares_group():
            others = self.starter, *self.numbers('child'), *self.numbers('orphan')
            if not all(map(look_at, others)):
                self.faults.append('a process outside the job has ended')

    def clear(self, lines):
        send(signal.SIGKILL, *self.processes(lines), *self.numbers('child'), *self.numbers('orphan'), -self.starter)
        if self.terminal is None:
            self.process.wait()
        else:
            os.close(self.terminal)
            os.waitpid(self.starter, 0)


def await_search(host, near):
    """The lock of a job that has ended is freed only after the supervisor has searched for workers."""
    subprocess.run(['sh', '-ec', 'mkdir "$0"; exit', f'{host.root}/locks/probe'], start_new_session=True, check=True)
    sync(near.root)
    wait_until(lambda: not os.path.exists(f'{near.root}/locks/probe'), 'the supervisor has searched')


def run_batch(world, numbered):
    hosts = {'calm': world.host('calm', 1, 'session_timeout=600'),
             'mount-stop': world.host('stopped', 1, 'session_timeout=600'),
             'cut': world.host('cut', 1, 'session_timeout=8', is_remote=True)}
    locks = f'{world.near.root}/locks'
    cases = []
    for number, values in numbered:
        cases.append(Case(number, values, hosts.get(values.end, hosts['calm'])))
        wait_until(cases[-1].has_begun, f'{values} works; see {cases[-1].folder}')
    time.sleep(0.2)  # duration: a leader of a session that is younger could be a step of a daemon's start
    for host in hosts.values():
        await_search(host, world.near)

    def contend_until(condition, what):
        def step():
            names = set(os.listdir(locks))
            for case in cases:
                case.contend(locks, names)
            return condition()
        wait_until(step, what)

    def are_free_or_late():
        lines = command_lines()
        for case in cases:
            case.note_end(lines)
        return all(case.is_taken or case.is_late() for case in cases)

    lines = command_lines()
    hosts['cut'].link.stall()
    hosts['mount-stop'].holder.terminate()
    for case in cases:
        case.end(lines)
    # duration: su gives its child 2 s
    until = time.monotonic() + 3
    contend_until(lambda: time.monotonic() > until and all(case.is_taken for case in cases if case.values.end in hosts),
                  'the jobs of the stopped and the cut host have lost their locks')
    until = time.monotonic() + 0.3  # duration: a worker that still runs beats again
    contend_until(lambda: time.monotonic() > until, 'the workers have had their time')
    for case in cases:
        write(f'{case.folder}/end', b'')
    contend_until(are_free_or_late, 'the jobs end')
    assert hosts['mount-stop'].holder.wait(PATIENCE) == 0
    hosts['cut'].link.heal()
    lines = command_lines()
    for case in cases:
        case.judge()
        if case.is_taken:
            os.rmdir(f'{locks}/{case.name}')
        else:
            case.faults.append('the lock has outlived the job')
        case.clear(lines)
    for name in 'mount-stop', 'cut':
        hosts[name].unmount()
    return cases


def pairs_of(values):
    return set(itertools.combinations(enumerate(values), 2))


def cover_pairs(draw):
    """Greedily adds the best of some random cases that have one of the missing pairs."""
    missing = {((i, a), (j, b)) for (i, first), (j, second) in itertools.combinations(enumerate(DIMENSIONS), 2)
               for a in first for b in second}
    while missing:
        fixed = dict(min(missing))
        candidates = [Values(*(fixed.get(i) or draw.choice(row) for i, row in enumerate(DIMENSIONS))) for _ in range(100)]
        best = max(candidates, key=lambda values: len(pairs_of(values) & missing))
        missing -= pairs_of(best)
        yield best


def main(seed, count=None):
    multiprocessing.set_start_method('fork')
    os.umask(0)
    draw = random.Random(int(seed))
    chosen = [Values(*map(draw.choice, DIMENSIONS)) for _ in range(int(count))] if count else list(cover_pairs(draw))
    draw.shuffle(chosen)
    world = World()  # Its processes and mounts end with the namespaces.
    del world.replicas[1:]
    world.heal()
    world.near = world.host('near', 1, 'session_timeout=600')
    make_locks(world, 'locks')
    numbered = list(enumerate(chosen))
    cases = []
    for first in range(0, len(numbered), BATCH):
        for case in run_batch(world, numbered[first:first + BATCH]):
            cases.append(case)
            for fault in case.faults:
                print(f'{case.name} {case.values}: {fault}', flush=True)
    for host in world.hosts.values():
        host.expect_no_crash()
    failed = sum(bool(case.faults) for case in cases)
    print(f'SEED={seed}: {len(cases)} cases, {sum(case.is_excused for case in cases)} with a detached worker, {failed} failed')
    sys.exit(failed > 0)


main(*sys.argv[1:])
