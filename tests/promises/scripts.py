# SPDX-License-Identifier: Apache-2.0
"""A script that exits with 0 has written its data. This is a scene of the subject `data`.

Real scripts write a file under dash and bash. A trouble begins before their open, before their first write, or after it.
Only the exit status and the tree count:

1. After the status 0, the file has the new data. Excused is a script that ignores close(2), if its trouble began after its
   first write. The mount must then have logged the file's path, and counted the loss.
2. The safe forms have no such excuse.
3. No script destroys the good file.
4. An outage that the session outlasts fails no script.

DATA_SCRIPT_TROUBLES='cut full_quota' names the troubles; DATA_SCRIPTS says how many scripts run on each host at most.
"""
import collections
import contextlib
import itertools
import os
import re
import signal
import subprocess
import time

import journal
from jobs import send
from world import BIN, PATIENCE, T, error_of, read, sync, wait_until, write

NEEDS_SMALL_DISK = True
SCRIPTS_MAX = int(os.environ.get('DATA_SCRIPTS', 100))
OLD, NEW = b'old and good\n', b'new ' * 1500 + b'end\n'
OUTAGE_SECONDS = 14  # longer than timeo
FULL_SECONDS = 6  # longer than timeo on the hasty host
HASTY, PATIENT = 'session_timeout=8,timeo=4', 'session_timeout=120'
PHASES = 'start', 'open', 'write'
PLAYS = itertools.count()

# `at PHASE` waits for the trouble if the script has that phase, and `later` waits for its end. Like most programs, `gen`
# checks its writes, and exits without closing its output.
COMMANDS = {
    'at': '[ "$1" != "$PHASE" ] || { : >"$WAITS"; flock -s "$GATES/begun" true; }',
    'later': ': >"$WAITS.later"; flock -s "$GATES/over" true',
    'gen': 'at open; echo "$NEW" || exit; at write',
}

Way = collections.namedtuple('Way', 'script is_safe wanted phases', defaults=(False, NEW, PHASES))
WAYS = [
    Way('echo "$NEW" > f', phases=['start']),
    Way('echo x > f', wanted=b'x\n', phases=['start']),
    Way('echo "$NEW" >> f', wanted=OLD + NEW, phases=['start']),
    Way('cat > f <<END\n$NEW\nEND', phases=['start']),
    Way('sed -i "s/.*/$NEW/" f', phases=['start']),
    Way('gen > f'),
    Way('gen >> f', wanted=OLD + NEW),
    Way('exec > f || exit; at open; echo "$NEW" || exit; at write'),
    Way('gen | tee f > /dev/null', is_safe=True),
    Way('gen > f && sync -d f', is_safe=True),
    Way('gen > f && later && sync f', is_safe=True),
    Way('gen > f.new && mv f.new f', is_safe=True),
    Way('gen > f.new; later; mv f.new f', is_safe=True, phases=['open', 'write']),
    Way('gen >> f.new; later; mv f.new f', is_safe=True, phases=['open', 'write']),
    Way('t=$(mktemp f.XXXXXX) && gen > $t && later && chmod 644 $t && mv $t f', is_safe=True),
    Way('quorumctl lock L -- sh -c "gen > f; true"', is_safe=True, phases=['open', 'write']),
    Way('quorumctl lock L -- sh -c "exec > f; gen"', is_safe=True),
    Way('quorumctl lock L -- gen > f', is_safe=True),
]


class Script:
    def __init__(self, host, path, way, shell, phase):
        self.host, self.path, self.way, self.shell, self.phase = host, path, way, shell, phase
        self.waits = f'{T}/gates/{path.replace("/", ".")}'
        self.process = None

    def __str__(self):
        return f'`{self.way.script}` in {self.path} ({self.shell}, trouble at its {self.phase}, on {self.host.options})'

    def start(self):
        variables = {'PHASE': self.phase, 'WAITS': self.waits, 'GATES': f'{T}/gates', 'NEW': NEW[:-1].decode(),
                     'PATH': f'{T}/commands:{BIN}:{os.environ["PATH"]}'}
        with open(f'{self.waits}.errors', 'w') as errors:
            self.process = subprocess.Popen([self.shell, '-c', f'at start; {self.way.script}\nexit'], env=os.environ | variables,
                                            cwd=f'{self.host.root}/{self.path}', stdin=subprocess.DEVNULL, stdout=errors,
                                            stderr=errors, start_new_session=True)

    def has_ended(self):
        return self.process.poll() is not None

    def has_met_trouble(self):
        return self.has_ended() or os.path.exists(f'{self.waits}.later')

    def kill(self):
        if not self.has_ended():
            os.killpg(self.process.pid, signal.SIGKILL)


# ---- troubles; each lasts for its block ----

@contextlib.contextmanager
def full_disk(world, hosts, path):
    with world.known_full_disk(f'{world.near.root}/{path}/probe'):
        wait_until(lambda: all(os.statvfs(host.root).f_bavail == 0 for host in hosts), 'the followers know that')
        yield


@contextlib.contextmanager
def full_quota(world, _, path):
    os.setxattr(f'{world.near.root}/{path}', 'user.znode.quota.bytes', b'1')
    world.settle()
    yield
    os.removexattr(f'{world.near.root}/{path}', 'user.znode.quota.bytes')


@contextlib.contextmanager
def crash(_, hosts, __):
    for host in hosts:
        with host.crashed():
            pass
    yield


@contextlib.contextmanager
def cut(_, hosts, __):
    for host in hosts:
        host.link.stall()
    yield
    for host in hosts:
        host.link.break_connections()
        host.link.heal()


@contextlib.contextmanager
def no_majority(world, *_):
    pids = [replica.process.pid for replica in world.replicas[1:]]
    send(signal.SIGSTOP, *pids)
    yield
    send(signal.SIGCONT, *pids)


TROUBLES = {trouble.__name__: trouble for trouble in (full_disk, full_quota, crash, cut, no_majority)}
# There a crash restarts the mount, which changes no job's exit status. mount/lost_writes has the other forms.
if tuple(map(int, re.findall(r'\d+', os.uname().release)[:2])) < (6, 9):
    del TROUBLES['crash']
OUTAGES = 'cut', 'no_majority'


# ---- the rules ----

def losses_of(host):
    """Returns the paths that the mount's present process has logged."""
    log = read(f'{host.root}.log')[host.log_start:].decode()
    return [line.rpartition(' path=')[2] for line in log.splitlines() if ' event=lost_write ' in line]


def fault_of(script, found, trouble):
    status = script.process.returncode
    if found not in (OLD, script.way.wanted):
        return f'has destroyed the good file, which has {len(found)} bytes'
    if trouble in OUTAGES and script.host.options == PATIENT and 'quorumctl' not in script.way.script and (status or found == OLD):
        return 'has not outlasted the outage'
    if status != 0 or found == script.way.wanted:
        return None
    if script.way.is_safe or script.phase != 'write' or trouble == 'full_disk':
        return 'exits with 0, and its data is lost'
    if f'{script.host.root}/{script.path}/f' not in losses_of(script.host):
        return 'has lost its data, and the log does not say so'
    return None


def judge(world, hosts, scripts, trouble):
    for host in hosts:
        wait_until(lambda: host.status('unpublished') == '0', f'{host.name} has published everything')
        sync(host.root)
    sync(world.near.root)
    faults = [f'{script} {fault}; {read(f"{script.waits}.errors").decode()}' for script in scripts
              if (fault := fault_of(script, read(f'{world.near.root}/{script.path}/f'), trouble))]
    faults += [f'{host.name} has logged {len(losses_of(host))} losses, and counted {host.status("lost_closes")}'
               for host in hosts if len(losses_of(host)) != int(host.status('lost_closes'))]
    assert not faults, '\n'.join([f'after {trouble}:', *faults])


# ---- the scene ----

def make_scripts(world, hosts, path, random):
    cases = [(way, phase) for way in WAYS for phase in way.phases]
    scripts = [Script(host, f'{path}/{host.name}.{number}', way, random.choice(['dash', 'bash']), phase)
               for host in hosts for number, (way, phase) in enumerate(random.sample(cases, min(len(cases), SCRIPTS_MAX)))]
    for script in scripts:
        os.makedirs(f'{world.near.root}/{script.path}')
        write(f'{world.near.root}/{script.path}/f', OLD)
        write(f'{world.near.root}/{script.path}/L', b'')
    world.settle()
    return scripts


def close_gate(name):
    """The gate opens when the result is closed."""
    gate = open(f'{T}/gates/{name}', 'w')
    subprocess.run(['flock', '0'], stdin=gate, check=True)
    return gate


def try_scripts(world, path, random, trouble):
    journal.note('scene', f'scripts: {trouble}')
    world.troubles[f'scripts.{trouble}'] += 1
    path = f'{path}/scripts{next(PLAYS)}'
    hosts = [world.host(f'w{number}', number + 1, options, is_remote=True) for number, options in enumerate([HASTY, PATIENT])]
    for host in hosts:
        host.log_start = os.path.getsize(f'{host.root}.log')
    scripts = make_scripts(world, hosts, path, random)
    with close_gate('begun') as begun, close_gate('over') as over, contextlib.ExitStack() as running:
        for script in scripts:
            script.start()
            running.callback(script.kill)
            wait_until(lambda: os.path.exists(script.waits) or script.has_ended(), f'{script} waits')
        time.sleep(1.2)  # duration: for a second, a first write relies on its open
        with TROUBLES[trouble](world, hosts, path):
            begun.close()
            if trouble in OUTAGES:
                time.sleep(OUTAGE_SECONDS)  # duration: the outage
            elif trouble == 'full_disk':
                time.sleep(FULL_SECONDS)  # duration: the closes wait for room
            else:
                wait_until(lambda: all(script.has_met_trouble() for script in scripts), 'all scripts have met the trouble')
        for host in hosts:
            wait_until(lambda: error_of(write, f'{host.root}/{path}/probe', b'x') == 0, f'{host.name} takes writes again')
        over.close()
        for script in scripts:
            script.process.wait(PATIENCE)
    judge(world, hosts, scripts, trouble)
    for host in hosts:
        host.expect_no_crash()
        host.unmount()


def scripts_meet_troubles(world, path, random):
    for folder in 'commands', 'gates':
        os.makedirs(f'{T}/{folder}', exist_ok=True)
    for name, text in COMMANDS.items():
        write(f'{T}/commands/{name}', f'#!/bin/sh\n{text}\n'.encode())
        os.chmod(f'{T}/commands/{name}', 0o755)
    for trouble in os.environ.get('DATA_SCRIPT_TROUBLES', '').split() or random.sample(list(TROUBLES), len(TROUBLES)):
        try_scripts(world, path, random, trouble)


SCENES = [scripts_meet_troubles]
