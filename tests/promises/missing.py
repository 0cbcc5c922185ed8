# SPDX-License-Identifier: Apache-2.0
"""A program that has probed a missing name finds it after a barrier, a lock, or a later change, however the name has come.

Only a quiet directory is cached, so each name has a directory of its own, and the last round has made these.
"""
import contextlib
import fcntl
import multiprocessing
import os
import signal
import time

from program import Program
from world import append, read, sync, write

FLAGS = 60  # for each Maker; enough for a round
PROBES = 10  # in late_injection
# After a reload, a mount lends no name for a moment. Without this setting it would also wait for a quiet directory.
LENDING_SECONDS = 2.5 if os.environ.get('QUORUMFS_NAME_CACHE') == 'eager' else 0
# The number of names that each Maker has made. It reaches the readers outside the tree, like a message.
MADE = multiprocessing.RawArray('q', 2)


def make_directories(top):
    for place in range(2):
        for number in range(FLAGS):
            os.makedirs(f'{top}/{place}/{number}')
    for number in range(PROBES):
        os.makedirs(f'{top}/late/{number}')


def prepare(directory):
    coming = os.path.normpath(f'{directory}/../../missing')
    if not os.path.exists(coming):
        make_directories(coming)
    os.rename(coming, f'{directory}/flags')
    make_directories(coming)
    for place in range(2):
        MADE[place] = 0
        write(f'{directory}/announced{place}', b'')
        write(f'{directory}/lock{place}', b'')


def ways_to_make(host, flag, source):
    """Returns calls that each make the name `flag`, if the file `source` exists."""
    return [(write, flag, b'x'), (os.mkdir, flag), (os.symlink, '.', flag), (os.rename, source, flag), (os.link, source, flag),
            (write, f'{host.root}/.quorumfs/ctl', f'create {flag.removeprefix(host.root)}\n'.encode())]


class Maker(Program):
    hosts = ('near', 'far')
    pause = 0.1

    def step(self):
        number = MADE[self.place]
        if number == FLAGS:
            return
        flag, source = self.path(f'flags/{self.place}/{number}/flag'), self.path(f'source{self.place}')
        self.call(write, source, b'')
        self.call(*self.random.choice(ways_to_make(self.host, flag, source)))
        MADE[self.place] = number + 1
        self.call(append, self.path(f'announced{self.place}'), b'x')


def lock(path):
    with open(path, 'rb') as file:
        fcntl.flock(file, fcntl.LOCK_SH)


class Prober(Program):
    """Watches the Maker of the other host, or that of its own."""

    hosts = ('far', 'near', 'near')
    pause = 0.01

    def exists(self, number):
        return os.path.lexists(self.path(f'flags/{self.place % 2}/{number}/flag'))

    def step(self):
        maker = self.place % 2
        made = MADE[maker]
        way = self.random.choice(['barrier', 'lock'] + 4 * ['later change'])
        if way == 'later change':
            made = self.call(os.stat, self.path(f'announced{maker}')).st_size
        else:
            self.call(sync if way == 'barrier' else lock, self.path(f'lock{maker}'))
        assert made == 0 or self.exists(made - 1), f'flag {made - 1} is still missing after a {way}'
        self.exists(made)
        self.exists(made + 1)


def descendants(pid):
    for child in read(f'/proc/{pid}/task/{pid}/children').split():
        yield int(child)
        yield from descendants(int(child))


def workers(host):
    pids = [pid for pid in descendants(host.holder.pid) if read(f'/proc/{pid}/comm') == b'quorumfs-replay\n']
    assert pids, f'{host.name} has no workers'
    return pids


@contextlib.contextmanager
def stalled_injection(host):
    pids = workers(host)
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):  # The mount replaces a worker that seems stuck.
                os.kill(pid, signal.SIGCONT)


def probe_is_cached(host, name):
    before = int(host.status('requests'))
    assert not any(os.path.lexists(f'{host.root}/{name}') for _ in range(100))
    return int(host.status('requests')) - before < 100


def late_injection(world, path, random):
    """An injected creation also tells the kernel of the name, usually so soon that it would hide a missing recall."""
    lends_from = time.monotonic() + LENDING_SECONDS
    for number in range(PROBES):
        name, source = f'{path}/flags/late/{number}/flag', f'{world.far.root}/{path}/source'
        write(source, b'')
        sync(world.near.root)
        with stalled_injection(world.near):
            while not probe_is_cached(world.near, name) and time.monotonic() < lends_from:
                pass
            make, *arguments = random.choice(ways_to_make(world.far, f'{world.far.root}/{name}', source))
            make(*arguments)
            sync(world.near.root)
            assert os.path.lexists(f'{world.near.root}/{name}'), f'{name} is still missing after a barrier'


SCENES = [late_injection]
