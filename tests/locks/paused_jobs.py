# SPDX-License-Identifier: Apache-2.0
"""paused_jobs.py CASE: the cases of paused_jobs.bats. They use the hosts of tests/promises."""
import multiprocessing
import os
import re
import signal
import subprocess
import sys

from jobs import make_locks
from world import BIN, PATIENCE, T, World, is_blocked, read, wait_until, write

# Each runs the shell's text $BODY under the lock $NAME.
FORMS = {
    'flock': 'exec flock $Q/$NAME bash -c "$BODY"',
    'descriptor': 'exec 9>$Q/$NAME; flock 9; eval "$BODY"',
    'mkdir': 'mkdir $Q/locks/$NAME; eval "$BODY"',
    'through-mount': 'exec quorumctl lock $Q/$NAME -- bash -c "$BODY"',
    'own-session': 'exec quorumctl --server $SERVER lock --session-timeout 12 /$NAME -- bash -c "$BODY"',
}


def start(world, name, script, body='', **more):
    names = {'Q': world.near.root, 'NAME': name, 'BODY': body, 'SERVER': f'unix:{world.replicas[0].socket}',
             'PATH': f'{BIN}:{os.environ["PATH"]}'}
    with open(f'{T}/{name}.said', 'w') as said:
        return subprocess.Popen(['bash', '-c', script], stdin=subprocess.DEVNULL, stderr=said, cwd='/', start_new_session=True,
                                env={**os.environ, **names}, **more)


def pid_of(name):
    """Waits for the process that has written its id to $T/$NAME.pid."""
    wait_until(lambda: os.path.exists(f'{T}/{name}.pid') and read(f'{T}/{name}.pid').endswith(b'\n'), f'{name} has begun')
    return int(read(f'{T}/{name}.pid'))


def field(pid, key):
    return re.search(rf'\n{key}:\t(.*)', read(f'/proc/{pid}/status').decode())[1]


def await_state(pids, state):
    for pid in pids:
        wait_until(lambda pid=pid: state in field(pid, 'State'), f'{pid} is in the state {state}')


def expect_status(jobs, wanted):
    for name, job in jobs.items():
        assert job.wait(PATIENCE) in wanted, (name, job.returncode, read(f'{T}/{name}.said'))


def python(line):
    return f'echo $BASHPID >$T/$NAME.pid; exec {sys.executable} -ISu -c \'{line}\''


def output(world):
    """The pipe stays full, so the second pause meets the rest of the call."""
    body = python('import sys; sys.stdout.write("".join(map(str, range(200000))))')
    jobs = {name: start(world, name, script, body, stdout=subprocess.PIPE, bufsize=0) for name, script in FORMS.items()}
    first = {name: job.stdout.read(1) for name, job in jobs.items()}
    writers = [pid_of(name) for name in jobs]
    for _ in range(2):
        await_state(writers, 'sleeping')
        world.replicas[0].end()
        await_state(writers, 'tracing stop')
        world.heal()
    for name, job in jobs.items():
        assert first[name] + job.communicate(timeout=PATIENCE)[0] == ''.join(map(str, range(200000))).encode(), name
    expect_status(jobs, {0})


def unmendable(world):
    reader = python('import socket; a, b = socket.socketpair(); a.send(b"x"); b.recvmsg(2, 64, socket.MSG_WAITALL)')
    jobs = {name: start(world, name, script, f'({reader}); sleep 1000') for name, script in FORMS.items()}
    await_state([pid_of(name) for name in jobs], 'sleeping')
    world.replicas[0].end()
    expect_status(jobs, {123, -signal.SIGTERM, -signal.SIGKILL})
    assert b'the job cannot be paused' in read(f'{T}/flock.said')


def parent_of(pid):
    return int(field(pid, 'PPid'))


def expire(timeout):
    os.kill(timeout, signal.SIGALRM)


def inner_timeout(world):
    """The steps differ in what the tracer can learn of their signal's sender."""
    write(f'{T}/step', b'read -r pid _ </proc/self/stat; echo $pid >$T/$NAME.pid; eval "$1"')
    sleeps = 'sh $T/step "exec sleep 1000"'
    steps = {name: (name, f'timeout 1h {sleeps}') for name in FORMS}
    steps['foreground'] = 'mkdir', f'timeout --foreground 1h {sleeps}'
    steps['blocked'] = 'flock', 'timeout 1h sh $T/step \'read -r _ <$T/outage; exec mkdir $Q/dir\''
    steps['namespace'] = 'flock', f'unshare --pid --fork timeout 1h {sleeps}'
    os.mkfifo(f'{T}/outage')
    jobs = {name: start(world, name, FORMS[form], f'trap ": >$T/$NAME.trap" EXIT; {step}; exit $(($? - 100))')
            for name, (form, step) in steps.items()}
    pids = {name: pid_of(name) for name in jobs}
    witness = start(world, 'witness', FORMS['flock'], 'exec sh $T/step "exec sleep 1000"')
    pid_of('witness')
    world.replicas[0].end()
    write(f'{T}/outage', b'\n')
    wait_until(lambda: is_blocked(pids['blocked']), 'the step waits for the mount')
    await_state([pid_of('witness'), *(pid for name, pid in pids.items() if name != 'blocked')], 'tracing stop')
    wait_until(lambda: field(pids['blocked'], 'TracerPid') != '0', 'the waiting step is paused')
    for pid in pids.values():
        expire(parent_of(pid))
        wait_until(lambda pid=pid: int(field(pid, 'ShdPnd'), 16) >> (signal.SIGTERM - 1) & 1, 'the step has got TERM')
    witness.terminate()  # The round that notices this has seen the other signals too.
    assert witness.wait(PATIENCE) == -signal.SIGKILL
    world.heal()
    expect_status(jobs, {24})
    assert all(os.path.exists(f'{T}/{name}.trap') for name in jobs)


def outer_signals(world):
    write(f'{T}/step', b'echo $$ >$T/$NAME.pid; exec sleep 1000')
    body = 'trap ": >$T/handler" TERM; timeout 1h sh $T/step; exit'
    wrapped = {f'around-{name}': start(world, f'around-{name}', f"exec timeout 1h bash -c '{script}'", body) for name, script in FORMS.items()}
    # This timeout(1) shares the process group of the job, and does not lead it.
    caller = start(world, 'foreground', f"timeout --foreground 1h bash -c '{FORMS['mkdir']}'; exit", body)
    steps = {name: start(world, name, script, body) for name, script in FORMS.items()}
    command = start(world, 'command', 'exec quorumctl lock $Q/$NAME -- timeout 1h sh $T/step')
    pids = {name: pid_of(name) for name in (*wrapped, *steps, 'command', 'foreground')}
    world.replicas[0].end()
    await_state(pids.values(), 'tracing stop')
    for job in wrapped.values():
        expire(job.pid)
    expire(int(read(f'/proc/{caller.pid}/task/{caller.pid}/children')))
    for name in steps:
        os.kill(pids[name], signal.SIGTERM)
    # The kernel drops a second TERM while the first is pending.
    expire(parent_of(pids['command']))
    wait_until(lambda: int(field(pids['command'], 'ShdPnd'), 16) != 0, 'the step has got TERM')
    command.terminate()
    for name, pid in pids.items():
        wait_until(lambda pid=pid: not os.path.exists(f'/proc/{pid}'), f'the step of {name} has ended')
    world.heal()
    expect_status({**wrapped, **steps, 'command': command}, {123, 124, 137, -signal.SIGKILL})
    assert not os.path.exists(f'{T}/handler')


def main(case):
    multiprocessing.set_start_method('fork')
    world = World()  # Its processes and mounts end with the namespaces.
    del world.replicas[1:]
    world.heal()
    world.near = world.host('near', 1, 'session_timeout=12')
    make_locks(world, 'locks')
    globals()[case](world)
    world.near.expect_no_crash()


main(*sys.argv[1:])
