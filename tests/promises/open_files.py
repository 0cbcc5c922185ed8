# SPDX-License-Identifier: Apache-2.0
"""A file that publish_after publishes in parts gives other hosts one CLOSE_WRITE, and is whole by then.

This subject runs if PUBLISH_AFTER gives all mounts that option.
"""
import collections
import itertools
import os
import select
import time

from program import Program
from watchers import ATTRIB, CLOSE_WRITE, events_of
from world import LIBC, PATIENCE, read, sync, write

OPEN_MAX = 8  # files of each writer
END = b'end\n'


def prepare(directory):
    for name in 'near', 'far':
        os.mkdir(f'{directory}/{name}')


class Writer(Program):
    hosts = ('near', 'far')

    def start(self):
        self.numbers, self.files = itertools.count(), []

    def begin(self):
        fd = self.call(os.open, self.path(f'{self.host.name}/{next(self.numbers)}'), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        os.write(fd, b'line\n')
        self.files.append(fd)

    def end(self, fd):
        """Leaves the last line to the close, unless fsync may publish it before."""
        self.files.remove(fd)
        os.write(fd, END)
        if self.is_overdue(fd) and self.random.random() < 0.5:
            self.call(os.fsync, fd)
        self.call(os.close, fd)

    def is_overdue(self, fd):
        return int(os.getxattr(fd, 'user.znode.version')) > 0

    def step(self):
        if len(self.files) < OPEN_MAX:
            self.begin()
        fd = self.random.choice(self.files)
        os.write(fd, b'line\n')
        if not self.is_overdue(fd):
            return
        if self.random.random() < 0.3:
            self.end(fd)
        else:
            self.call(os.fsync, fd)

    def check(self):
        for fd in list(self.files):
            self.end(fd)
        write(self.path(f'{self.host.name}.done'), b'')


class Consumer(Program):
    """Takes the files of the other host's Writer. It expects no event that the mount has reported as lost."""

    hosts = ('near', 'far')

    def start(self):
        self.drop = self.path(self.hosts[1 - self.place])
        self.fd = LIBC.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        assert LIBC.inotify_add_watch(self.fd, self.drop.encode(), CLOSE_WRITE | ATTRIB) >= 0
        self.taken, self.excused = collections.Counter(), set()

    def step(self):
        for _, mask, name in events_of(self.fd):
            self.note(f'event {mask:#x} {name}')
            if not name:
                self.excused |= set(os.listdir(self.drop))
            elif mask & CLOSE_WRITE:
                self.taken[name] += 1
                assert self.taken[name] == 1, f'{name} has got a second CLOSE_WRITE'
                assert read(f'{self.drop}/{name}').endswith(END), f'{name} has got CLOSE_WRITE before its end'

    def check(self):
        end = time.monotonic() + PATIENCE
        while True:
            is_done = os.path.exists(f'{self.drop}.done')
            sync(self.drop)
            self.step()
            missing = set(os.listdir(self.drop)) - set(self.taken) - self.excused
            if is_done and not missing:
                return
            assert time.monotonic() < end, f'no CLOSE_WRITE came for {missing}'
            select.select([self.fd], [], [], 0.1)
