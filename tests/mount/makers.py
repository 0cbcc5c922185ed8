# SPDX-License-Identifier: Apache-2.0
"""
makers.py WANTED: processes of two hosts make directories, each name wanted by one process of
each host, while the caller kills replicas. WANTED is the number of mkdirs that must be in flight at a kill,
so that their answers are lost.

Prints `kill` when the caller must kill a replica. The caller writes a line to standard input after the kill, and
another when all replicas serve again. After a successful mkdir, user.znode.holder names its caller. EEXIST means
that the other process has created the name. If both got an error, the name does not exist.
"""
from mounts import *

WANTED = int(ARGS[0])
DIRS = A, B
PAIRS = 4           # of processes, one on each host, that want the same names
NAMES_MAX = 200000  # of each pair
AHEAD_MAX = 4       # names that one of a pair may be ahead of the other
NONE, UNDER_WAY, ANSWERED = 0, 1, 2
PROCESSES = [(pair, side) for pair in range(PAIRS) for side in (0, 1)]

# TABLE has a record for each process: its state, the number of the name that it is creating, and then errno + 1 for
# each name.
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
            time.sleep(0.001)  # poll
        put(pair, side, UNDER_WAY, number)
        TABLE[place(pair, side) + STATE + number] = error_of(os.mkdir, path(side, pair, number)) + 1
        put(pair, side, ANSWERED, number)


def holder(side, pair, number):
    """Returns the pid of the node's creator, or None if the node does not exist."""
    try:
        return int(os.getxattr(path(side, pair, number), 'user.znode.holder').split()[1])
    except FileNotFoundError:
        return None


def check(pair, number, pids):
    answers = [answer_of(pair, side, number) for side in (0, 1)]
    made_by = holder(number % 2, pair, number)
    where = (pair, number, answers, made_by, pids)
    assert answers.count(0) <= 1, ('both made it', where)
    for side in (0, 1):
        if answers[side] == 0:
            assert made_by == pids[side], ('another one has it', where)
    if 0 not in answers:
        assert made_by is None, ('it exists, but both got an error', where)
        assert answers.count(EEXIST) < 2, ('both got EEXIST', where)


def under_way():
    """The mkdirs that are not answered yet, so that a kill may lose their answers."""
    return [(at, get(*at)[1]) for at in PROCESSES if get(*at)[0] == UNDER_WAY]


for at in PROCESSES:
    put(*at, NONE, -1)
children = {at: fork(make, *at) for at in PROCESSES}
lost = rounds = slowest = 0
try:
    while lost < WANTED:
        # The calling test kills immediately, so a mkdir that is still waiting afterwards was in flight during the kill.
        print('kill', flush=True)
        assert sys.stdin.readline() == 'killed\n'
        waiting = under_way()
        lost += len(waiting)
        rounds += 1
        begun = time.monotonic()
        for at, number in waiting:
            wait_until(lambda: get(*at) != (UNDER_WAY, number), seconds=30)
        slowest = max(slowest, time.monotonic() - begun)
        assert sys.stdin.readline() == 'well\n'
finally:
    kill(*children.values())

names = made = errors = 0
for pair in range(PAIRS):
    # Skip the last names, because the workers may have been killed while creating them.
    for number in range(min(get(pair, side)[1] for side in (0, 1)) - 1):
        answers = [answer_of(pair, side, number) for side in (0, 1)]
        check(pair, number, [children[pair, side] for side in (0, 1)])
        names += 1
        made += answers.count(0)
        errors += sum(answer not in (0, EEXIST) for answer in answers)
print(f'{lost} mkdirs under way at {rounds} kills, answered within {slowest:.2f} s; {names} names, '
      f'{made} made, {errors} errors')
