# SPDX-License-Identifier: Apache-2.0
#
# hop.py HOSTS HOPS: sessions watch some nodes and move from host to host, HOPS times each, while another session changes
# these nodes. No session may see an older state than before, or get an event for a change that did not happen. At the
# end each session must know the current state, which shows that it missed no event while it was disconnected.
import random
import sys
import threading
import time

from jute import Closed, Session
from support import in_parallel

HOSTS, HOPS = sys.argv[1].split(','), int(sys.argv[2])
FOLDER = '/hop'
NODES = [f'{FOLDER}/{i}' for i in range(6)]


class Observer:
    """Tracks the zxid of each node's newest change (0: no node), and that of the folder's list of children."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.session = Session(self.random.choice(HOSTS))
        self.zxid, self.known = 0, {}
        self.events = dict.fromkeys([FOLDER, *NODES])  # of the nodes that must be read again

    def ask(self, op, *fields):
        answer = self.session.call(op, *fields)
        for event, path in map(str.split, answer['events']):
            assert path not in self.events and (event == 'NodeCreated') == (self.known[path] == 0), (event, path)
            self.events[path] = event
        assert answer['zxid'] >= self.zxid, (op, answer, self.zxid)
        self.zxid = answer['zxid']
        return answer

    def read(self, path):
        op, field = ('getChildren2', 'pzxid') if path == FOLDER else ('getData', 'mzxid')
        answer = self.ask(op, path, True)
        if answer['err'] == 'NONODE':
            answer = self.ask('exists', path, True)
        before, now = self.known.get(path, 0), answer['stat'][field] if answer['err'] == 'ok' else 0
        event = self.events.pop(path)
        assert not before or not now or now >= before + (event is not None), (path, before, event, now)
        self.known[path] = now

    def hop(self):
        end = time.monotonic() + 20
        while True:
            try:
                self.session.attach(self.random.choice(HOSTS), self.zxid)
                break
            except Closed:  # this host has seen less than the session
                assert time.monotonic() < end, 'no host accepts the session'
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
        assert self.known == known, (known, self.known)


def write():
    rnd, there, zxid = random.Random(0), set(), 0
    while not is_over.is_set():
        path = rnd.choice(NODES)
        if path not in there:
            answer = writer.create(path)
            there.add(path)
        elif rnd.random() < 0.5:
            answer = writer.ask('delete', path, -1)
            there.remove(path)
        else:
            answer = writer.ask('setData', path, b'', -1)
        assert answer['zxid'] >= zxid
        zxid = answer['zxid']


def observe():
    try:
        in_parallel(*(observer.observe for observer in observers))
    finally:
        is_over.set()


is_over = threading.Event()
writer = Session(HOSTS[1])
writer.create(FOLDER)
observers = [Observer(seed) for seed in range(1, 5)]
in_parallel(write, observe)
in_parallel(*(observer.check for observer in observers))
