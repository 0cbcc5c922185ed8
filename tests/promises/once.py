# SPDX-License-Identifier: Apache-2.0
"""Without --retries, `quorumctl once` runs no tick twice. It skips no tick while all callers of that tick exit with 0 or 75.

Jobs and callers write to logs on the local disk, and only those are judged. A guest is a user who reaches nothing but a mount,
and whom that mount cannot see. A scene has one of the severe troubles, or each with ONCE_TROUBLES=all.
"""
import collections
import contextlib
import os
import shutil
import signal
import subprocess
import time

import journal
from jobs import send
from program import Program
from ticks import in_tick
from world import BIN, NOBODY, ON_KERNEL, PATIENCE, T, append, error_of, read, wait_until, write

HAS_ALL_TROUBLES = NEEDS_SMALL_DISK = os.environ.get('ONCE_TROUBLES') == 'all'
TICK_SECONDS = 0.6
SESSION = 4  # seconds, of the mount in a scene
FAILED, SKIPPED, BUSY = 3, 75, 122


class Job:
    """A cron job with the record `path` in the tree. Each fourth tick fails."""

    def __init__(self, path):
        self.path = path
        self.runs, self.exits = (f'{T}/once-{path.replace("/", "-")}.{kind}' for kind in ('runs', 'exits'))
        self.began = time.time()
        for log in self.runs, self.exits:
            write(log, b'')

    def await_tick(self) -> int:
        tick, elapsed = divmod(time.time() - self.began, TICK_SECONDS)
        time.sleep(TICK_SECONDS - elapsed)  # pace
        return int(tick) + 1

    def call(self, host, tick, *options, is_guest=False):
        script = f'echo {tick} >>{self.runs}; exit {0 if tick % 4 else FAILED}'
        line = [f'{T}/quorumctl', 'once', '--per', '1h', *options, f'{host.root}/{self.path}', '--', 'sh', '-c', script]
        if is_guest:
            hide = ''.join(f'mount --bind /dev/null {server.removeprefix("unix:")}; ' for server in host.servers.split(','))
            line = ['unshare', '--mount', '--propagation', 'slave', 'sh', '-ec', hide + 'exec "$@"', 'sh',
                    'setpriv', f'--reuid={NOBODY}', f'--regid={NOBODY}', '--clear-groups', *line]
        return subprocess.Popen(line, env=in_tick(int(self.began) - tick), cwd='/', stdin=subprocess.DEVNULL,
                                stderr=subprocess.PIPE, start_new_session=True)

    def collect(self, tick, caller) -> int:
        said = caller.communicate(timeout=4 * PATIENCE)[1]
        journal.note('once', f'tick {tick}: status {caller.returncode} {said}')
        assert said or caller.returncode in (0, FAILED, SKIPPED, -signal.SIGKILL), f'status {caller.returncode} without a message'
        append(self.exits, f'{tick} {caller.returncode}\n'.encode())
        return caller.returncode

    def count_runs(self):
        return collections.Counter(map(int, read(self.runs).split()))

    def judge(self):
        runs, statuses = self.count_runs(), collections.defaultdict(list)
        for line in read(self.exits).splitlines():
            tick, status = map(int, line.split())
            statuses[tick].append(status)
        for tick, found in statuses.items():
            assert runs[tick] <= 1, f'tick {tick} of {self.path} has run {runs[tick]} times'
            assert runs[tick] or set(found) != {SKIPPED}, f'all callers have skipped tick {tick} of {self.path}'
            assert found.count(0) <= runs[tick], f'a caller of tick {tick} of {self.path} exited with 0 without a run'


def prepare(directory):
    shutil.copy(f'{BIN}/quorumctl', f'{T}/quorumctl.new')  # Users may be unable to reach the build.
    os.rename(f'{T}/quorumctl.new', f'{T}/quorumctl')
    Cron.job = Job(os.path.relpath(f'{directory}/runs', f'{T}/near'))


class Cron(Program):
    hosts = ('near', 'far', 'container', 'user')
    job = None

    def step(self):
        tick = self.job.await_tick()
        if self.random.random() < 0.6:  # Otherwise the nearest host would win each tick.
            status = self.job.collect(tick, self.job.call(self.host, tick, is_guest=self.host.name == 'container'))
            assert status in (0, FAILED, SKIPPED, BUSY), f'tick {tick} has the status {status}'

    def check(self):
        self.job.judge()


# ---- severe troubles ----

def children_of(pid):
    try:
        return [int(child) for child in read(f'/proc/{pid}/task/{pid}/children').split()]
    except (FileNotFoundError, ProcessLookupError):
        return []


def serving_process(host):
    supervisor = children_of(host.holder.pid)[0] if host.under else host.holder.pid
    return children_of(supervisor)[0]


def processes_of(callers):
    return [pid for _, caller in callers if caller.poll() is None for pid in (caller.pid, *children_of(caller.pid))]


@contextlib.contextmanager
def frozen(pids):
    send(signal.SIGSTOP, *pids)
    try:
        yield
    finally:
        send(signal.SIGCONT, *reversed(pids))


# Each begins a trouble, and may return a context in which it lasts. world.heal ends the others.

def cut(_, host, __):
    host.link.stall()


def outage(world, *_):
    for replica in world.replicas[1:]:
        replica.end()


def crash_mount(_, host, __):
    send(signal.SIGKILL, serving_process(host))


def freeze_mount(_, host, __):
    return frozen([serving_process(host)])


def kill_callers(_, __, callers):
    send(signal.SIGKILL, *processes_of(callers))


def freeze_callers(_, __, callers):
    return frozen(processes_of(callers))


@contextlib.contextmanager
def full_disk(world, *_):
    probe = f'{world.near.root}/probe'
    with world.known_full_disk(probe):
        yield
    wait_until(lambda: error_of(write, probe, b'x' * 4096) == 0, 'the disks have room')


TROUBLES = [cut, outage, crash_mount, freeze_mount, kill_callers, freeze_callers]


def try_callers(world, host, job, random, trouble):
    journal.note('scene', f'once: {trouble.__name__}')
    world.troubles[f'once.{trouble.__name__}'] += 1
    callers = []

    def start_tick():
        tick = job.await_tick()
        for is_guest in random.choice([(True,), (True, True), (True, False)]):
            callers.append((tick, job.call(host, tick, '--timeout', random.choice(['2', '60']), is_guest=is_guest)))
        return tick

    def guest_runs_a_tick():
        tick = job.await_tick()
        job.collect(tick, job.call(host, tick, is_guest=True))
        return job.count_runs()[tick]

    host.link.delay(0.02)  # A call then takes about a tick, so the trouble meets each of its steps.
    ticks = [start_tick(), start_tick()]
    time.sleep(random.uniform(0, TICK_SECONDS))  # pace
    with trouble(world, host, callers) or contextlib.nullcontext():
        ticks.append(start_tick())
        time.sleep(random.choice([2, 2 * SESSION]))  # duration: longer than the mount's timeo, or than all sessions
        late = random.choice(ticks)
        callers.append((late, job.call(world.near, late)))
    world.heal()
    for tick, caller in callers:
        job.collect(tick, caller)
    wait_until(guest_runs_a_tick, 'the job runs again')
    job.judge()


def host_of_callers_fails(world, path, random):
    # LeakSanitizer cannot find the threads in the /proc of another pid namespace.
    no_leak_check = ['env', 'LSAN_OPTIONS=detect_leaks=0']
    host = world.host('blind', 1, f'timeo=1,session_timeout={SESSION}', is_remote=True,
                      under=[] if ON_KERNEL else ['unshare', '--pid', '--fork', '--kill-child', *no_leak_check])
    for trouble in [*TROUBLES, full_disk] if HAS_ALL_TROUBLES else [random.choice(TROUBLES)]:
        try_callers(world, host, Job(f'{path}/{trouble.__name__}'), random, trouble)
    host.unmount()


SCENES = [host_of_callers_fails]
