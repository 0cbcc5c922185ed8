# SPDX-License-Identifier: Apache-2.0
"""No acknowledged write is lost. Each write is applied exactly once, even if a replica dies in the middle."""
import os

from program import Program
from world import append, read, write


def prepare(directory):
    write(f'{directory}/log', b'')


class Logger(Program):
    """Appends numbered lines to a log that all hosts share."""

    hosts = ('near', 'far', 'container', 'user')

    def start(self):
        self.lines = []

    def step(self):
        line = f'{self.place}-{len(self.lines)}'
        if self.random.random() < 0.1:
            self.shell(f'echo {line} >>log')
        else:
            self.call(append, self.path('log'), f'{line}\n'.encode())
        self.lines.append(line)

    def check(self):
        found = [line for line in read(self.path('log')).decode().splitlines() if line.startswith(f'{self.place}-')]
        assert found == self.lines, f'{len(self.lines)} lines were written, and the log has {found}'


class Follower(Program):
    """Follows the log like `tail -f`, with read or sendfile. It must get exactly the bytes that the log has in the end."""

    hosts = ('near', 'far')

    def start(self):
        self.log = os.open(self.path('log'), os.O_RDONLY)
        self.copy = os.memfd_create('copy')

    def step(self):
        if self.random.random() < 0.5:
            os.write(self.copy, self.call(os.read, self.log, 1 << 16))
        else:
            self.call(os.sendfile, self.copy, self.log, None, 1 << 16)

    def check(self):
        while os.sendfile(self.copy, self.log, None, 1 << 16):
            pass
        found, right = os.pread(self.copy, 1 << 24, 0), read(self.path('log'))
        assert found == right, f'the follower got {found}, and the log has {right}'


class Spooler(Program):
    """Makes and moves new names. An operation that was applied twice would give EEXIST or ENOENT."""

    hosts = ('near', 'far')
    pause = 0.06

    def start(self):
        self.count = 0

    def step(self):
        job = self.path(f'{self.place}-{self.count}')
        self.call(os.mkdir, job)
        self.call(write, f'{job}/new', str(self.count).encode(), 'xb')
        self.call(os.rename, f'{job}/new', f'{job}/done')
        self.count += 1

    def check(self):
        for number in range(self.count):
            job = self.path(f'{self.place}-{number}')
            assert os.listdir(job) == ['done'] and read(f'{job}/done') == str(number).encode(), job
