# SPDX-License-Identifier: Apache-2.0
"""new_dirs.py QUORUMCTL SERVER: makes 100 directories in /d with one transaction, and mounts on the last one in $B before
its event is injected. Then does that again, beside programs that keep looking it up."""
import os
import subprocess
import sys

from mounts import B, T, error_of, figure, fork, kill, libc, sync, wait_until


def look_up(path: str) -> None:
    while True:
        error_of(os.stat, path)


def cover_new_directory(prefix: str, lookers: list[str]) -> None:
    for i in range(100):
        os.makedirs(f'{T}/tree/{prefix}{i:02}')
    last = f'{B}/d/{prefix}99'
    pids = [fork(look_up, f'{B}/d/{name}') for name in lookers]
    try:
        subprocess.run([sys.argv[1], '--server', sys.argv[2], 'put', '-r', f'{T}/tree', '/d'], check=True)
        sync(B)
        libc('mount', 'hiding', last, 'tmpfs', 0, None)
        wait_until(lambda: figure(B, 'replay_waiting') == 0)
    finally:
        kill(*pids)
    libc('umount2', last, 0)  # fails if the mount has come off


cover_new_directory('a', [])
cover_new_directory('b', ['b99', 'b99'])
for letter in 'cdef':
    cover_new_directory(letter, ['.quorumfs?parked'])
