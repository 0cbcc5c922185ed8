# SPDX-License-Identifier: Apache-2.0
"""tiny_parts.py SOCKET UPLOADED+DIRECT...: sends transactions of empty writes to /a, which take far more memory than bytes.
Each has that many parts in an upload, and in the request itself. Prints the result of each."""
import itertools
import os
import socket
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from first_try import ANSWER, OPENED, WELCOME, ask, field, hello, number, varint

FILE_TOO_BIG = 72
RESULTS = {0: 'OK', FILE_TOO_BIG: 'FILE_TOO_BIG'}
WRITE = field(2, field(1, field(1, b'/a')))
sequences = itertools.count(1)


def long_field(key, data):
    return varint(key << 3 | 2) + varint(len(data)) + data


def send(op):
    sequence = next(sequences)
    request = number(1, sequence) + number(2, sequence) + number(3, 1) + long_field(10, op)
    return ask(stream, long_field(3, request), ANSWER).get(2, 0)


def transact(upload, uploaded, direct):
    multi = field(1, WRITE) * direct
    if uploaded != 0:
        if err := send(long_field(11, number(1, upload) + field(6, WRITE) * uploaded)):
            return err
        multi += number(2, upload) + number(3, 1) + number(4, uploaded + direct)
    return send(long_field(13, multi))


with socket.socket(socket.AF_UNIX) as connection:
    connection.settimeout(30)
    connection.connect(sys.argv[1])
    stream = connection.makefile('rwb')
    ask(stream, hello('0.12.0', field(7, bytes([FILE_TOO_BIG]))), WELCOME)
    ask(stream, field(2, number(3, 40000) + field(4, os.urandom(16))), OPENED)
    for upload, counts in enumerate(sys.argv[2:], 1):
        err = transact(upload, *map(int, counts.split('+')))
        print(RESULTS.get(err, err), flush=True)
