# SPDX-License-Identifier: Apache-2.0
"""covered.py MOUNT PID: mounts below cached names of MOUNT, whose serving process is PID, and counts the mounts that come off.

Each tree has a tmpfs on TOP/up/dir/point, a bind mount on TOP/up/dir/file, and a tmpfs on TOP/up/dir/volume that only another
mount namespace has. ROUNDS raises the number of trees for each change, and QUIET_S is the age at which a name is cached.
"""
import os
import signal
import time
from collections.abc import Callable

from mounts import A, ARGS, Program, T, error_of, exchange, figure, fork, kill, libc, read, sync, wait_until, write

MOUNT, SERVING = ARGS[0], int(ARGS[1])
ROUNDS = int(os.environ.get('ROUNDS', 1))
CLONE_NEWNS, MS_BIND, MS_REC, MS_PRIVATE, MNT_DETACH = 0x20000, 0x1000, 0x4000, 0x40000, 2


def create_and_remove(top: str) -> None:
    for where in 'up', 'up/dir':
        write(f'{top}/{where}/new', 'x')
        os.rename(f'{top}/{where}/new', f'{top}/{where}/stays')


def narrow(top: str) -> None:
    for where in 'up', 'up/dir', 'up/dir/point', 'up/dir/volume':
        os.chmod(f'{top}/{where}', 0o750)
        os.chown(f'{top}/{where}', 1, 1)


def reload(_: str) -> None:
    if os.path.exists(f'/proc/{SERVING}'):
        os.kill(SERVING, signal.SIGHUP)
        wait_until(lambda: not os.path.exists(f'/proc/{SERVING}'))


# A program that uses a name while another host's rename of it is on its way detaches the mounts, with or without the
# cache. So the readers leave such paths alone from just before the change.
STEADY = {'files': create_and_remove, 'permissions': narrow, 'reload': reload}
MOVES = {'rename': lambda top: os.rename(f'{top}/up/dir', f'{top}/up/moved'),
         'move': lambda top: os.rename(f'{top}/up/dir', f'{top}/other/dir'),
         'exchange': lambda top: exchange(f'{top}/up', f'{top}/other')}


def read_on(paths: list[str], policy: int) -> None:
    os.sched_setscheduler(0, policy, os.sched_param(0))
    while True:
        for path in paths:
            error_of(os.stat, path)
        time.sleep(0.002)  # pace


def mount_points(pid: int, top: str) -> list[bytes]:
    points = [line.split()[4] for line in read(f'/proc/{pid}/mountinfo').splitlines()]
    return [point for point in points if point.startswith(f'{MOUNT}/{top}/'.encode())]


def count_lost(top: str, container: Program, change: Callable[[], object], is_steady: bool) -> int:
    below = f'{MOUNT}/{top}/up/dir'
    libc('mount', 'covering', f'{below}/point', 'tmpfs', 0, None)
    libc('mount', f'{T}/source', f'{below}/file', None, MS_BIND, None)
    container.does(f'libc("mount", "covering", "{below}/volume", "tmpfs", 0, None)')
    paths = [f'{below}/{name}' for name in ('point', 'file', 'volume', 'stays')]
    readers = [fork(read_on, paths if is_steady else [f'{MOUNT}/{top}/stays'], policy)
               for policy in (os.SCHED_OTHER, os.SCHED_IDLE)]
    try:
        os.stat(f'{MOUNT}/{top}/other')  # A move into a directory that the kernel does not know detaches the mounts.
        for path in 2 * paths:
            os.stat(path)
        change()
        sync(MOUNT)
        wait_until(lambda: figure(MOUNT, 'replay_waiting') == 0)
        for path in paths:
            error_of(os.stat, path)
    finally:
        kill(*readers)
    here, there = mount_points(os.getpid(), top), mount_points(container.pid, top)
    for point in here:
        libc('umount2', point, MNT_DETACH)
    return 3 - len(here) - len(there)


def main() -> None:
    cases = [(host, name) for host in ('remote', 'local') for name in STEADY | MOVES if (host, name) != ('remote', 'reload')]
    write(f'{T}/source')
    for top in (f'{A}/{os.path.basename(MOUNT)}-{host}-{name}{i}' for host, name in cases for i in range(ROUNDS)):
        for where in 'other', 'up/dir/point', 'up/dir/volume':
            os.makedirs(f'{top}/{where}')
        for name in 'stays', 'up/dir/stays', 'up/dir/file':
            write(f'{top}/{name}', 'x')
    sync(MOUNT)
    wait_until(lambda: figure(MOUNT, 'replay_waiting') == 0)
    time.sleep(float(os.environ.get('QUIET_S', 0)))  # duration: the age at which a name is cached
    container = Program()
    container.does(f'libc("unshare", {CLONE_NEWNS}); libc("mount", None, "/", None, {MS_REC | MS_PRIVATE}, None)')
    lost = dict.fromkeys(cases, 0)
    try:
        for host, name in cases:
            for top in (f'{os.path.basename(MOUNT)}-{host}-{name}{i}' for i in range(ROUNDS)):
                path = f'{A if host == "remote" else MOUNT}/{top}'
                lost[host, name] += count_lost(top, container, lambda: (STEADY | MOVES)[name](path), name in STEADY)
            print(f'{host} {name}: {lost[host, name]} of {3 * ROUNDS} mounts came off', flush=True)
    finally:
        container.ends()
    assert not any(lost.values())


if __name__ == '__main__':
    main()
