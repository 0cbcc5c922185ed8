# SPDX-License-Identifier: Apache-2.0
#
# fifo.py HOSTS COUNT: a session on each host sends COUNT pipelined requests of all kinds for its own node, and reads the
# answers slowly. Each read must show all writes sent before it and no write sent after it. An event must arrive after
# the answer to the read that set the watch, and before the answer to the write that fired the watch. The zxids in the
# answers must never decrease, and must not be those of later writes.
import functools
import random
import socket
import sys
import threading

from jute import Session, create
from support import in_parallel

HOSTS, COUNT = sys.argv[1].split(','), int(sys.argv[2])
WINDOW = 100     # requests without an answer
CHILDREN = 2500  # more than a replica lists in one turn
WRITES = {'create', 'delete', 'setData', 'multi'}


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

    def fire(self, kind, path, event):
        if (kind, path) in self.watches:
            self.watches.remove((kind, path))
            self.events.append(f'{event} {path}')

    def write_data(self):
        self.data = b'%d ' % self.random.randrange(10**9) * self.random.choice((1, 1, 1, 10000))
        self.fire('data', self.top, 'NodeDataChanged')
        return 'setData', (self.top, self.data, -1)

    def write_name(self):
        name = f'x{self.random.randrange(5)}'
        path, is_there = f'{self.top}/{name}', name in self.names
        self.names ^= {name}
        self.fire('data', path, 'NodeDeleted' if is_there else 'NodeCreated')
        self.fire('child', self.top, 'NodeChildrenChanged')
        return ('delete', (path, -1)) if is_there else create(path)

    def request(self):
        """Returns an operation, its fields, the events before its answer, and the content of the answer."""
        self.events = []
        op, wanted = self.random.choice((
            'sync', 'getData', 'getData', 'getData', 'exists', 'getChildren', 'getAllChildrenNumber', 'multiRead',
            'ping', 'setData', 'setData', 'setData', 'name', 'name', 'multi')), None
        if op == 'setData':
            op, fields = self.write_data()
        elif op == 'name':
            op, fields = self.write_name()
        elif op == 'multi':
            fields = [self.write_data(), self.write_name()]
        elif op == 'multiRead':
            wanted = self.data, set(self.names)
            fields = [('getData', (self.top, False)), ('getChildren', (self.top, False))]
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
        return op, fields, self.events, wanted


def changing(children):
    """Returns the temporary names; all permanent ones must exist."""
    names = {name for name in children if name[0] == 'x'}
    assert len(children) == CHILDREN + len(names), (len(children), names)
    return names


def content(op, answer):
    """Returns the content of an answer in the form that Model uses."""
    if op == 'exists':
        return answer['err'] == 'ok'
    assert answer['err'] == 'ok', answer
    if op == 'multiRead':
        data, names = answer['results']
        return data['data'], changing(names['children'])
    return changing(answer['children']) if op == 'getChildren' else answer.get('data', answer.get('number'))


def run(host, top):
    session = Session(host)
    session.connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
    session.send(create(top), ('multi', [create(f'{top}/{i}') for i in range(CHILDREN)]))
    session.success()
    newest = session.success()['zxid']
    model = Model(top, top)
    requests = [model.request() for _ in range(COUNT)]
    room = threading.Semaphore(WINDOW)

    def send():
        for request in requests:
            room.acquire()
            session.send(request[:2])

    threading.Thread(target=send, daemon=True).start()
    for number, (op, _, events, wanted) in enumerate(requests):
        answer, where = session.reply(), f'{host}, request {number}, {op}'
        assert answer['events'] == events, (where, answer['events'], events)
        assert content(op, answer) == wanted, (where, str(answer)[:200], str(wanted)[:200])
        assert answer['zxid'] >= newest + (op in WRITES), (where, answer['zxid'], newest)
        newest = answer['zxid']
        room.release()


in_parallel(*(functools.partial(run, host, f'/fifo{i}') for i, host in enumerate(HOSTS)))
