# SPDX-License-Identifier: Apache-2.0
"""A lock has one holder, and ends with its process. A host that is cut off gets EIO before another host gets its lock."""
import errno
import fcntl
import multiprocessing
import os
import signal
import subprocess
import threading

from program import Program
from world import error_of, read, write

KINDS = ['flock', 'lockf', 'mkdir']
# How often each Adder has added one to the number of each kind.
ADDED = {kind: multiprocessing.RawArray('q', 5) for kind in KINDS}


def prepare(directory):
    for kind in KINDS:
        ADDED[kind][:] = [0] * len(Adder.hosts)
        write(f'{directory}/{kind}.number', b'0')
    for name in 'flock', 'lockf', 'cut':
        write(f'{directory}/{name}', b'')


class Adder(Program):
    """Adds one to a number under a lock. Two holders at once, or an old number, would lose an addition."""

    hosts = ('near', 'far', 'far', 'container', 'user')
    pause = 0.1

    def step(self):
        self.random.choice([self.with_flock, self.with_lockf, self.with_mkdir, self.with_program, self.die_with_lock])()

    def add(self, kind):
        number = int(self.call(read, self.path(f'{kind}.number')))
        assert number == sum(ADDED[kind]), f'{kind} guards the number {number}, after {sum(ADDED[kind])} additions'
        self.call(write, self.path(f'{kind}.number'), str(number + 1).encode())
        ADDED[kind][self.place] += 1

    def with_flock(self):
        with open(self.path('flock')) as file:
            self.call(fcntl.flock, file.fileno(), fcntl.LOCK_EX)
            self.add('flock')

    def with_lockf(self):
        with open(self.path('lockf'), 'r+') as file:
            self.call(fcntl.lockf, file.fileno(), fcntl.LOCK_EX)
            self.add('lockf')

    def with_mkdir(self):
        def take():
            os.mkdir(self.path('mkdir'))
            return True

        if self.call(take, may_fail=[errno.EEXIST]):
            self.add('mkdir')
            self.call(os.rmdir, self.path('mkdir'))

    def holding_program(self):
        self.note('starts flock(1)')
        command = ['flock', '--no-fork', self.path('flock'), 'sh', '-c', 'echo held; exec cat']
        program = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert program.stdout.readline() == b'held\n', 'flock(1) has failed'
        return program

    def with_program(self):
        with self.holding_program():
            self.add('flock')

    def die_with_lock(self):
        with self.holding_program() as program:
            program.send_signal(signal.SIGKILL)

    def check(self):
        for kind in KINDS:
            assert int(read(self.path(f'{kind}.number'))) == sum(ADDED[kind]), kind


def holder_is_cut_off(world, path, _):
    host = world.host('cut', 3, 'session_timeout=6,timeo=2', is_remote=True)
    fd = os.open(f'{host.root}/{path}/cut', os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    host.link.stall()
    subprocess.run(['flock', '--wait', '60', f'{world.near.root}/{path}/cut', 'true'], check=True)
    threading.Timer(0.3, host.link.heal).start()  # duration: a write that did not wait would succeed
    errors = error_of(os.write, fd, b'late'), error_of(os.read, fd, 1)
    error_of(os.close, fd)  # It may report the loss again.
    host.unmount()
    assert errors == (errno.EIO, errno.EIO), f'write and read give {errors} after another host has had the lock'
    assert read(f'{world.near.root}/{path}/cut') == b''


SCENES = [holder_is_cut_off]
