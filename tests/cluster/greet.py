# SPDX-License-Identifier: Apache-2.0
"""greet.py SOCKET RELEASE: greets a replica as a mount of that release. Prints `welcome`, or else the whole reply."""
import ctypes
import socket
import struct
import sys

HEAD_BYTES = 24  # of a frame (common/wire/frame.h)
WELCOME = 1  # its field in ToClient


def field(number, data):
    key = number << 3 | 2
    return bytes([key] if key < 128 else [key & 127 | 128, key >> 7]) + bytes([len(data)]) + data


def frame(message):
    checksum = ctypes.CDLL('libxxhash.so.0').XXH3_64bits
    checksum.argtypes, checksum.restype = (ctypes.c_char_p, ctypes.c_size_t), ctypes.c_uint64
    head = b'\xd1QF\x01' + struct.pack('>III', len(message), 0, 0)
    return head + struct.pack('>Q', checksum(head + message, len(head + message))) + message


def hello(release, more=b''):
    # The fields are version, host, takes_stale and release.
    return field(1, b'\x08\x01' + field(5, b'old-host') + b'\x50\x01' + field(30, release.encode()) + more)


def main():
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(sys.argv[1])
        connection.sendall(frame(hello(sys.argv[2])))
        reply = connection.makefile('rb')
        is_welcome = reply.read(HEAD_BYTES + 1)[-1] >> 3 == WELCOME
        print('welcome' if is_welcome else reply.read().decode('ascii', 'ignore').replace('\0', ''))


if __name__ == '__main__':
    main()
