# SPDX-License-Identifier: Apache-2.0
"""Scenarios of last_close.bats. Each rewrite has a condition and meets a rival, so a close that waits gives ESTALE."""
import collections
import ctypes
import errno
import itertools
import os
import socket
import struct
import sys

from mounts import A, ARGS, B, T, error_of, fork, join, kill, libc, sync, synced, write

MODES = {'w': os.O_WRONLY, 'a': os.O_WRONLY | os.O_APPEND, 'rw': os.O_RDWR}
RESULTS = {errno.ESTALE: 'ok', 0: 'silent', 255: 'half'}
SENT = 'received', 'handed'  # The sender keeps its descriptor only in the first case.
NAMES = (f'file{os.getpid()}.{number}' for number in itertools.count())


def without_kcmp(*command):
    """Runs the command with a seccomp filter that refuses kcmp, as a container does."""
    kcmp = {'x86_64': 312, 'aarch64': 272}[os.uname().machine]
    load_number, if_equal, give, an_error, allow = 0x20, 0x15, 6, 0x50000, 0x7fff0000
    steps = (load_number, 0, 0, 0), (if_equal, 0, 1, kcmp), (give, 0, 0, an_error | errno.EPERM), (give, 0, 0, allow)
    program = ctypes.create_string_buffer(b''.join(struct.pack('HBBI', *step) for step in steps))
    set_seccomp, mode_filter = 22, 2
    libc('prctl', set_seccomp, mode_filter, struct.pack('HP', len(steps), ctypes.addressof(program)), 0, 0)
    os.execv(command[0], command)


def new_file():
    write(f'{A}/{(name := next(NAMES))}', 'old\n')
    sync(B)
    return name


def begin(name, mode='w'):
    os.setxattr(f'{A}/{name}', 'user.znode.if-version', os.getxattr(f'{A}/{name}', 'user.znode.version'))
    return os.open(f'{A}/{name}', MODES[mode] | os.O_TRUNC)


def finish(name, fd, data):
    """Closes a copy in the middle of the rewrite, and then the last one. Exits with a key of RESULTS."""
    os.write(fd, data)
    os.close(os.dup(fd))
    if synced(B, name) != b'old\n':
        os._exit(255)
    os.write(fd, data)
    write(f'{B}/{name}', 'rival')
    os._exit(error_of(os.close, fd))


def result_of(pid):
    return RESULTS[os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])]


def close_all(fds):
    for fd in fds:
        os.close(fd)


def pair(origin, other_mode, position, copies, mode, data):
    name = new_file()
    ours, theirs = socket.socketpair()

    def open_other():
        fd = os.open(f'{A}/{name}', MODES[other_mode])
        os.lseek(fd, position, os.SEEK_SET)
        return [fd] + [os.dup(fd) for _ in range(copies)]

    def rewrite():
        if origin == 'own':
            open_other()
        elif origin == 'given':
            socket.send_fds(theirs, [b'x'], given := open_other())
            close_all(given)
        elif origin != 'inherited':
            close_all(others)
        fd = begin(name, mode)
        if origin in SENT:
            socket.recv_fds(theirs, 1, 2)
        elif origin == 'later':
            open_other()
        finish(name, fd, data)

    others = open_other() if origin in ('inherited', 'foreign', *SENT) else []
    with ours, theirs:
        if origin in SENT:
            socket.send_fds(ours, [b'x'], others)
        if origin == 'handed':
            close_all(others)
            others = []
        result = result_of(fork(rewrite))
    close_all(others)
    return result


def pairs(*origins):
    """Prints how the rewrites end, beside each kind of second open file from these origins."""
    results = collections.Counter()
    for case in itertools.product(origins, MODES, (0, 2, 4), (0, 1), ('w', 'rw'), (b'ab', b'')):
        results[result := pair(*case)] += 1
        if result != 'ok':
            print(result, case, file=sys.stderr)
    print(*(f'{result}={count}' for result, count in sorted(results.items())))


def appender():
    for origin, data in itertools.product(('own', 'inherited'), (b'ab', b'')):
        assert pair(origin, 'a', 4, 0, 'w', data) == 'ok', (origin, data)


def last_close_waits(name, fd):
    write(f'{B}/{name}', 'rival')
    assert error_of(os.close, fd) == errno.ESTALE


def start_child(prepare):
    """Returns a child that has run the function, and stays until this process ends."""
    ours, theirs = socket.socketpair()
    pid = fork(lambda: (ours.close(), prepare(), theirs.send(b'x'), theirs.recv(1)))
    theirs.close()
    assert ours.recv(1)
    ours.detach()
    return pid


def children():
    """A parent empties the log of its child, which has inherited it, or opens it before or after the parent."""
    log = os.open(f'{A}/{(name := new_file())}', MODES['a'])
    child = start_child(lambda: None)
    os.close(log)
    last_close_waits(name, begin(name))
    kill(child)

    name = new_file()
    child = start_child(lambda: os.open(f'{A}/{name}', MODES['a']))
    last_close_waits(name, begin(name))
    kill(child)

    fd = begin(name := new_file())
    child = start_child(lambda: (os.close(fd), os.open(f'{A}/{name}', MODES['a'])))
    last_close_waits(name, fd)
    kill(child)


def handed_down():
    """The opener leaves the file to its child. Both have inherited a second open file, or neither has."""
    def opener(inherits):
        if not inherits:
            os.close(other)
        fd = begin(name)
        gate, opens_gate = os.pipe()
        child = fork(lambda: (os.read(gate, 1), finish(name, fd, b'ab')))
        os.close(fd)
        os.write(opens_gate, b'x')
        assert result_of(child) == 'ok', inherits

    for inherits in True, False:
        other = os.open(f'{A}/{(name := new_file())}', MODES['a'])
        join(fork(opener, inherits))


def diverging():
    """Two inherited open files look like copies of each other at the open, but not at the close."""
    def rewrite():
        fd = begin(name)
        os.lseek(others[0], 4, os.SEEK_SET)
        os.write(fd, b'new\n')
        last_close_waits(name, fd)

    name = new_file()
    others = [os.open(f'{A}/{name}', MODES['w']) for _ in range(2)]
    join(fork(rewrite))


def crowd():
    """Other processes have the file open 40 times."""
    name = new_file()
    others = [start_child(lambda: os.open(f'{A}/{name}', MODES['w'])) for _ in range(40)]
    assert result_of(fork(lambda: finish(name, begin(name), b'ab'))) == 'ok'
    kill(*others)


def same_number():
    """$T/local is a new tmpfs, which numbers its files in order."""
    wanted = os.stat(f'{A}/{(name := new_file())}').st_ino
    while (found := os.fstat(fd := os.open(f'{T}/local', os.O_WRONLY | os.O_TMPFILE)).st_ino) < wanted:
        os.close(fd)
    assert found == wanted
    last_close_waits(name, begin(name))


globals()[ARGS[0]](*ARGS[1:])
