#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/follow.sh` measures the mounts' processor time for each line that is appended to a followed file,
# for a small file and a large one. The figures should be equal. Part of `make bench`.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash

start_ensemble 1
mount_tree a
mount_tree b
python3 - "$T" "${MOUNT_PIDS[a]}" "${MOUNT_PIDS[b]}" <<'PYTHON'
import glob, os, sys
folder, pids, lines = sys.argv[1], sys.argv[2:], 500

def used_us() -> list[int]:
    return [sum(int(open(path).read().split()[0]) for path in glob.glob(f'/proc/{pid}/task/*/schedstat')) // 1000
            for pid in pids]

def append(log: int, followers: list[int]) -> None:
    os.write(log, b'line\n')
    os.fsync(log)
    for follower in followers:
        os.fsync(follower)
        assert os.read(follower, 99) == b'line\n'

for kib in 16, 48 * 1024:
    with open(f'{folder}/a/{kib}', 'wb') as file:
        file.write(os.urandom(kib * 1024))
    os.fsync(os.open(f'{folder}/b', os.O_RDONLY))
    followers = [os.open(f'{folder}/{host}/{kib}', os.O_RDONLY) for host in 'ab']
    for follower in followers:
        while os.read(follower, 1 << 20):
            pass
    log = os.open(f'{folder}/a/{kib}', os.O_WRONLY | os.O_APPEND)
    append(log, followers)  # The first line makes the kernel drop the pages that were read.
    before = used_us()
    for _ in range(lines):
        append(log, followers)
    near, far = ((now - then) // lines for now, then in zip(used_us(), before))
    print(f'a line appended to {kib} KiB: {near} us on the appending host, {far} us on another one')
PYTHON
