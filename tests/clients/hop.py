# SPDX-License-Identifier: Apache-2.0
#
# hop.py HOSTS HOPS: sessions that track some nodes by watches move from host to host, HOPS times each, while another
# session changes these nodes. No session may see an older state than before, or get an event for a change that did not
# happen. At the end each must know the current state, so it has missed nothing while it was away.
import random
import sys
import threading
import time

import jute
from jute import WORLD, Closed, Connection

HOSTS, HOPS = sys.argv[1].split(','), int(sys.argv[2])
FOLDER = '/hop'
NODES = [f'{FOLDER}/{i}' for i in range(6)]
OBSERVERS = 4
PATIENCE_S = 20
NO_NODE = -101
failures = []
is_over = threading.Event()  # for the writer


class Session:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.id, self.password, self.zxid, self.xid = 0, bytes(16), 0, 0
        self.attach()

    def attach(self):
        """Connects to any host that has seen as much as the session."""
        end = time.monotonic() + PATIENCE_S
        while True:
            try:
                self.connection = Connection(self.random.choice(HOSTS))
                answer = self.connection.connect(self.zxid, 30000, self.id, self.password)
                break
            except Closed:
                if time.monotonic() > end:
                    raise
        if answer['session'] == 0:
            raise ValueError('the session has expired')
        self.id, self.password = answer['session'], answer['password']

    def ask(self, op, *fields):
        """(error, fields) of the answer; events before it go to self.told."""
        self.xid += 1
        xid = jute.XID_SETWATCHES if op == 'setWatches' else self.xid
        self.connection.send(xid, op, jute.encode(jute.REQUESTS[op], fields))
        header, body = self.connection.receive()
        while header['xid'] == jute.XID_EVENT:
            event = jute.Decoder(body).get(jute.EVENT)
            self.told(jute.EVENT_TYPES[event['type']], event['path'])
            header, body = self.connection.receive()
        if header['xid'] != xid or header['zxid'] < self.zxid:
            raise ValueError(f'{op} {xid} at {self.zxid}: {header}')
        self.zxid = header['zxid']
        return header['err'], jute.answer(op, body) if header['err'] == 0 else None

    def told(self, event, path):
        raise ValueError(f'{event} {path}, which is not watched')


class Observer(Session):
    """Tracks the zxid of each node's newest change (0: no node), and that of the folder's list of children."""

    def __init__(self, seed):
        super().__init__(seed)
        self.known = {}
        self.events = {path: None for path in [FOLDER, *NODES]}  # since they were read

    def told(self, event, path):
        if path in self.events or (event == 'NodeCreated') != (self.known[path] == 0):
            raise ValueError(f'{event} {path}, known is {self.known[path]}')
        self.events[path] = event

    def read(self, path):
        op, field = ('getChildren2', 'pzxid') if path == FOLDER else ('getData', 'mzxid')
        err, answer = self.ask(op, path, True)
        if err == NO_NODE:
            err, answer = self.ask('exists', path, True)
        before, now = self.known.get(path, 0), answer['stat'][field] if err == 0 else 0
        event = self.events.pop(path)
        if before and now and now < before + (event is not None):
            raise ValueError(f'{path} at {now} after {event}, known was {before}')
        self.known[path] = now

    def hop(self):
        self.connection.close()
        self.attach()
        watched = [path for path in NODES if path not in self.events]
        self.ask('setWatches', self.zxid, [path for path in watched if self.known[path]],
                 [path for path in watched if not self.known[path]], [FOLDER] if FOLDER not in self.events else [])

    def look(self):
        if self.events:
            self.read(self.random.choice(sorted(self.events)))
        else:
            self.ask('sync', '/')

    def observe(self):
        for _ in range(HOPS):
            for _ in range(self.random.randrange(20)):
                self.look()
            self.hop()

    def check(self):
        """Checks the final state, after the last change."""
        self.ask('sync', '/')
        while self.events:
            self.look()
        known = dict(self.known)
        for path in known:
            self.events[path] = None
            self.known[path] = 0
            self.read(path)
        if self.known != known:
            raise ValueError(f'known is {known}, there is {self.known}')


def write(session):
    there = set()
    while not is_over.is_set():
        path = session.random.choice(NODES)
        if path not in there:
            request = 'create', path, b'', WORLD, 0
        else:
            request = session.random.choice((('delete', path, -1), ('setData', path, b'', -1)))
        there ^= {path} if request[0] != 'setData' else set()
        if session.ask(*request)[0] != 0:
            raise ValueError(f'{request} failed')


def run(function, *args):
    try:
        function(*args)
    except Exception as e:  # pylint: disable=broad-except # the main thread reports it
        failures.append(repr(e))


def run_all(functions):
    threads = [threading.Thread(target=run, args=(function,)) for function in functions]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


writer = Session(0)
writer.ask('create', FOLDER, b'', WORLD, 0)
observers = [Observer(seed) for seed in range(1, OBSERVERS + 1)]
writing = threading.Thread(target=run, args=(write, writer))
writing.start()
run_all([observer.observe for observer in observers])
is_over.set()
writing.join()
if not failures:
    run_all([observer.check for observer in observers])
sys.exit('\n'.join(failures) or 0)
