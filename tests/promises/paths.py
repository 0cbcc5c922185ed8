# SPDX-License-Identifier: Apache-2.0
"""Writes are linearizable: a change goes by the names and rights that another host has just set, on each kind of mount."""
import errno
import os

from program import Program
from world import LIBC, NOBODY, T, append, die_with_parent, error_of, read, sync, write

RENAME_EXCHANGE = 2


class Latecomer(Program):
    """Changes a path through the host `near`, and at once uses that path on its own host."""

    hosts = ('far', 'container', 'user')
    pause = 0.15

    def start(self):
        os.setresuid(NOBODY, NOBODY, NOBODY)
        die_with_parent()
        self.count = 0

    def step(self):
        self.count += 1
        here = self.path(f'{self.place}-{self.count}')
        there = here.replace(self.host.root, f'{T}/near', 1)
        self.call(os.mkdir, here)
        self.call(write, f'{here}/f', b'old')
        sync(f'{T}/near')
        assert read(f'{there}/f') == b'old', 'close has returned before the publish'
        self.random.choice([self.replace_file, self.replace_directory, self.shut_out])(here, there)

    def replace_file(self, here, there):
        write(f'{there}/new', b'new')
        os.rename(f'{there}/new', f'{there}/f')
        self.call(append, f'{here}/f', b'er')
        sync(there)
        assert read(f'{there}/f') == b'newer'

    def replace_directory(self, here, there):
        os.mkdir(f'{there}.next')
        # In one step, because a lookup may still see the state between two.
        assert LIBC.renameat2(-1, f'{there}.next'.encode(), -1, there.encode(), RENAME_EXCHANGE) == 0
        self.call(os.mkdir, f'{here}/made')
        sync(there)
        assert os.listdir(there) == ['made']

    def shut_out(self, here, there):
        os.chmod(there, 0o555)
        assert self.call(error_of, os.unlink, f'{here}/f') == errno.EACCES
