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


def serve(name, write, errors=OSError, seconds=0.5):
    log = os.open('/dev/ttyS1', os.O_WRONLY)
    for number in itertools.count(1):
        try:
            write(number)
            result = 'wrote'
        except errors:
            result = 'failed'
        os.write(log, f'{name} {result} {number} {time.monotonic():.1f}\n'.encode())
        time.sleep(seconds)  # pace


if __name__ == '__main__':
    serve(sys.argv[1], lambda number: os.write(1, b'%d\n' % number))
