# SPDX-License-Identifier: Apache-2.0
#
# Checks, node by node, that a tree shows the state of a single moment:
#   prefix.py write ADDRESS    makes 5,000 numbered changes a second, in order, until standard input ends
#   prefix.py check ADDRESS    checks that the tree is the result of exactly the first N changes
# Each change stores its number in the tree, so N is the highest number found there.
import os
import select
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(__file__), '..', 'clients'))
from jute import ALL, READ, REQUESTS, WORLD, Connection, answer, encode

NODES = 200
PER_SECOND = 5000
AT_ONCE = 500


class Session:
    def __init__(self, address):
        self.connection = Connection(address, 60)
        self.connection.connect(timeout_ms=40000)
        self.xid = 0
        self.answered = 0

    def send(self, op, fields):
        self.xid += 1
        self.connection.send(self.xid, op, encode(REQUESTS[op], fields))

    def receive(self, op):
        header, body = self.connection.receive()
        assert header['err'] == 0, (op, header)
        self.answered += 1
        return answer(op, body)

    def ask(self, op, fields):
        self.send(op, fields)
        return self.receive(op)


def acl_of(number):
    return WORLD + [(READ, 'ip', f'10.{number >> 16 & 255}.{number >> 8 & 255}.{number & 255}')]


def change(number):
    """Operation and fields of the change with this number."""
    node = f'/load/{number % NODES}'
    if number % 10 == 0:
        return 'setACL', (node, acl_of(number), -1)
    if number % 10 == 1:
        return 'create', (f'/load/made-{number}', b'%d' % number, acl_of(number), 0)
    return 'setData', (node, b'%d' % number, -1)


def expected(last):
    """Returns the tree after the changes up to `last`: data, version, ACL and ACL version by path."""
    nodes = {f'/load/{i}': [b'', 0, WORLD, 0] for i in range(NODES)}
    for number in range(1, last + 1):
        op, fields = change(number)
        if op == 'create':
            nodes[fields[0]] = [fields[1], 0, fields[2], 0]
        elif op == 'setACL':
            nodes[fields[0]][2] = fields[1]
            nodes[fields[0]][3] += 1
        else:
            nodes[fields[0]][0] = fields[1]
            nodes[fields[0]][1] += 1
    return nodes


def write(address):
    session = Session(address)
    session.ask('create', ('/load', b'', WORLD, 0))
    for i in range(NODES):
        session.ask('create', (f'/load/{i}', b'', WORLD, 0))
    print('ready', flush=True)
    begun, number = time.time(), 0
    while not select.select([sys.stdin], [], [], 0)[0]:
        for number in range(number + 1, number + AT_ONCE + 1):
            session.send(*change(number))
        for _ in range(AT_ONCE):
            session.receive('setData')
        time.sleep(max(0, begun + number / PER_SECOND - time.time()))  # pace
    print(f'{number / (time.time() - begun):.0f} changes a second', flush=True)


def found(session):
    """Returns the actual tree, in the form of expected()."""
    nodes = {}
    for name in session.ask('getChildren', ('/load', False))['children']:
        path = f'/load/{name}'
        data = session.ask('getData', (path, False))
        acl = session.ask('getACL', (path,))['acl']
        nodes[path] = [data['data'], data['stat']['version'],
                       [(line['perms'], line['scheme'], line['id']) for line in acl], data['stat']['aversion']]
    return nodes


def last_of(nodes):
    numbers = [int(node[0] or 0) for node in nodes.values()]
    for _data, _version, acl, _aversion in nodes.values():
        for perms, scheme, name in acl:
            if scheme == 'ip' and perms != ALL:
                parts = [int(part) for part in name.split('.')]
                numbers.append(parts[1] << 16 | parts[2] << 8 | parts[3])
    return max(numbers)


def check(address):
    nodes = found(Session(address))
    last = last_of(nodes)
    wanted = expected(last)
    assert last > 0
    assert nodes.keys() == wanted.keys(), sorted(nodes.keys() ^ wanted.keys())[:5]
    for path, node in wanted.items():
        assert nodes[path] == node, (path, nodes[path], node)
    print(f'{len(nodes)} nodes are those of the first {last} changes')


if __name__ == '__main__':
    {'write': write, 'check': check}[sys.argv[1]](sys.argv[2])
