#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""recover.py HERE THERE SERVER HOLDER

Checks the open files of the mount HERE after its serving process SERVER is killed and restarted by HOLDER. THERE is
the same tree on another host.
"""
import errno
import fcntl
import mmap
import os
import signal
import subprocess
import sys

here, there, server, holder = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])


def write(path, text):
    with open(path, 'w', encoding='utf-8') as file:
        file.write(text)


def read(path):
    with open(path, encoding='utf-8') as file:
        return file.read()


def kill():
    """Kills the serving process, and returns when another one serves the mount."""
    global server
    os.kill(server, signal.SIGKILL)
    old = server
    while server == old:
        os.listdir(here)  # waits for the next one
        with open(f'/proc/{holder}/task/{holder}/children', encoding='ascii') as file:
            server = int(file.read() or old)


def fails(error, call, *arguments):
    try:
        call(*arguments)
    except OSError as caught:
        assert caught.errno == error, caught
        return
    assert False, f'no {errno.errorcode[error]}'


os.mkdir(f'{here}/d')
os.chdir(f'{here}/d')
write('read', 'one two')
write('mapped', 'a' * 5000)
write('program', '#!/bin/sh\nexec echo runs\n')
os.chmod('program', 0o755)
reader = os.open('read', os.O_RDONLY)
assert os.read(reader, 4) == b'one '
writer = os.open('written', os.O_RDWR | os.O_CREAT)
os.write(writer, b'saved')
os.fsync(writer)
log = os.open('log', os.O_WRONLY | os.O_APPEND | os.O_CREAT)
os.write(log, b'1\n')
os.fsync(log)
locked = os.open('locked', os.O_RDWR | os.O_CREAT)
fcntl.flock(locked, fcntl.LOCK_EX)
unlocked = os.open('unlocked', os.O_RDWR | os.O_CREAT)
fcntl.flock(unlocked, fcntl.LOCK_EX)
fcntl.flock(unlocked, fcntl.LOCK_UN)
released = os.open('released', os.O_RDWR | os.O_CREAT)
fcntl.lockf(released, fcntl.LOCK_EX)
os.close(os.open('released', os.O_RDONLY))  # gives the lock back (fcntl(2))
with open('mapped', 'r+b') as file:
    mapped = mmap.mmap(file.fileno(), 5000)
tried = os.open('tried', os.O_RDWR | os.O_CREAT)
subprocess.check_call(['sync', there])
other = os.open(f'{there}/d/tried', os.O_RDWR)
fcntl.flock(other, fcntl.LOCK_EX)
fails(errno.EAGAIN, fcntl.flock, tried, fcntl.LOCK_EX | fcntl.LOCK_NB)
waiter = subprocess.Popen(['flock', 'tried', 'true'])
removed = os.open('removed', os.O_RDWR | os.O_CREAT)
os.unlink('removed')
half = os.open('half', os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
os.write(half, b'never published')
status = os.open(f'{here}/.quorumfs/status', os.O_RDONLY)
unnamed = os.open('.', os.O_TMPFILE | os.O_RDWR | os.O_APPEND, 0o600)
os.write(unnamed, b'never named')
kill()

# Files that lost nothing keep working, by path and by descriptor.
assert os.getcwd() == f'{here}/d' and 'read' in os.listdir('.')
assert os.read(reader, 4) == b'two'
assert os.fstat(reader).st_size == 7
os.write(writer, b' and more')
os.fsync(writer)
os.write(log, b'2\n')
os.fsync(log)
for fd in unlocked, released, tried:
    os.write(fd, b'x')
    os.fsync(fd)
os.close(other)
assert waiter.wait() == 0
mapped[4999] = ord('b')
mapped.flush()
assert subprocess.check_output('./program') == b'runs\n'
os.rename('log', 'log2')
os.sync()
subprocess.check_call(['sync', there])
assert read(f'{there}/d/written') == 'saved and more'
assert read(f'{there}/d/log2') == '1\n2\n'
assert read(f'{there}/d/mapped') == 'a' * 4999 + 'b'

# Lost state is reported as an error.
fails(errno.EIO, os.write, half, b'the rest')
fails(errno.EIO, os.close, half)
assert read('half') == ''
assert '\nlost_closes 1\n' in read(f'{here}/.quorumfs/status')
fails(errno.EIO, os.write, locked, b'x')
other = os.open('.', os.O_TMPFILE | os.O_RDWR, 0o600)
os.write(other, b'of another program')
fails(errno.EIO, os.pread, unnamed, 10, 0)
fails(errno.EIO, os.write, unnamed, b'x')
fails(errno.EIO, os.close, unnamed)
assert os.pread(other, 100, 0) == b'of another program'
os.close(other)
fails(errno.EIO, os.read, status, 10)
os.close(status)
fails(errno.EIO, os.close, locked)

# Remote changes are visible, whether made during the restart or after it.
write(f'{there}/d/read', 'three')
subprocess.check_call(['sync', here])
assert read('read') == 'three'
assert os.pread(reader, 10, 0) != b'three'  # It keeps its version.
for fd in reader, writer, log, unlocked, removed:
    os.close(fd)
kill()
assert read('read') == 'three'
