# SPDX-License-Identifier: Apache-2.0
"""A program that has probed a missing name finds it after a barrier, a lock, or a later change, however the name has come.

Only a quiet directory is cached, so each name has a directory of its own, and the last round has made these.
"""
import fcntl
import multiprocessing
import os

from program import Program
from world import append, sync, write

FLAGS = 60  # for each Maker; enough for a round
# The number of names that each Maker has made. It reaches the readers outside the tree, like a message.
MADE = multiprocessing.RawArray('q', 2)


def make_directories(top):
    for place in range(2):
        for number in range(FLAGS):
            os.makedirs(f'{top}/{place}/{number}')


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


class Maker(Program):
    hosts = ('near', 'far')
    pause = 0.1

    def step(self):
        number = MADE[self.place]
        if number == FLAGS:
            return
        flag, source = self.path(f'flags/{self.place}/{number}/flag'), self.path(f'source{self.place}')
        self.call(write, source, b'')
        self.call(*self.random.choice([
            (write, flag, b'x'), (os.mkdir, flag), (os.symlink, '.', flag), (os.rename, source, flag), (os.link, source, flag),
            (write, f'{self.host.root}/.quorumfs/ctl', f'create {flag.removeprefix(self.host.root)}\n'.encode())]))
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
