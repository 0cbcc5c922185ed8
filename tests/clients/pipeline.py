# SPDX-License-Identifier: Apache-2.0
#
# pipeline.py HOSTS FOLDER: creates sequential nodes, many at a time in one session, until FOLDER/stop is there, and
# goes on in the same session when the connection breaks. Checks that the answers came in order with growing numbers,
# that each acknowledged node exists, and that none was created twice.
import os
import sys
import time

import jute
from jute import WORLD, Closed, Connection

HOSTS, FOLDER = sys.argv[1].split(','), sys.argv[2]
WINDOW = 50
LEAST = 500     # fewer answers would prove nothing
PATIENCE_S = 120
SEQUENTIAL = 2


class Session:
    """A session that reattaches to any server that accepts it."""

    def __init__(self):
        self.id, self.password, self.turn, self.breaks = 0, bytes(16), 0, -1
        self.end = time.monotonic() + PATIENCE_S
        self.attach()

    def attach(self):
        self.breaks += 1
        while True:
            if time.monotonic() > self.end:
                sys.exit('no server takes the session')
            self.turn += 1
            try:
                self.connection = Connection(HOSTS[self.turn % len(HOSTS)])
                answer = self.connection.connect(session=self.id, password=self.password, timeout_ms=30000)
                break
            except (Closed, OSError):
                time.sleep(0.02)
        if not answer['session']:
            sys.exit('the session has expired')
        self.id, self.password = answer['session'], answer['password']

    def ask(self, requests):
        """Sends all, yields the answers in order; every one must be good."""
        for xid, (op, fields) in enumerate(requests, 1):
            self.connection.send(xid, op, jute.encode(jute.REQUESTS[op], fields))
        for xid, (op, _) in enumerate(requests, 1):
            header, body = self.connection.receive()
            if (header['xid'], header['err']) != (xid, 0):
                sys.exit(f'answer {xid} wanted, got {header}')
            yield jute.answer(op, body)

    def surely(self, op, fields):
        while True:
            try:
                return list(self.ask([(op, fields)]))[0]
            except (Closed, OSError):
                self.attach()


def main():
    session = Session()
    session.surely('create', ('/pipeline', b'', WORLD, 0))
    with open(f'{FOLDER}/begun', 'w', encoding='ascii'):
        pass
    answered, sent = [], 0
    while not os.path.exists(f'{FOLDER}/stop'):
        names = [f'{number}-' for number in range(sent, sent + WINDOW)]
        sent += WINDOW
        try:
            created = session.ask([('create', (f'/pipeline/{n}', b'', WORLD, SEQUENTIAL)) for n in names])
            for name, answer in zip(names, created):
                made = answer['path'].rpartition('/')[2]
                if not made.startswith(name):
                    sys.exit(f'{name} wanted, got {made}')
                answered.append(made)
        except (Closed, OSError):
            session.attach()
    there = session.surely('getChildren', ('/pipeline', False))['children']
    numbers = [int(name.partition('-')[2]) for name in answered]
    if numbers != sorted(set(numbers)):
        sys.exit('answers out of order')
    if set(answered) - set(there):
        sys.exit(f'lost: {set(answered) - set(there)}')
    if len({name.partition('-')[0] for name in there}) != len(there):
        sys.exit('a create was applied twice')
    print(f'{len(answered)} creates answered, {len(there)} of {sent} made, {session.breaks} breaks')
    if len(answered) < LEAST:
        sys.exit('too little was done to mean something')


main()
