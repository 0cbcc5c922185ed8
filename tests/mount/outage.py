# SPDX-License-Identifier: Apache-2.0
"""Scenarios of outage.bats."""
import errno
import fcntl
import os
import signal
import socket
import sys
import time

from mounts import A, ARGS, B, PATIENCE, T, error_of, figure, is_blocked, read, sync, tell, wait_until, write


def lock(call, path, after_signal):
    """Waits for the lock. After SIGUSR1 it asks `again`, `stays` with the open file, or `exits`."""
    def interrupt(*_):
        raise OSError(errno.EINTR, 'signal')

    take = getattr(fcntl, call)
    fd = os.open(path, os.O_RDWR)
    signal.signal(signal.SIGUSR1, interrupt)
    assert error_of(take, fd, fcntl.LOCK_EX) == errno.EINTR
    tell(f'{call}.{after_signal}.left')
    if after_signal == 'again':
        take(fd, fcntl.LOCK_EX)
        tell(f'{call}.granted')
    if after_signal != 'exits':
        signal.pause()


def hold(path):
    fd = os.open(path, os.O_RDWR | os.O_CREAT)
    fcntl.flock(fd, fcntl.LOCK_EX)
    fcntl.lockf(fd, fcntl.LOCK_EX, 1)
    tell('held')
    signal.pause()


def widen(path):
    """Has byte 1, and waits for the whole file."""
    fd = os.open(path, os.O_RDWR)
    signal.signal(signal.SIGUSR1, lambda *_: (tell('interrupted'), signal.pause()))
    fcntl.lockf(fd, fcntl.LOCK_EX, 1, 1)
    fcntl.lockf(fd, fcntl.LOCK_EX)


def relock(path):
    """Has unlocked byte 1 again, and waits for the whole file."""
    fd = os.open(path, os.O_RDWR)
    fcntl.lockf(fd, fcntl.LOCK_EX, 1, 1)
    fcntl.lockf(fd, fcntl.LOCK_UN, 1, 1)
    fcntl.lockf(fd, fcntl.LOCK_EX)


def is_range_free(path):
    sys.exit(error_of(fcntl.lockf, os.open(path, os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB))


def keep_reading(path):
    while True:
        os.close(os.open(path, os.O_RDONLY))


def systemd():
    """Prints each notification after its sender's pid."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        listener.bind(f'{T}/notify')
        while True:
            text, ((_, _, sender),), *_ = listener.recvmsg(1024, 64)
            print(int.from_bytes(sender[:4], sys.byteorder), text.decode(), flush=True)


def unread_logs():
    """$B has its own log beside those of other hosts, and reads only one of them."""
    def append(data):
        for number in range(10):
            write(f'{A}/log{number}', data, 'a')
        sync(B)
        wait_until(lambda: figure(B, 'replay_waiting') == 0)

    write(f'{B}/own', b'', 'a')
    append(b'started\n')
    assert read(f'{B}/log9') == b'started\n'
    append(b'a line\n')
    append(bytes(50000))
    # The last name is also the last to be fetched.
    wait_until(lambda: figure(B, 'content_bytes') >= 50015)
    assert figure(B, 'content_bytes') == 50015


def fetch(port, page):
    with socket.create_connection(('127.0.0.1', int(port)), timeout=PATIENCE) as connection:
        connection.sendall(f'GET /{page} HTTP/1.0\r\n\r\n'.encode())
        return connection.makefile('rb').read()


def browse(port, writer):
    """Gets a page, a listing and new 404s, while the writer waits in the same directory."""
    for _ in range(20):
        assert fetch(port, f'missing{time.monotonic_ns()}').split()[1] == b'404'
        assert fetch(port, 'page').endswith(b'\n10000\n')
        assert b'"page"' in fetch(port, '')
        time.sleep(0.1)  # duration: the mounts notice the outage meanwhile
    assert is_blocked(writer)


globals()[ARGS[0]](*ARGS[1:])
