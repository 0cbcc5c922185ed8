# SPDX-License-Identifier: Apache-2.0
"""recover.py SERVER HOLDER

Checks the open files of the mount A after its serving process SERVER is killed and restarted by HOLDER.
"""
import subprocess

from mounts import *

server, holder = map(int, ARGS)


def restart():
    """Kills the serving process, and returns when another one serves the mount."""
    global server
    os.kill(server, 9)
    old = server
    while server == old:
        os.listdir(A)  # waits for the next one
        server = int((read(f'/proc/{holder}/task/{holder}/children').split() or [old])[0])


def holds_file(pid, path):
    """True if the process has the path open as descriptor 3."""
    try:
        return os.readlink(f'/proc/{pid}/fd/3') == path
    except FileNotFoundError:
        return False


os.mkdir(f'{A}/d')
os.chdir(f'{A}/d')
write('read', 'one two')
write('mapped', 'a' * 5000)
write('program', '#!/bin/sh\nexec echo runs\n')
os.chmod('program', 0o755)
reader = os.open('read', O_RDONLY)
assert os.read(reader, 4) == b'one '
writer = os.open('written', O_RDWR | O_CREAT)
os.write(writer, b'saved')
os.fsync(writer)
log = os.open('log', O_WRONLY | O_APPEND | O_CREAT)
os.write(log, b'1\n')
os.fsync(log)
write('locked', bytes(64))  # The lock of a smaller file would make a job.
locked = os.open('locked', O_RDWR)
fcntl.flock(locked, LOCK_EX)
unlocked = os.open('unlocked', O_RDWR | O_CREAT)
fcntl.flock(unlocked, LOCK_EX)
fcntl.flock(unlocked, LOCK_UN)
released = os.open('released', O_RDWR | O_CREAT)
fcntl.lockf(released, LOCK_EX)
os.close(os.open('released', O_RDONLY))  # gives the lock back (fcntl(2))
with open('mapped', 'r+b') as file:
    mapped = mmap.mmap(file.fileno(), 5000)
tried = os.open('tried', O_RDWR | O_CREAT)
sync(B)
other = os.open(f'{B}/d/tried', O_RDWR)
fcntl.flock(other, LOCK_EX)
fails(EAGAIN, fcntl.flock, tried, LOCK_EX | LOCK_NB)
waiter = subprocess.Popen(['flock', 'tried', 'true'])
# The restart must find the waiter with the file open, because an `open` in progress can fail with ESTALE.
wait_until(lambda: holds_file(waiter.pid, f'{A}/d/tried'))
removed = os.open('removed', O_RDWR | O_CREAT)
os.unlink('removed')
half = os.open('half', O_WRONLY | O_CREAT | O_TRUNC)
os.write(half, b'never published')
status = os.open(f'{A}/.quorumfs/status', O_RDONLY)
unnamed = os.open('.', O_TMPFILE | O_RDWR | O_APPEND, 0o600)
os.write(unnamed, b'never named')
restart()

# The lost lock is a fence until its descriptor is closed.
fails(EIO, os.write, writer, b' under the lock')
fails(EIO, os.write, locked, b'x')
fails(EIO, os.close, locked)

# Files that lost nothing keep working, by path and by descriptor.
assert os.getcwd() == f'{A}/d' and 'read' in os.listdir('.')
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
sync(B)
assert read(f'{B}/d/written') == b'saved and more'
assert read(f'{B}/d/log2') == b'1\n2\n'
assert read(f'{B}/d/mapped') == b'a' * 4999 + b'b'

# Lost state is reported as an error.
fails(EIO, os.write, half, b'the rest')
fails(EIO, os.close, half)
assert read('half') == b''
assert figure(A, 'lost_closes') == 1
other = os.open('.', O_TMPFILE | O_RDWR, 0o600)
os.write(other, b'of another program')
fails(EIO, os.pread, unnamed, 10, 0)
fails(EIO, os.write, unnamed, b'x')
fails(EIO, os.close, unnamed)
assert os.pread(other, 100, 0) == b'of another program'
os.close(other)
fails(EIO, os.read, status, 10)
os.close(status)

# The open descriptor still reads its old version.
write(f'{B}/d/read', 'three')
sync(A)
assert read('read') == b'three'
assert os.pread(reader, 10, 0) != b'three'  # It keeps its version.
for fd in reader, writer, log, unlocked, removed:
    os.close(fd)
restart()
assert read('read') == b'three'
