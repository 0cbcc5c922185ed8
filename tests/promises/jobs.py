# SPDX-License-Identifier: Apache-2.0
"""Two jobs never run under one lock, in a lock directory or outside, whatever happens to the host of the first.

Each job appends its name to a file on the local disk while it works, so the order of the lines is the order of the work.
The mounts send signals, so this runs only in a pid namespace of its own.
"""
import contextlib
import ctypes
import errno
import fcntl
import itertools
import os
import re
import signal
import subprocess
import time

import journal
from world import LIBC, T, error_of, read, sync, wait_until

# The default options, but for a shorter session. JOB_SESSION=60 takes the default one, and needs SLOWNESS=4.
OPTIONS = f'session_timeout={os.environ.get("JOB_SESSION", 8)}'

MKDIR = 'until mkdir "$LOCK"; do sleep 0.1; done; '
NOCLOBBER = 'until (set -C; : >"$LOCK"); do sleep 0.1; done; '
FLOCK = 'exec 9>>"$LOCK"; flock 9 || exit; '
WORK = 'bash -c "$WORK"; exit'
DEAF = 'bash -c "trap \'\' TERM; $WORK"; exit'
KINDS = {
    'mkdir': MKDIR + WORK,
    'trap': MKDIR + 'trap \'rmdir "$LOCK"\' EXIT; ' + DEAF,
    'noclobber': NOCLOBBER + 'trap \'rm -f "$LOCK"\' EXIT; timeout 1h ' + DEAF,
    'flock': 'flock --close "$LOCK" timeout 1h ' + DEAF,
    'removing': FLOCK + 'trap \'flock -u 9; rm -f "$LOCK"\' EXIT; ' + DEAF,
    'opener': 'exec 9>>"$LOCK"; timeout 1h flock 9 || exit; ' + WORK,
}
GUARDED = 11  # The kinds with a node have 4 process groups, and those with flock(1) have 7 processes.
# Outside a lock directory. The work of each replaces its shell, so that the number of processes is known.
FAMILIES = {
    'command': 'exec flock "$LOCK" bash -c "trap \'\' TERM; $WORK"',
    'descriptor': 'exec 9>>"$LOCK"; flock 9 || exit; exec bash -c "$WORK"',
    'orphan': 'flock "$LOCK" sh -c \'bash -c "$WORK" &\'; until flock "$LOCK" true; do [ -d "${LOCK%/*}" ] || exit; sleep 0.1; done',
}
PROCESSES = 4  # `command` has two
NUMBERS = itertools.count()
SYS_PIDFD_GETFD = 438  # on all architectures


class Job:
    """A script in a process group of its own. $LOCK is its lock, and $WORK works for so many beats, or without end. A beat
    appends $NAME to $BEATS."""

    def __init__(self, host, lock, script, beats=10 ** 9):
        self.name = f'{host.name}-{next(NUMBERS)}'
        self.log = log_of(lock)
        # `read -t` on a pipe without data sleeps without starting a process.
        work = (f'exec 7<> <(:); for ((i = 0; i < {beats}; i++)); do echo {self.name} >>{self.log}; '
                'read -t 0.05 -u 7; done; true')
        self.process = subprocess.Popen(['bash', '-c', script], stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                                        env={**os.environ, 'LOCK': f'{host.root}/{lock}', 'WORK': work, 'BEATS': self.log,
                                             'NAME': self.name}, cwd='/',
                                        start_new_session=True, user=host.uid, group=host.uid)

    def beats(self):
        return read(self.log).decode().split().count(self.name)

    def has_ended(self):
        return self.process.poll() is not None

    def expect_to_work(self):
        before = self.beats()
        wait_until(lambda: self.beats() > before + 1, f'{self.name} works under {self.log}')

    def kill(self):
        """Ends the job's process group. The groups below it end with their mount, or with the pid namespace."""
        with contextlib.suppress(ProcessLookupError):
            if not self.has_ended():
                os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


def log_of(lock):
    path = f'{T}/beats-{lock.replace("/", "-")}'
    os.close(os.open(path, os.O_WRONLY | os.O_CREAT, 0o666))
    return path


def expect_no_overlap(lock):
    turns = [name for name, _ in itertools.groupby(read(log_of(lock)).decode().split())]
    assert len(turns) == len(set(turns)), f'two jobs have run under {lock}: {turns[-8:]}'


def make_locks(world, path):
    assert os.getppid() == 1, 'needs a pid namespace of its own'
    os.mkdir(f'{world.near.root}/{path}')
    wait_until(lambda: error_of(os.setxattr, f'{world.near.root}/{path}', 'user.znode.lifetime', b'lock') == 0,
               'the ensemble knows the lifetime lock')
    world.settle()


def serving_process(host):
    pid = host.holder.pid
    return int(read(f'/proc/{pid}/task/{pid}/children').split()[0])


def guarding_pipes(host):
    """The supervisor holds each group by three ends of pipes with O_ASYNC: two of its own, and one of the watchdog."""
    for name in os.listdir(f'/proc/{host.holder.pid}/fdinfo'):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            if int(read(f'/proc/{host.holder.pid}/fdinfo/{name}').split()[3], 8) & os.O_ASYNC:
                yield int(name)


def guarded_groups(host):
    """Counts each process of a family as a group."""
    return len(list(guarding_pipes(host))) // 3


def can_copy_descriptors():
    """Docker refuses the call that guarded_and_running needs."""
    return LIBC.syscall(SYS_PIDFD_GETFD, -1, 0, 0) < 0 and ctypes.get_errno() == errno.EBADF


def guarded_and_running(host):
    """Leaves out those that have ended, such as flock(1), which the supervisor notices only at its next search."""
    pidfd, owners = os.pidfd_open(host.holder.pid), set()
    for number in guarding_pipes(host):
        if (copy := LIBC.syscall(SYS_PIDFD_GETFD, pidfd, number, 0)) >= 0:
            owners.add(LIBC.fcntl(copy, fcntl.F_GETOWN))  # Python takes the negative id of a group for an error.
            os.close(copy)
    os.close(pidfd)
    return sum(owner != 0 and error_of(os.kill, owner, 0) == 0 for owner in owners)


def send(how, *pids):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, how)


# ---- troubles; each returns what must be done once the other host has the locks ----

def cut(_, host, __):
    host.link.stall()
    return host.link.heal


def outage(world, host, random):
    """The jobs are paused, and go on in the same session. A cut then pauses them again.

    The short session leaves one second for the pause. A mount that gets too little CPU in it must kill its jobs, and say so.
    tests/locks/pauses.bats insists on the pause.
    """
    start = len(read(f'{host.root}.log'))

    def has_logged(event):
        return re.search(rb'event=(%s|job_killed .*reason=(frozen|no_leader)) ' % event, read(f'{host.root}.log')[start:])
    for replica in random.sample(world.replicas, 2):
        replica.end()
    wait_until(lambda: has_logged(b'job_paused'), 'the lease ends')
    time.sleep(random.choice([0, 0, 1]))  # duration: the rest of the outage
    world.heal()
    wait_until(lambda: has_logged(b'job_resumed'), 'the jobs go on')
    return cut(world, host, random)


def stop(_, host, __):
    """A job that ignores SIGTERM would delay the stop for 20 s. The cut shortens that."""
    host.holder.terminate()
    time.sleep(1)  # duration: the jobs that obey hand their locks over
    host.link.stall()
    return host.link.heal


def crash(_, host, __):
    send(signal.SIGKILL, serving_process(host))


def kill_supervisor(_, host, __):
    serving = serving_process(host)
    host.holder.kill()
    return lambda: send(signal.SIGTERM, serving)


def kill_both(_, host, __):
    both = host.holder.pid, serving_process(host)
    send(signal.SIGSTOP, *both)  # Neither can react to the other's end.
    send(signal.SIGKILL, *both)


def freeze(_, host, __):
    serving = serving_process(host)
    send(signal.SIGSTOP, serving)
    return lambda: send(signal.SIGCONT, serving)


def freeze_both(_, host, __):
    serving = serving_process(host)
    send(signal.SIGSTOP, host.holder.pid, serving)
    return lambda: send(signal.SIGCONT, host.holder.pid, serving)


TROUBLES = [cut, outage, stop, crash, kill_supervisor, kill_both, freeze, freeze_both]


def again_and_again(script):
    """Like cron, this starts each run in a new session. A run that finds no mount does nothing."""
    quoted = script.replace("'", "'\\''")
    return f"while :; do [ -d \"${{LOCK%/*}}\" ] && WORK=${{WORK/echo /echo $((++run))-}} setsid -w bash -c '{quoted}'; sleep 0.1; done"


def try_jobs(world, path, random, trouble):
    journal.note('scene', f'jobs: {trouble.__name__}')
    world.troubles[f'jobs.{trouble.__name__}'] += 1
    first, second = (world.host(name, random.randint(1, 3), OPTIONS, is_remote=True) for name in ('first', 'second'))
    path = f'{path}/{trouble.__name__}'
    os.mkdir(f'{world.near.root}/{path}')
    make_locks(world, f'{path}/locks')
    kinds = {**{f'locks/{kind}': script for kind, script in KINDS.items()}, **FAMILIES}
    jobs = [Job(first, f'{path}/{kind}', script) for kind, script in kinds.items()]
    try:
        wait_until(lambda: all(job.beats() for job in jobs), 'the first jobs work')
        # A supervisor that dies takes only the groups with it that it has found.
        wait_until(lambda: guarded_and_running(first) == GUARDED + PROCESSES, 'the supervisor knows all groups')
        sync(second.root)
        waiters = [Job(second, f'{path}/{kind}', again_and_again(script), beats=20) for kind, script in kinds.items()]
        jobs += waiters
        # Short jobs of both hosts compete, so that the trouble also meets grants and releases.
        busy = {'locks/busy-mkdir': MKDIR + WORK, 'locks/busy-flock': FLOCK + WORK, 'busy-descriptor': FAMILIES['descriptor']}
        jobs += [Job(host, f'{path}/{name}', again_and_again(script), beats=3)
                 for host in (first, second) for name, script in busy.items()]
        time.sleep(random.uniform(0.2, 1))  # pace
        assert not any(second.name in read(job.log).decode() for job in waiters), 'a lock was free too early'
        heal = trouble(world, first, random)
        wait_until(lambda: all(read(job.log).count(job.name.encode()) > 5 for job in waiters), 'the second host works')
        if heal is not None:
            heal()
        wait_until(lambda: all(job.has_ended() for job in jobs[:len(kinds)]), 'the first jobs have ended')
    finally:
        for job in jobs:
            job.kill()
    for host in first, second:
        host.link.heal()
        host.unmount()  # It ends the last runs.
    for name in *kinds, *busy:
        expect_no_overlap(f'{path}/{name}')


def host_of_jobs_fails(world, path, random):
    """JOB_TROUBLES says how many different troubles the scene has."""
    if not can_copy_descriptors():
        world.troubles['jobs.left_out'] += 1
        return
    for trouble in random.sample(TROUBLES, int(os.environ.get('JOB_TROUBLES', 1))):
        try_jobs(world, path, random, trouble)


SCENES = [host_of_jobs_fails]
