# SPDX-License-Identifier: Apache-2.0
#
# fifo.py HOSTS COUNT: a session on each host sends COUNT requests of all kinds on a node of its own, many at a time,
# and reads the answers more slowly than they could come. Each read must show the writes sent before it and none sent
# after it. An event must come between the answer to the read that set its watch and the answer to the write that fired
# it. Zxids never decrease, and none belongs to a later write.
import random
import socket
import sys
import threading

import jute
from jute import WORLD, Connection, multi_request

HOSTS, COUNT = sys.argv[1].split(','), int(sys.argv[2])
WINDOW = 100     # requests without an answer
CHILDREN = 2500  # more than are listed in one turn of a replica
WRITES = {'create', 'delete', 'setData', 'multi'}
CONNECTION_BYTES = 65536  # the kernel's buffer for a session that does not read
ANY = -1
failures = []


class Model:
    """The state that the session must see; no other session changes its node."""

    def __init__(self, top, seed):
        self.top, self.random, self.data = top, random.Random(seed), b''
        self.names, self.watches, self.events = set(), set(), []

    def watch(self, kind, path):
        is_set = self.random.random() < 0.3
        if is_set:
            self.watches.add((kind, path))
        return is_set

    def tell(self, kind, path, event):
        if (kind, path) in self.watches:
            self.watches.remove((kind, path))
            self.events.append((event, path))

    def write_data(self):
        self.data = b'%d ' % self.random.randrange(10**9) * self.random.choice((1, 1, 1, 10000))
        self.tell('data', self.top, 'NodeDataChanged')
        return 'setData', (self.top, self.data, ANY)

    def write_name(self):
        name = f'x{self.random.randrange(5)}'
        path, is_there = f'{self.top}/{name}', name in self.names
        self.names ^= {name}
        self.tell('data', path, 'NodeDeleted' if is_there else 'NodeCreated')
        self.tell('child', self.top, 'NodeChildrenChanged')
        return ('delete', (path, ANY)) if is_there else ('create', (path, b'', WORLD, 0))

    def request(self):
        """(operation, its encoded fields, the events before its answer, what the answer must have)"""
        self.events = []
        op, wanted = self.random.choice((
            'sync', 'getData', 'getData', 'getData', 'exists', 'getChildren', 'getAllChildrenNumber', 'multiRead',
            'ping', 'setData', 'setData', 'setData', 'name', 'name', 'multi')), None
        if op == 'setData':
            op, fields = self.write_data()
        elif op == 'name':
            op, fields = self.write_name()
        elif op == 'multi':
            return op, multi_request([self.write_data(), self.write_name()]), self.events, None
        elif op == 'multiRead':
            wanted = self.data, set(self.names)
            return op, multi_request([('getData', (self.top, False)), ('getChildren', (self.top, False))]), [], wanted
        elif op == 'getData':
            fields, wanted = (self.top, self.watch('data', self.top)), self.data
        elif op == 'exists':
            name = f'x{self.random.randrange(5)}'
            fields, wanted = (f'{self.top}/{name}', self.watch('data', f'{self.top}/{name}')), name in self.names
        elif op == 'getChildren':
            fields, wanted = (self.top, self.watch('child', self.top)), set(self.names)
        elif op == 'getAllChildrenNumber':
            fields, wanted = (self.top,), CHILDREN + len(self.names)
        else:
            fields = (self.top,) if op == 'sync' else ()
        return op, jute.encode(jute.REQUESTS[op], fields), self.events, wanted


def changing(children):
    """Returns the temporary names; all permanent ones must exist."""
    names = {name for name in children if name.startswith('x')}
    if len(children) != CHILDREN + len(names):
        raise ValueError(f'{len(children)} children, {len(names)} of them new')
    return names


def seen(op, err, body):
    """Returns the content of an answer in the form that Model uses."""
    if op == 'exists':
        return err == 0
    if err != 0:
        raise ValueError(f'error {err}')
    fields = jute.answer(op, body)
    if op == 'multiRead':
        data, names = fields['results']
        return data['data'], changing(names['children'])
    return fields['data'] if op == 'getData' else \
        changing(fields['children']) if op == 'getChildren' else fields.get('number')


def session(host, top):
    connection = Connection(host)
    connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, CONNECTION_BYTES)
    connection.connect(timeout_ms=30000)
    connection.send(0, 'create', jute.encode(jute.REQUESTS['create'], (top, b'', WORLD, 0)))
    connection.send(0, 'multi', multi_request(
        [('create', (f'{top}/{i}', b'', WORLD, 0)) for i in range(CHILDREN)]))
    newest = [connection.receive()[0] for _ in range(2)][-1]['zxid']
    model = Model(top, top)
    requests = [model.request() for _ in range(COUNT)]
    room = threading.Semaphore(WINDOW)

    def send():
        for xid, (op, body, _, _) in enumerate(requests, 1):
            room.acquire()
            connection.send(jute.XID_PING if op == 'ping' else xid, op, body)

    threading.Thread(target=send, daemon=True).start()
    for xid, (op, _, events, wanted) in enumerate(requests, 1):
        came = []
        header, body = connection.receive()
        while header['xid'] == jute.XID_EVENT:
            event = jute.Decoder(body).get(jute.EVENT)
            came.append((jute.EVENT_TYPES[event['type']], event['path']))
            header, body = connection.receive()
        if header['xid'] != (jute.XID_PING if op == 'ping' else xid) or came != events:
            raise ValueError(f'{xid} {op}: {header}, events {came}, wanted {events}')
        shown = seen(op, header['err'], body)
        if shown != wanted:
            raise ValueError(f'{xid} {op}: {str(shown)[:100]}, wanted {str(wanted)[:100]}')
        if header['zxid'] < newest + (op in WRITES):
            raise ValueError(f'{xid} {op}: zxid {header["zxid"]} behind {newest}')
        newest = header['zxid']
        room.release()


def run(host, top):
    try:
        session(host, top)
    except Exception as e:  # pylint: disable=broad-except # the main thread reports it
        failures.append(f'{host}: {e!r}')


threads = [threading.Thread(target=run, args=(host, f'/fifo{i}')) for i, host in enumerate(HOSTS)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
sys.exit('\n'.join(failures) or 0)
