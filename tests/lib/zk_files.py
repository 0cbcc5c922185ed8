# SPDX-License-Identifier: Apache-2.0
#
# `zk_files.py DIR ZXID ITEM...` writes a ZooKeeper snapshot into DIR. An item is a session, ID=TIMEOUT_MS, or a node, PATH
# or PATH=OWNER. The nodes date from 2023, and their czxids count from 1.
# `zk_files.py ID` prints the session with ZooKeeper's password, as zk_connect.py takes it.
import os
import struct
import sys
import zlib


def text(value):
    return struct.pack('>i', len(value)) + value.encode()


def password(session):
    state, found = session ^ 0xb3415c00 ^ 0x5deece66d, b''
    for _ in range(4):
        state = (state * 0x5deece66d + 11) % 2**48
        found += struct.pack('<I', state >> 16)
    return found


def write(folder, zxid, *items):
    pairs = [(item + '=0').split('=')[:2] for item in items]
    sessions = [struct.pack('>Qi', int(name, 0), int(value)) for name, value in pairs if name[0] != '/']
    nodes = [('', 0)] + [(name, int(value, 0)) for name, value in pairs if name[0] == '/']
    data = b'ZKSN' + struct.pack('>iqi', 2, -1, len(sessions)) + b''.join(sessions) + struct.pack('>i', 0)
    for czxid, (path, owner) in enumerate(nodes):
        creates = sum(other.rpartition('/')[0] == path for other, _ in nodes[1:])
        data += text(path) + text(path[:1]) + struct.pack('>5q3iQq', -1, czxid, czxid, 17 * 10**11, 17 * 10**11, 0, creates, 0, owner, czxid)
    data += text('/')
    os.makedirs(folder, exist_ok=True)
    with open(f'{folder}/snapshot.{int(zxid, 0):x}', 'wb') as file:
        file.write(data + struct.pack('>q', zlib.adler32(data)) + text('/'))


if len(sys.argv) == 2:
    print((struct.pack('>Qi', int(sys.argv[1], 0), 16) + password(int(sys.argv[1], 0))).hex())
else:
    write(*sys.argv[1:])
