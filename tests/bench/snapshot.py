# SPDX-License-Identifier: Apache-2.0
#
# The files of a ZooKeeper server with NODES nodes, for move.sh: `snapshot.py FOLDER NODES [SESSIONS]`. Half of the nodes are in
# one directory, half in directories of a hundred; each has 100 bytes, and every tenth an ACL of its own. Each session owns one
# of the nodes in the large directory.
import os
import struct
import sys
import zlib

CTIME = 1700000000000
FIRST_SESSION = 0x100000012340000
OWNED = 1000  # ACLs


class Snapshot:
    def __init__(self, path):
        self.file, self.sum = open(path, 'wb'), 1

    def put(self, data):
        self.file.write(data)
        self.sum = zlib.adler32(data, self.sum)

    def node(self, path, data=b'', acl=-1, children=0, owner=0):
        self.put(struct.pack('>i', len(path)) + path + struct.pack('>i', len(data)) + data +
                 struct.pack('>qqqqqiiiqq', acl, 1, 1, CTIME, CTIME, 0, children, 0, owner, 1))


def text(value):
    return struct.pack('>i', len(value)) + value


def write(folder, count, sessions=0):
    os.makedirs(f'{folder}/version-2')
    out = Snapshot(f'{folder}/version-2/snapshot.100000000')
    out.put(b'ZKSN' + struct.pack('>iqi', 2, -1, sessions))
    out.put(b''.join(struct.pack('>qi', FIRST_SESSION + i, 40000) for i in range(sessions)) + struct.pack('>i', OWNED))
    for number in range(1, OWNED + 1):
        out.put(struct.pack('>qii', number, 1, 31) + text(b'digest') + text(b'user%d:2y1ixj6rN7mYbBdVqPDwqqqb5dQ=' % number))
    out.node(b'', children=3)
    for path in b'/zookeeper', b'/zookeeper/quota':
        out.node(path)
    data = bytes(range(100))
    wide = count // 2
    out.node(b'/wide', children=wide)
    for i in range(wide):
        out.node(b'/wide/node-%010d' % i, data, -1 if i % 10 else i % OWNED + 1, owner=FIRST_SESSION + i if i < sessions else 0)
    out.node(b'/deep', children=(count - wide) // 101)
    for i in range((count - wide) // 101):
        out.node(b'/deep/service-%06d' % i, data, children=100)
        for j in range(100):
            out.node(b'/deep/service-%06d/instance-%010d' % (i, j), data, -1 if j % 10 else i % OWNED + 1)
    out.put(text(b'/'))
    out.file.write(struct.pack('>q', out.sum) + text(b'/'))
    out.file.close()


write(sys.argv[1], *map(int, sys.argv[2:]))
