# SPDX-License-Identifier: Apache-2.0
"""Writes are linearizable. Reads on a mount never go back in time. `sync FILE` waits for the newest state."""
import multiprocessing
import os

from program import Program
from world import append, read, sync, write

# The newest acknowledged number of each Counter. It reaches the readers outside the tree, like a message.
ACKNOWLEDGED = multiprocessing.RawArray('q', 2)


def prepare(directory):
    for place in range(2):
        ACKNOWLEDGED[place] = 0
        os.makedirs(f'{directory}/{place}/jobs')
        write(f'{directory}/{place}/number', b'0')
        write(f'{directory}/{place}/announced', b'')


class Counter(Program):
    """Makes a job, then writes its number, then announces it by making a file longer."""

    hosts = ('near', 'far')

    def step(self):
        number = ACKNOWLEDGED[self.place] + 1
        self.call(os.mkdir, self.path(f'{self.place}/jobs/{number}'))
        self.call(write, self.path(f'{self.place}/number'), str(number).encode())
        self.call(append, self.path(f'{self.place}/announced'), b'x')
        ACKNOWLEDGED[self.place] = number


class Observer(Program):
    """Reads the files of the other host's Counter, in the opposite order."""

    hosts = ('far', 'near')
    pause = 0.01

    def start(self):
        self.newest = 0

    def step(self):
        directory = self.path(self.place)
        if self.random.random() < 0.1:
            self.newest = max(self.newest, ACKNOWLEDGED[self.place])
            self.call(sync, f'{directory}/number')
        announced = self.call(os.stat, f'{directory}/announced').st_size
        assert not announced or os.path.exists(f'{directory}/jobs/{announced}'), f'job {announced} is announced but missing'
        number = int(self.call(read, f'{directory}/number'))
        assert number >= announced, f'job {announced} is announced, but the number is {number}'
        assert number >= self.newest, f'the number is {number}, after {self.newest}'
        self.newest = number
        # The mount caches that the next job is missing.
        os.path.exists(f'{directory}/jobs/{announced + 1}')
        if self.random.random() < 0.1:
            assert len(self.call(os.listdir, f'{directory}/jobs')) >= number, f'fewer than {number} jobs are listed'
