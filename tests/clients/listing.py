# SPDX-License-Identifier: Apache-2.0
#
# listing.py ADDRESS PID COUNT: creates COUNT children and lists them while another session creates and deletes some.
# Each answer must have as many names as its own stat reports, and the last answer must have exactly the expected names.
# Then many clients request the list at once and delay reading it. The memory of the replica PID must not grow by the
# size of their answers.
import os
import random
import sys
import threading

from jute import EPHEMERAL, PERSISTENT, Session, create
from support import in_parallel, memory_of

ADDRESS, PID, COUNT = sys.argv[1], sys.argv[2], int(sys.argv[3])
FOLDER = '/listing-of-many-children'
LIST, EXISTS = ('getChildren2', (FOLDER, False)), ('exists', (FOLDER, False))
NAME_END = '-' * 180  # makes a listing much larger than the replica's limit of unsent data
READERS = 8
GROWTH_MAX = 20 << 20  # of memory; the answers to all readers have 45 MB


def connect():
    return Session(ADDRESS, timeout_ms=600000)  # The sessions send no pings.


def create_all(names, flags=PERSISTENT):
    for at in range(0, len(names), 1000):
        session.ask('multi', *(create(f'{FOLDER}/{name}', flags=flags) for name in names[at:at + 1000]))


def names_in(answer):
    names = set(answer['children'])
    assert len(names) == len(answer['children']) == answer['stat']['numChildren'], (len(names), answer['stat'])
    return names


def children():
    return names_in(*session.ask_all([LIST]))


def list_repeatedly():
    try:
        for _ in range(10):
            children()
    finally:
        done.set()


def change():
    for i, victim in enumerate(random.Random(1).sample(sorted(there), min(COUNT, 5000))):
        if done.is_set():
            return
        other.ask('delete', f'{FOLDER}/{victim}', -1)
        there.remove(victim)
        for name in [f'new-{i}'] + [victim] * (i % 3 == 0):
            other.create(f'{FOLDER}/{name}')
            there.add(name)


def list_at_once():
    """The unsent data for clients that do not read is bounded, and they get all of it when they read."""
    readers = [connect() for _ in range(READERS)]
    before = most = memory_of(PID)
    for reader in readers:
        reader.send(LIST)
    for _ in range(2000):  # each request takes at least one turn, and the listings need fewer turns
        other.ask_all([EXISTS])
        most = max(most, memory_of(PID))
    for reader in readers:
        assert names_in(reader.success()) == there
        most = max(most, memory_of(PID))
    assert most - before < GROWTH_MAX or os.environ.get('QUORUMFS_SAN'), (before, most)


def list_ephemerals():
    """Lists more ephemerals than one turn reads, in a packet that is sent in pages. A later request must be answered
    after it."""
    names = [f'mine-{i:05}{NAME_END}' for i in range(4000)]
    create_all(names, EPHEMERAL)
    for prefix, wanted in ('/', names), (f'{FOLDER}/mine-01', names[1000:2000]), ('/none', []):
        session.send(('getEphemerals', (prefix,)), EXISTS)
        other.ask_all([EXISTS])
        assert sorted(session.success()['paths']) == [f'{FOLDER}/{name}' for name in wanted], prefix
        session.success()


session, other, done = connect(), connect(), threading.Event()
there = {f'child-{i}{NAME_END}' for i in range(COUNT)}
session.create(FOLDER)
create_all(sorted(there))
assert children() == there
in_parallel(list_repeatedly, change)
assert children() == there
list_at_once()
session, other = connect(), connect()
list_ephemerals()
