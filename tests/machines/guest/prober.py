#!/usr/bin/python3 -S
# SPDX-License-Identifier: Apache-2.0
"""prober.py NAME PATH

Asks for a missing path: slowly for five seconds, then 2,000 times without a rest, and slowly again until it exists.
"""
import os
import sys
import time

name, path = sys.argv[1:]
log = os.open('/dev/ttyS1', os.O_WRONLY)
for _ in range(25):
    assert not os.path.exists(path)
    time.sleep(0.2)  # pace
for _ in range(2000):
    assert not os.path.exists(path)
os.write(log, f'{name} has probed\n'.encode())
while not os.path.exists(path):
    time.sleep(0.2)  # pace
os.write(log, f'{name} has found it\n'.encode())
