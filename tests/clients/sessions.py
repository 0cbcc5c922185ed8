# SPDX-License-Identifier: Apache-2.0
#
# sessions.py TEST HOSTS: tests of when a session ends. TEST is leave, read_slowly or close_with_many_ephemerals.
import select
import socket
import sys
import time

from jute import EPHEMERAL, Session, create
from support import wait_until

HOSTS = sys.argv[2].split(',')


def nothing(session, path):
    pass


def unread_answers(session, path):
    """The kernel resets a connection with unread data instead of closing it."""
    session.send(*[('getData', (path, False))] * 5)
    assert select.select([session.connection.socket], [], [], 20)[0]


def pending_writes(session, path):
    """Here ZooKeeper's own server may miss the close. All requests are sent at once, because the server's kernel drops
    unread data when the client resets the connection."""
    session.connection.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
    session.send(*[('setData', (path, bytes(100), -1))] * 30)


def leave():
    """Clients send a close and disconnect at once, as ZooKeeper's C client does. Their ephemeral nodes must disappear
    long before the session would time out."""
    observer = Session(HOSTS[0])
    for number, host in enumerate(HOSTS):
        for before in nothing, unread_answers, pending_writes:
            session, path = Session(host), f'/{before.__name__}-{number}'
            print(path)
            session.create(path, flags=EPHEMERAL)
            before(session, path)
            session.send(('close', ()))
            session.connection.close()
            wait_until(lambda: observer.ask('sync', '/') and observer.call('exists', path, False)['err'] == 'NONODE', seconds=5)


def read_slowly():
    """A client needs 14 s to read its answers, and keeps its session of 4 s."""
    reads, size, seconds = 8, 1000000, 14
    session = Session(HOSTS[0], timeout_ms=4000)
    session.connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 20000)
    session.create('/large', bytes(size))
    session.create('/mine', flags=EPHEMERAL)
    # The reads queue behind the write, so the server answers all of them at once.
    session.send(('setData', ('/mine', b'', -1)), *[('getData', ('/large', False))] * reads)
    begin, received, pings = time.monotonic(), 0, 0
    while received < reads * size:
        data = session.connection.socket.recv(reads * size // seconds // 50)
        assert data, 'the server has closed the connection'
        received += len(data)
        time.sleep(max(0, begin + seconds * received / (reads * size) - time.monotonic()))  # duration: a slow link
        if time.monotonic() - begin > pings + 1:
            session.send(('ping', ()))
            pings += 1
    Session(HOSTS[0]).ask('exists', '/mine', False)


def close_with_many_ephemerals():
    session = Session(HOSTS[0])
    session.create('/many')
    for first in range(0, 15000, 3000):
        session.ask('multi', *(create(f'/many/{i}', b'x', flags=EPHEMERAL) for i in range(first, first + 3000)))
    session.ask('close')


globals()[sys.argv[1]]()
