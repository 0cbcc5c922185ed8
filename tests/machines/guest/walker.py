#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""walker.py MOUNT PATH: prints how many requests the mount gets for 5,000 stat calls on PATH by a user who does not own its root."""
import os
import sys


def requests():
    with open(f'{sys.argv[1]}/.quorumfs/status') as status:
        return int(dict(line.split(' ', 1) for line in status)['requests'])


before = requests()
os.seteuid(65534)
for _ in range(5000):
    os.stat(sys.argv[2])
os.seteuid(0)
print(requests() - before)
