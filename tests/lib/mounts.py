# SPDX-License-Identifier: Apache-2.0
"""Helpers for the Python parts of the mount tests. `python` of mounts.bash imports all names, the modules too."""
import errno
import fcntl
import mmap
import os
import stat
import struct
import sys
import time
from errno import *
from fcntl import LOCK_EX, LOCK_NB, LOCK_SH, LOCK_UN
from os import O_APPEND, O_CREAT, O_EXCL, O_RDONLY, O_RDWR, O_SYNC, O_TMPFILE, O_TRUNC, O_WRONLY

from waiting import PATIENCE, wait_until

A, B, T = (os.environ[name] for name in 'ABT')  # the two mounts, and the folder of the test
ARGS = sys.argv[1:]


def write(path, data=b'', mode='w'):
    """Writes text or bytes, and closes the file."""
    with open(path, mode + 'b' * isinstance(data, bytes)) as file:
        file.write(data)


def read(path):
    with open(path, 'rb') as file:
        return file.read()


def sync(*mounts):
    """Waits until these mounts show all changes."""
    for mount in mounts:
        fd = os.open(mount, O_RDONLY)
        os.fsync(fd)
        os.close(fd)


def synced(mount, name):
    """Returns the newest content of a file, as this mount reads it."""
    sync(mount)
    return read(f'{mount}/{name}')


def figure(mount, name):
    """Returns a number of the mount's status."""
    return int(read(f'{mount}/.quorumfs/status').partition(f'\n{name} '.encode())[2].split()[0])


def error_of(function, *arguments, **keywords):
    """Returns the errno of a call, or 0 if it succeeds."""
    try:
        function(*arguments, **keywords)
    except OSError as error:
        return error.errno
    return 0


def fails(wanted, function, *arguments, **keywords):
    """The call fails with this errno, or with one of a tuple."""
    found = error_of(function, *arguments, **keywords)
    assert found in (wanted if isinstance(wanted, tuple) else [wanted]), (function, arguments, errorcode.get(found))


def may_fail(allowed, function, *arguments):
    """The call succeeds, or fails with an errno of this tuple."""
    fails((0, *allowed), function, *arguments)


def tell(name):
    """Creates $T/NAME, for which the shell waits."""
    write(f'{T}/{name}')


def wait_to_be_told(name):
    wait_until(lambda: os.path.exists(f'{T}/{name}'), seconds=10 * PATIENCE)


def is_blocked(pid):
    """True if the process waits in a system call for the answer of a mount."""
    place = read(f'/proc/{pid}/wchan')
    return b'fuse' in place or place == b'request_wait_answer'


def wait_for_call(mount, function, *arguments):
    """Runs the function, and waits until the mount has made a call to its replica."""
    before = figure(mount, 'calls')
    function(*arguments)
    wait_until(lambda: figure(mount, 'calls') > before)


def fork(function, *arguments):
    """Runs the function in a child process, and returns its pid."""
    pid = os.fork()
    if pid == 0:
        try:
            function(*arguments)
        except BaseException:
            sys.excepthook(*sys.exc_info())
            os._exit(1)
        os._exit(0)
    return pid


def join(*pids):
    """Waits for these children, all of which must succeed."""
    assert not any([os.waitpid(pid, 0)[1] for pid in pids])


def kill(*pids):
    """Kills these children and waits for them."""
    for pid in pids:
        os.kill(pid, 9)
        os.waitpid(pid, 0)


def die():
    os.kill(os.getpid(), 9)


class Program:
    """A child process that runs lines of Python, one at a time. They see the globals of the script."""

    def __init__(self):
        lines, self.lines = os.pipe()
        self.answers, answers = os.pipe()
        self.pid = fork(self.serve, lines, answers)
        os.close(lines)
        os.close(answers)

    def serve(self, lines, answers):
        os.close(self.lines)
        while line := os.read(lines, 4096):
            os.write(answers, bytes([error_of(exec, line, vars(sys.modules['__main__']))]))

    def begins(self, line):
        os.write(self.lines, line.encode())

    def result(self):
        """Waits for the line that has begun, and returns its errno."""
        return os.read(self.answers, 1)[0]

    def tries(self, line):
        self.begins(line)
        return self.result()

    def does(self, line):
        assert self.tries(line) == 0, line

    def ends(self):
        self.begins('os._exit(0)')
        join(self.pid)


def signal_replicas(name):
    """Sends STOP or CONT to all replicas."""
    import signal
    for pid in os.environ['REPLICA_PIDS'].split():
        os.kill(int(pid), signal.Signals['SIG' + name])


def libc(name, *arguments):
    """Calls a function that Python lacks, and raises its errno. Text becomes a path."""
    import ctypes
    function = getattr(ctypes.CDLL(None, use_errno=True), name)
    result = function(*(os.fsencode(value) if isinstance(value, str) else value for value in arguments))
    if result < 0:
        raise OSError(ctypes.get_errno(), name)
    return result


AT_FDCWD = -100


def exchange(one, other):
    libc('renameat2', AT_FDCWD, one, AT_FDCWD, other, 2)


def give_name(fd, path):
    """Links a file that was opened with O_TMPFILE."""
    os.link(f'/proc/self/fd/{fd}', path, src_dir_fd=fd)  # With a descriptor Python follows the link.


def handle_of(path):
    import ctypes
    handle = ctypes.create_string_buffer(struct.pack('I', 128), 136)
    libc('name_to_handle_at', AT_FDCWD, path, handle, ctypes.byref(ctypes.c_int()), 0)
    return handle


def open_handle(mount, handle, flags=O_RDONLY):
    return libc('open_by_handle_at', os.open(mount, O_RDONLY), handle, flags)


def lock_range(kind, start=0, length=0):
    """Returns a struct flock."""
    return struct.pack('hhqqi4x', kind, os.SEEK_SET, start, length, 0)


def conflict(fd, start=0, length=0):
    """Returns the kind, start, length and pid that F_GETLK reports for a write lock."""
    kind, _, *rest = struct.unpack('hhqqi4x', fcntl.fcntl(fd, fcntl.F_GETLK, lock_range(fcntl.F_WRLCK, start, length)))
    return kind, *rest
