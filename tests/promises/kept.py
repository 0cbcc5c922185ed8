# SPDX-License-Identifier: Apache-2.0
"""With default options, programs without a lock go through outages and lost sessions unharmed, and nothing passes a lost lock.

A scene starts writers and holders on a host of its own, and causes one trouble. Each writer counts its steps, and the tree must
then have each step exactly once. Each holder tries to write during the trouble. If the session ends, another host takes its lock
and writes, and that content must stay. KEPT_TROUBLES=all plays every trouble in turn.
"""
import fcntl
import multiprocessing
import os
import subprocess
import time

import journal
from world import PATIENCE, error_of, read, sync, wait_until, write

TIMEO = 10  # seconds: the default
LARGE = 3 << 20  # needs an upload


def lines(count):
    return b''.join(b'%d\n' % number for number in range(1, count + 1))


# ---- writers: each is sent the number of its next step, and None at its end ----

def append_to_open_file(path):
    with open(path, 'ab', 0) as file:
        while number := (yield):
            file.write(b'%d\n' % number)


def append_and_close(path):
    while number := (yield):
        write(path, b'%d\n' % number, 'ab')


def write_to_open_file(path):
    with open(path, 'wb', 0) as file:
        while number := (yield):
            file.write(b'%d\n' % number)


def replace_by_rename(path):
    """Each of these calls fails if it is applied twice."""
    while number := (yield):
        os.mkdir(f'{path}.dir')
        write(f'{path}.dir/new', lines(number), 'xb')
        os.rename(f'{path}.dir/new', path)
        os.rmdir(f'{path}.dir')


def rewrite_large_file(path):
    while number := (yield):
        write(path, lines(number).ljust(LARGE, b' '))
        time.sleep(0.2)  # pace


WRITERS = [append_to_open_file, append_and_close, write_to_open_file, replace_by_rename, rewrite_large_file]


def run_writer(writer, path, steps, stop):
    work = writer(path)
    next(work)
    while not stop.wait(0.02):  # pace
        work.send(steps.value + 1)
        steps.value += 1
    next(work, None)


def append_when_told(path, ready, go, stop):
    """Gives each scene a change that is applied, and whose answer is lost."""
    with open(path, 'ab', 0) as file:
        file.write(lines(1))
        os.fsync(file.fileno())
        ready.set()
        go.wait()
        file.write(b'2\n')
        stop.wait()


# ---- holders: each yields once it is prepared, and goes on in the trouble ----

def open_in_trouble(path):
    yield
    write(path, b'holder')


def close_in_trouble(path):
    with open(path, 'wb', 0) as file:
        file.write(b'holder')
        yield


def rename_in_trouble(path):
    write(f'{path}.new', b'holder')
    yield
    os.rename(f'{path}.new', path)


def start_child_in_trouble(path):
    yield
    subprocess.run(['sh', '-c', 'printf holder >$0', path], start_new_session=True, stderr=subprocess.DEVNULL)


HOLDERS = [open_in_trouble, close_in_trouble, rename_in_trouble, start_child_in_trouble]


def lock(path):
    """Locks one byte, as SQLite does. That makes no job, so only the fence stops the holder."""
    file = open(f'{path}.lock', 'ab')
    fcntl.lockf(file, fcntl.LOCK_EX, 1, 100)
    return file


def run_holder(holder, path, ready, go):
    held = lock(path)
    work = holder(path)
    next(work)
    ready.set()
    go.wait()
    error_of(next, work, None)
    error_of(held.close)


def take_over(near):
    for holder in HOLDERS:
        with lock(f'{near}/{holder.__name__}'):
            write(f'{near}/{holder.__name__}', b'next')


# ---- troubles: each begins with a stalled link. `near` is the scene's directory on another host. ----

def kill_session(world, host, near, _):
    """To the tree, this is the same entry as an expiry."""
    world.replicas[0].ctl('session', 'kill', host.status('session'))
    take_over(near)


def kill_session_and_leader(world, host, near, random):
    kill_session(world, host, near, random)
    world.replicas[int(world.near.status('leader')) - 1].end()


def kill_two_sessions(world, host, near, random):
    """The second try of a change may lose its answer too."""
    first = host.status('session')
    kill_session(world, host, near, random)
    host.link.break_connections()
    host.link.heal()
    host.link.delay(0.05)
    wait_until(lambda: host.status('session') not in (first, '0'), 'the mount has a new session')
    host.link.deafen()
    time.sleep(0.3)  # duration: the repeated changes arrive
    host.link.stall()
    kill_session(world, host, near, random)


def cut_beyond_session(world, host, near, _):
    take_over(near)  # waits for a minute


def outage(world, host, near, random):
    for replica in random.sample(world.replicas, random.choice([2, 3])):
        replica.end()
    host.link.break_connections()
    host.link.heal()
    time.sleep(TIMEO + 3)  # duration: the calls that give up have done so


WEIGHTS = {kill_session: 20, kill_session_and_leader: 10, kill_two_sessions: 10, outage: 2, cut_beyond_session: 1}
SHORT = [kill_session, kill_session_and_leader, kill_two_sessions]


class Scene:
    """Its programs are processes, because a child of this one would close their files, and so wait for their publish."""

    def __init__(self, host, path):
        self.processes, self.go, self.stop = {}, multiprocessing.Event(), multiprocessing.Event()
        self.steps = {writer.__name__: multiprocessing.RawValue('i') for writer in WRITERS}
        self.append, ready = multiprocessing.Event(), [multiprocessing.Event() for _ in range(len(HOLDERS) + 1)]
        directory = f'{host.root}/{path}'
        for writer in WRITERS:
            self.start(writer.__name__, run_writer, writer, f'{directory}/{writer.__name__}', self.steps[writer.__name__], self.stop)
        for holder, event in zip(HOLDERS, ready):
            self.start(holder.__name__, run_holder, holder, f'{directory}/{holder.__name__}', event, self.go)
        self.start('unanswered', append_when_told, f'{directory}/unanswered', ready[-1], self.append, self.stop)
        wait_until(lambda: all(event.is_set() for event in ready) and all(steps.value for steps in self.steps.values()),
                   'all programs are at work')

    def start(self, name, function, *arguments):
        self.processes[name] = multiprocessing.Process(target=function, args=arguments, daemon=True)
        self.processes[name].start()

    def end(self):
        self.stop.set()
        for process in self.processes.values():
            process.join(PATIENCE)


def try_kept_writes(world, path, trouble, random):
    journal.note('scene', trouble.__name__)
    path = f'{path}/{trouble.__name__}'
    near = f'{world.near.root}/{path}'
    os.mkdir(near)
    host = world.host('kept', random.randint(1, 3), 'rw', is_remote=True)
    sync(host.root)
    scene = Scene(host, path)

    host.link.deafen()
    scene.append.set()
    wait_until(lambda: read(f'{near}/unanswered') == lines(2), 'an append has arrived without an answer')
    host.link.stall()
    scene.go.set()
    time.sleep(0.3)  # duration: the calls of the holders reach their mount
    trouble(world, host, near, random)
    host.link.break_connections()
    world.heal()
    scene.end()
    sync(host.root)
    sync(world.near.root)

    assert read(f'{near}/unanswered') == lines(2), 'an append is not stored exactly once'
    for name, process in scene.processes.items():
        assert process.exitcode == 0, f'{name} has ended with {process.exitcode}'
    for name, steps in scene.steps.items():
        assert read(f'{near}/{name}').rstrip(b' ') == lines(steps.value), f'a step of {name} is not stored exactly once'
    for holder in HOLDERS:
        found = read(f'{near}/{holder.__name__}')
        if trouble is outage:
            assert found == b'holder', f'{holder.__name__} has lost its write under a valid lock'
        else:
            assert found == b'next', f'{holder.__name__} has passed a lost lock'
    host.expect_no_crash()
    host.unmount()


def host_is_cut_off(world, path, random):
    if os.environ.get('KEPT_TROUBLES') == 'all':
        troubles = list(WEIGHTS)
    elif path.startswith('0/'):  # Every run plays all scenes in its first round.
        troubles = [random.choice(SHORT)]
    else:
        troubles = random.choices(list(WEIGHTS), WEIGHTS.values())
    for trouble in troubles:
        try_kept_writes(world, path, trouble, random)


SCENES = [host_is_cut_off]
