# SPDX-License-Identifier: Apache-2.0
#
# pipeline.py HOSTS FOLDER: creates sequential nodes, many at a time, until FOLDER/stop exists. The session moves to
# another host when its connection breaks. The answers must come in order with growing numbers, each acknowledged node
# must exist, and none may be created twice.
import itertools
import os
import sys

from jute import SEQUENTIAL, Closed, Session, create
from support import wait_until

HOSTS, FOLDER = itertools.cycle(sys.argv[1].split(',')), sys.argv[2]
WINDOW = 50


def attaches():
    try:
        session.attach(next(HOSTS))
        return True
    except (Closed, OSError):
        return False


def ask(requests):
    """Yields the answers until the connection breaks."""
    try:
        session.send(*requests)
        for _ in requests:
            yield session.success()
    except (Closed, OSError):
        wait_until(attaches, seconds=120)


session = Session(next(HOSTS))
session.create('/pipeline')
open(f'{FOLDER}/begun', 'wb').close()
answered, sent = [], 0
while not os.path.exists(f'{FOLDER}/stop'):
    prefixes = [f'/pipeline/{number}-' for number in range(sent, sent + WINDOW)]
    sent += WINDOW
    for answer, prefix in zip(ask([create(prefix, flags=SEQUENTIAL) for prefix in prefixes]), prefixes):
        assert answer['path'].startswith(prefix), (prefix, answer)
        answered.append(answer['path'].rpartition('/')[2])
while not (listings := list(ask([('getChildren', ('/pipeline', False))]))):
    pass
there = listings[0]['children']
numbers = [int(name.partition('-')[2]) for name in answered]
assert numbers == sorted(set(numbers)), 'the answers are out of order'
assert set(answered) <= set(there), f'lost: {set(answered) - set(there)}'
assert len({name.partition('-')[0] for name in there}) == len(there), 'a create was applied twice'
assert len(answered) >= 500, f'{len(answered)} answers are too few to prove anything'
