# SPDX-License-Identifier: Apache-2.0
#
# Clients that ask for the end of their session and are gone at once, as ZooKeeper's C client does: their
# ephemeral nodes go now, not when the session would have timed out.
#
#   leaving.py HOST:PORT,...
import socket
import sys
import time

from jute import WORLD, Connection, ask, send

TIMEOUT_MS = 20000
WAIT_S = 5
EPHEMERAL = 1


def nothing(connection, path):
    pass


def answers_that_it_does_not_read(connection, path):
    """Leaves answers unread, so that the kernel resets the connection instead of closing it."""
    for _ in range(5):
        send(connection, 2, 'getData', path, False)
    time.sleep(0.2)


def writes_under_way(connection, path):
    """Here ZooKeeper's own server may miss the close. All requests are sent at once, because the server's kernel drops
    unread data when the client resets the connection."""
    connection.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
    for _ in range(30):
        send(connection, 2, 'setData', path, bytes(100), -1)


def leave(server, path, before):
    connection = Connection(server)
    connection.connect(timeout_ms=TIMEOUT_MS)
    assert ask(connection, 'create', path, b'', WORLD, EPHEMERAL) == 0
    before(connection, path)
    send(connection, 3, 'close')
    connection.close()


servers = sys.argv[1].split(',')
observer = Connection(servers[0])
observer.connect(timeout_ms=TIMEOUT_MS)
for number, server in enumerate(servers):
    for before in nothing, answers_that_it_does_not_read, writes_under_way:
        path = f'/{before.__name__}-{number}'
        leave(server, path, before)
        deadline = time.monotonic() + WAIT_S
        while ask(observer, 'sync', '/') or ask(observer, 'exists', path, False) == 0:
            assert time.monotonic() < deadline, f'{path} is still there'
            time.sleep(0.02)
