# SPDX-License-Identifier: Apache-2.0
"""
makers.py WANTED DIR DIR: processes of two hosts make directories, each name wanted by one process of
each host, while the caller kills replicas. WANTED is the number of mkdirs that must be in flight at a kill,
so that their answers are lost.

Prints `kill` when the caller must kill a replica. The caller writes a line to standard input after the kill, and
another when all replicas serve again. After a successful mkdir, user.znode.holder names its caller. EEXIST means
that the other process has created the name. If both got an error, the name does not exist.
"""
import errno
import mmap
import os
import signal
import struct
import sys
import time

WANTED = int(sys.argv[1])
DIRS = sys.argv[2:4]
PAIRS = 4           # of processes, one on each host, that want the same names
NAMES_MAX = 200000  # of each pair
AHEAD_MAX = 4       # names that one of a pair may be ahead of the other
PATIENCE = 30.0
NONE, UNDER_WAY, ANSWERED = 0, 1, 2

# For each process: its state, the number of its name; then for each name errno + 1.
STATE = 16
TABLE = mmap.mmap(-1, PAIRS * 2 * (STATE + NAMES_MAX))


def place(pair, side):
    return (pair * 2 + side) * (STATE + NAMES_MAX)


def get(pair, side):
    return struct.unpack_from('=qq', TABLE, place(pair, side))


def put(pair, side, state, number):
    struct.pack_into('=qq', TABLE, place(pair, side), state, number)


def answer_of(pair, side, number):
    return TABLE[place(pair, side) + STATE + number] - 1


def path(side, pair, number):
    return f'{DIRS[side]}/{pair}-{number}'


def make(pair, side):
    for number in range(NAMES_MAX):
        while get(pair, 1 - side)[1] + AHEAD_MAX < number:
            time.sleep(0.001)
        put(pair, side, UNDER_WAY, number)
        answer = 0
        try:
            os.mkdir(path(side, pair, number))
        except OSError as error:
            answer = error.errno
        TABLE[place(pair, side) + STATE + number] = answer + 1
        put(pair, side, ANSWERED, number)


def holder(side, pair, number):
    """Returns the pid of the node's creator, or None if the node does not exist."""
    try:
        return int(os.getxattr(path(side, pair, number), 'user.znode.holder').split()[1])
    except FileNotFoundError:
        return None


def judge(pair, number, pids):
    answers = [answer_of(pair, side, number) for side in (0, 1)]
    made_by = holder(number % 2, pair, number)
    where = (pair, number, answers, made_by, pids)
    assert answers.count(0) <= 1, ('both made it', where)
    for side in (0, 1):
        if answers[side] == 0:
            assert made_by == pids[side], ('another one has it', where)
    if 0 not in answers:
        assert made_by is None, ('there, but nobody was told so', where)
        assert answers.count(errno.EEXIST) < 2, ('each was told that it is the other\'s', where)


def under_way():
    """The mkdirs that are not answered yet, so that a kill may lose their answers."""
    places = [(pair, side) for pair in range(PAIRS) for side in (0, 1)]
    return [(at, get(*at)[1]) for at in places if get(*at)[0] == UNDER_WAY]


children = {}
for pair in range(PAIRS):
    for side in (0, 1):
        put(pair, side, NONE, -1)
for pair in range(PAIRS):
    for side in (0, 1):
        pid = os.fork()
        if pid == 0:
            make(pair, side)
            os._exit(1)
        children[pair, side] = pid

lost = rounds = slowest = 0
try:
    while lost < WANTED:
        # The caller kills at once, so a mkdir that still waits afterwards was in flight.
        print('kill', flush=True)
        assert sys.stdin.readline() == 'killed\n'
        waiting = under_way()
        lost += len(waiting)
        rounds += 1
        begun = time.monotonic()
        for at, number in waiting:
            while get(*at) == (UNDER_WAY, number):
                assert time.monotonic() < begun + PATIENCE, ('no answer', at, number)
                time.sleep(0.001)
        slowest = max(slowest, time.monotonic() - begun)
        assert sys.stdin.readline() == 'well\n'
finally:
    for pid in children.values():
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)

names = made = errors = 0
for pair in range(PAIRS):
    # The last ones may have been cut off by the end.
    for number in range(min(get(pair, side)[1] for side in (0, 1)) - 1):
        answers = [answer_of(pair, side, number) for side in (0, 1)]
        judge(pair, number, [children[pair, side] for side in (0, 1)])
        names += 1
        made += answers.count(0)
        errors += sum(answer not in (0, errno.EEXIST) for answer in answers)
print(f'{lost} mkdirs under way at {rounds} kills, answered within {slowest:.2f} s; {names} names, '
      f'{made} made, {errors} errors')
