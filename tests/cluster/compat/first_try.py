# SPDX-License-Identifier: Apache-2.0
"""first_try.py SOCKET PATH [SESSION PASSWORD]: sends two commands in a new session, and leaves that session to expire.

The first appends a line to PATH, and the second exceeds a limit. Prints the error number of each, and then the id and the
password of the session. With those as arguments, it repeats the commands of that session.
"""
import os
import socket
import struct
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from greet import HEAD_BYTES, field, frame, hello

WELCOME, OPENED, ANSWER = 1, 2, 3  # the fields of ToClient; the other numbers below are in common/wire/wire.proto too
ANSWER_LOST, PARTS_FULL = 43, 129


def varint(value):
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)


def number(key, value):
    return varint(key << 3) + varint(value)


def take_varint(data):
    value = shift = 0
    while data[0] >= 128:
        value |= (data.pop(0) & 127) << shift
        shift += 7
    return value | data.pop(0) << shift


def parse(message):
    data, fields = bytearray(message), {}
    while data:
        key, kind = divmod(take_varint(data), 8)
        if kind == 0:
            fields[key] = take_varint(data)
        else:
            length = {1: 8, 5: 4}.get(kind) or take_varint(data)
            fields[key], data = bytes(data[:length]), data[length:]
    return fields


def ask(stream, message, wanted):
    stream.write(frame(message))
    stream.flush()
    while True:
        length, raw_length = struct.unpack_from('>II', stream.read(HEAD_BYTES), 4)
        reply = parse(stream.read(length + raw_length)[:length])
        if wanted in reply:
            return parse(reply[wanted])


def main():
    append = field(2, field(1, field(1, sys.argv[2].encode())) + field(5, b'once\n'))
    upload = field(11, number(1, 1) + number(2, 5000))
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(sys.argv[1])
        stream = connection.makefile('rwb')
        ask(stream, hello('0.12.0', field(7, bytes([ANSWER_LOST, PARTS_FULL]))), WELCOME)
        opened = ask(stream, field(2, number(3, 4000) + field(4, os.urandom(16))), OPENED)
        for sequence, op in enumerate((append, upload), 1):
            request = number(1, sequence) + number(2, sequence) + number(3, 1) + field(10, op)
            if sys.argv[3:]:
                request += field(51, number(1, int(sys.argv[3])) + number(2, sequence) + field(3, bytes.fromhex(sys.argv[4])))
            print(ask(stream, field(3, request), ANSWER).get(2, 0))
        print(opened[2], opened[3].hex())


if __name__ == '__main__':
    main()
