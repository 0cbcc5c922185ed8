# SPDX-License-Identifier: Apache-2.0
"""lost_answer.py ctl|rename: changes /d through $B, while valve.py holds back the replica's messages."""
import os
import sys
from collections.abc import Callable

import valve
from mounts import A, B, figure, fork, join, sync, wait_until, write

count = valve.counters()


def hold_back() -> None:
    sync(B)
    count[1] = count[0]


def is_committed(check: Callable[[], bool]) -> bool:
    sync(A)
    return check()


def ctl() -> None:
    hold_back()
    writer = fork(write, f'{B}/.quorumfs/ctl', 'create -e /d/made\n')
    wait_until(lambda: is_committed(lambda: os.path.exists(f'{A}/d/made')))
    count[2] += 1
    count[1] = 0
    join(writer)


def links_after_rename(*moves: tuple[str, str]) -> int:
    """Renames over an open file, after the other host has made these moves. Returns the links of the file."""
    write(f'{B}/d/source')
    write(f'{B}/d/target')
    target = os.open(f'{B}/d/target', os.O_RDONLY)
    sync(A, B)
    for name in 'source', 'target':
        os.stat(f'{B}/d/{name}')  # so that the rename needs no answer before its own
    hold_back()
    for old, new in moves:
        os.rename(f'{A}/d/{old}', f'{A}/d/{new}')
    calls = figure(B, 'calls')
    mover = fork(os.rename, f'{B}/d/source', f'{B}/d/target')
    wait_until(lambda: figure(B, 'calls') > calls)
    count[1] = 0
    join(mover)
    return os.fstat(target).st_nlink


def rename() -> None:
    assert links_after_rename(('target', 'aside'), ('aside', 'target')) == 0
    assert links_after_rename(('target', 'aside')) == 1


{'ctl': ctl, 'rename': rename}[sys.argv[1]]()
