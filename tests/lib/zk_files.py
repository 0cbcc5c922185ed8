# SPDX-License-Identifier: Apache-2.0
#
# `zk_files.py DIR ZXID ITEM...` writes a ZooKeeper snapshot into DIR. An item is a session, ID=TIMEOUT_MS, a range of sessions, FIRST-LAST=TIMEOUT_MS, or a node, PATH
# or PATH=OWNER. The nodes date from 2023, and their czxids count from 1.
# `zk_files.py --log DIR FIRST LAST` writes a log, in which each of these zxids creates /nZXID.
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
    ranges = [([int(end, 0) for end in name.split('-')], int(value)) for name, value in pairs if name[0] != '/']
    sessions = [struct.pack('>Qi', session, value) for ends, value in ranges for session in range(ends[0], ends[-1] + 1)]
    nodes = [('', 0)] + [(name, int(value, 0)) for name, value in pairs if name[0] == '/']
    data = b'ZKSN' + struct.pack('>iqi', 2, -1, len(sessions)) + b''.join(sessions) + struct.pack('>i', 0)
    for czxid, (path, owner) in enumerate(nodes):
        creates = sum(other.rpartition('/')[0] == path for other, _ in nodes[1:])
        data += text(path) + text(path[:1]) + struct.pack('>5q3iQq', -1, czxid, czxid, 17 * 10**11, 17 * 10**11, 0, creates, 0, owner, czxid)
    data += text('/')
    os.makedirs(folder, exist_ok=True)
    with open(f'{folder}/snapshot.{int(zxid, 0):x}', 'wb') as file:
        file.write(data + struct.pack('>q', zlib.adler32(data)) + text('/'))


def write_log(folder, first, last):
    data = b'ZKLG' + struct.pack('>iq', 2, 0)
    for zxid in range(first, last + 1):
        entry = struct.pack('>qiqqi', 1, 0, zxid, 17 * 10**11, 1) + text(f'/n{zxid:x}') + text('')
        entry += struct.pack('>ii', 1, 31) + text('world') + text('anyone') + struct.pack('>?i', False, -1)
        data += struct.pack('>qi', zlib.adler32(entry), len(entry)) + entry + b'B'
    with open(f'{folder}/log.{first:x}', 'wb') as file:
        file.write(data)


if sys.argv[1] == '--log':
    write_log(sys.argv[2], int(sys.argv[3], 0), int(sys.argv[4], 0))
elif len(sys.argv) == 2:
    print((struct.pack('>Qi', int(sys.argv[1], 0), 16) + password(int(sys.argv[1], 0))).hex())
else:
    write(*sys.argv[1:])
