#!/usr/bin/python3 -S
# SPDX-License-Identifier: Apache-2.0
"""server.py NAME

A server that prints a numbered line twice a second, and neither syncs nor closes its output. Its log has the result of each
write, as `NAME wrote|failed NUMBER SECONDS`.
"""
import itertools
import os
import sys
import time

log = os.open('/dev/ttyS1', os.O_WRONLY)
for number in itertools.count(1):
    try:
        os.write(1, b'%d\n' % number)
        result = 'wrote'
    except OSError:
        result = 'failed'
    os.write(log, f'{sys.argv[1]} {result} {number} {time.monotonic():.1f}\n'.encode())
    time.sleep(0.5)  # pace
