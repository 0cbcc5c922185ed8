# SPDX-License-Identifier: Apache-2.0
"""former_boot.py CASE: the cases of former_boot.bats. A time namespace gives a mount a kernel that has just booted."""
import json
import multiprocessing
import signal
import sys
import time

from jobs import WORK, Job, make_locks
from world import BIN, PATIENCE, World, is_blocked, wait_until

TRIES = {
    'flock': 'exec flock -n "$LOCK" true',
    'locks/flock': 'exec flock -n "$LOCK" true',
    'range': f'exec {sys.executable} -Sc "import fcntl; fcntl.lockf(open(\'$LOCK\', \'a\'), fcntl.LOCK_EX | fcntl.LOCK_NB, 1)"',
}


def boot(world, name, options):
    time.sleep(2)  # duration: the boot counts in whole seconds, and must follow the locks
    uptime = int(time.clock_gettime(time.CLOCK_BOOTTIME))
    return world.host(name, 1, options, under=['unshare', '--time', f'--boottime=-{uptime}', '--fork', '--kill-child'])


def hold(host, name, script='flock "$LOCK" ' + WORK):
    job = Job(host, name, script)
    job.expect_to_work()
    return job


def own_lock(world):
    options = 'name=web1,session_timeout=12'
    old = world.host('old', 1, options, is_remote=True)
    for name in 'flock', 'locks/flock', 'command':
        hold(old, name)
    hold(old, 'range', f'exec {sys.executable} -Sc "import fcntl, subprocess, sys; f = open(\'$LOCK\', \'a\'); '
                       'fcntl.lockf(f, fcntl.LOCK_EX, 1); subprocess.run([\'bash\', \'-c\', sys.argv[1]])" "$WORK"')
    new = boot(world, 'new', options)
    old.link.stall()
    tries = [Job(new, name, script) for name, script in TRIES.items()]
    tries.append(Job(new, 'command', f'{BIN}/quorumctl lock --nowait "$LOCK" -- true'))
    ended = Job(new, 'flock', TRIES['flock'])
    wait_until(lambda: is_blocked(ended.process.pid), 'the try is in the mount')
    time.sleep(5)  # duration: the first leader's timeout is partly over
    ended.process.terminate()
    assert ended.process.wait(PATIENCE) == -signal.SIGTERM
    world.replicas[0].end()
    time.sleep(1)  # duration: of the outage
    world.replicas[0].start()
    statuses = [job.process.wait(PATIENCE) for job in tries]
    assert not any(statuses), statuses


def other_rivals(world):
    options = 'name=web1,session_timeout=600'
    old = world.host('old', 1, options)
    hold(world.near, 'foreign')
    hold(old, 'own')
    for host in old, world.near:
        hold(host, 'shared', 'flock -s "$LOCK" ' + WORK)
    new = boot(world, 'new', options)
    hold(old, 'later')
    for host, name in (new, 'foreign'), (new, 'shared'), (new, 'later'), (world.host('second', 1, options), 'own'):
        assert Job(host, name, TRIES['flock']).process.wait(PATIENCE) == 1, name


def clone(world):
    holder = hold(world.host('original', 1, 'name=web1,session_timeout=600'), 'flock')
    copy = boot(world, 'clone', 'name=web1,session_timeout=4')
    assert Job(copy, 'flock', TRIES['flock']).process.wait(PATIENCE) == 1
    holder.expect_to_work()
    assert len(json.loads(world.replicas[0].ctl('--json', 'locks', '/flock'))['locks']) == 1


def main(case):
    multiprocessing.set_start_method('fork')
    world = World()  # Its processes and mounts end with the namespaces.
    del world.replicas[1:]
    world.heal()
    world.near = world.host('near', 1, 'session_timeout=600')
    make_locks(world, 'locks')
    globals()[case](world)
    for host in world.hosts.values():
        host.expect_no_crash()


main(*sys.argv[1:])
