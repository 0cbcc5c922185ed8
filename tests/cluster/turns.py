# SPDX-License-Identifier: Apache-2.0
#
# turns.py ADDRESS LOAD COUNT: ZooKeeper clients put load on the event loop of a replica. LOAD names one of the functions
# below, and loop_latency.bats measures its effect. A load that needs preparation prints `ready` and waits for an input line.
import os
import socket
import struct
import sys

sys.path.insert(0, os.path.join(os.path.dirname(__file__), '..', 'clients'))
import jute
from jute import WORLD, Connection, encode

EPHEMERAL = 1
RECURSIVE = 1
EVENT = struct.pack('>i', jute.XID_EVENT)
AT_ONCE = 1000


class Session:
    opened = []

    def __init__(self, address):
        Session.opened.append(self)
        self.connection = Connection(address, 60)
        self.id = self.connection.connect(timeout_ms=40000)['session']
        self.xid = 0

    def send(self, op, body):
        self.xid += 1
        self.connection.send(self.xid, op, body)

    def receive(self):
        """The body of the next answer, which is no error; events are left out."""
        while True:
            header, body = self.connection.receive()
            if header['xid'] != jute.XID_EVENT:
                assert header['err'] == 0, header
                return body

    def ask(self, op, body=b''):
        self.send(op, body)
        return self.receive()

    def create_all(self, paths, flags=0):
        parts = [('create', (path, b'x', WORLD, flags)) for path in paths]
        self.ask('multi', jute.multi_request(parts))


def transaction(address, count):
    """Creates `count` nodes in one log entry."""
    Session(address).create_all(f'/transaction-{i}' for i in range(count))


def changes(address, count):
    """A transaction changes a thousand nodes, each watched by `count` clients."""
    nodes = [f'/changed-{i}' for i in range(1000)]
    writer = Session(address)
    writer.create_all(nodes)
    watchers = [Session(address) for _ in range(count)]
    for watcher in watchers:
        watcher.ask('setWatches', encode(jute.SET_WATCHES, (2 ** 62, nodes, [], [])))
    ready()
    writer.ask('multi', jute.multi_request([('setData', (node, b'y', -1)) for node in nodes]))
    for watcher in watchers:
        # The events arrive before the answer to any later request.
        watcher.send('exists', encode(jute.PATH_WATCH, ('/', False)))
        for _ in nodes:
            assert watcher.connection.frame()[:4] == EVENT
        assert watcher.connection.frame()[:4] != EVENT


def large(address, mib):
    """Reads a node of `mib` MiB, alone and as one of several, while it changes all the time."""
    reader, other = Session(address), Session(address)
    other.create_all(['/large'])
    other.ask('setData', encode(jute.REQUESTS['setData'], ('/large', bytes(mib << 20), -1)))
    data = ('getData', ('/large', False))
    change = ('setACL', encode(jute.REQUESTS['setACL'], ('/large', WORLD, -1)))
    ready()
    other.connection.send_raw(packets([change] * 3000))
    assert len(reader.ask('getData', encode(jute.PATH_WATCH, data[1]))) > mib << 20
    assert len(reader.ask('multiRead', jute.multi_request([data, data]))) > mib << 21
    other.ask('sync', encode(jute.PATH, ('/',)))


def make_ephemerals(address, count):
    session = Session(address)
    session.ask('create', encode(jute.CREATE_REQUEST, ('/many', b'', WORLD, 0)))
    for first in range(0, count, AT_ONCE):
        session.create_all((f'/many/{i}' for i in range(first, min(first + AT_ONCE, count))), EPHEMERAL)
    return session


def ephemerals(address, count):
    """A session lists its nodes, and ends."""
    session = make_ephemerals(address, count)
    answer = session.ask('getEphemerals', encode(jute.PATH, ('/',)))
    assert struct.unpack('>i', answer[:4])[0] == count


def ready():
    print('ready', flush=True)
    sys.stdin.readline()


def packets(requests):
    """The bytes of (operation, body) each, with their numbers."""
    return b''.join(struct.pack('>iii', len(body) + 8, i, jute.OPS[op]) + body
                    for i, (op, body) in enumerate(requests, 1))


def writes(nodes):
    return packets(('setData', encode(jute.REQUESTS['setData'], (node, b'y', -1))) for node in nodes)


def watches(address, count):
    """A hundred changes at once, each of a node that `count` clients watch."""
    nodes = [f'/watched-{i}' for i in range(100)]
    writer = Session(address)
    writer.create_all(nodes)
    watchers = [Session(address) for _ in range(count)]
    for watcher in watchers:
        watcher.ask('setWatches', encode(jute.SET_WATCHES, (2 ** 62, nodes, [], [])))
    ready()
    writer.connection.send_raw(writes(nodes))
    for _ in nodes:
        writer.receive()
    for watcher in watchers:
        for _ in nodes:
            header, _body = watcher.connection.receive()
            assert header['xid'] == jute.XID_EVENT


def deaf_watchers(address, count):
    """`count` recursive watchers never read their 12 MiB of events. One more watcher reads them all."""
    node = '/' + 'n' * 4000
    writer = Session(address)
    writer.create_all([node])
    watchers = [Session(address) for _ in range(count + 1)]
    for watcher in watchers:
        watcher.ask('addWatch', encode(jute.REQUESTS['addWatch'], ('/', RECURSIVE)))
    for _ in range(30):
        writer.ask('multi', jute.multi_request([('setData', (node, b'y', -1))] * 100))
        for _ in range(100):
            assert watchers[0].connection.frame()[:4] == EVENT
    del Session.opened[-count:]  # The replica has closed most of them.


def readers(address, count):
    """`count` clients read the large node /node, all at once."""
    sessions = [Session(address) for _ in range(count)]
    ready()
    for session in sessions:
        session.send('getData', encode(jute.REQUESTS['getData'], ('/node', False)))
    for session in sessions:
        session.receive()


def pings(address, count):
    """`count` clients send two hundred pings each, all at once."""
    sessions = [Session(address) for _ in range(count)]
    burst = struct.pack('>iii', 8, jute.XID_PING, jute.OPS['ping']) * 200
    ready()
    for session in sessions:
        session.connection.send_raw(burst)
    for session in sessions:
        for _ in range(200):
            session.connection.receive()


def leave(address, count):
    """`count` clients disconnect without a close, each with a thousand writes in flight."""
    writer = Session(address)
    writer.create_all(['/left'])
    burst = writes(['/left'] * 1000)
    sessions = [Session(address) for _ in range(count)]
    ready()
    for session in sessions:
        session.connection.send_raw(burst)
    for session in sessions:
        session.connection.close()
        Session.opened.remove(session)
    writer.ask('sync', encode(jute.PATH, ('/',)))


def words(address, count):
    """Sends four-letter words while `count` connections are open."""
    sessions = [Session(address) for _ in range(count)]
    ready()
    for word in b'mntr', b'cons', b'stat', b'dump', b'wchs', b'wchc':
        asker = Connection(address)
        asker.send_raw(word)
        while asker.socket.recv(1 << 16):
            pass
        asker.close()
    assert len(sessions) == count


def main():
    address, load, count = sys.argv[1:]
    globals()[load](address, int(count))
    # Close the sessions here. Otherwise the test would have to run quorumctl once for each remaining session.
    for session in Session.opened:
        session.send('close', b'')
    for session in Session.opened:
        session.receive()


if __name__ == '__main__':
    main()
