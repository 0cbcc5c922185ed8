# SPDX-License-Identifier: Apache-2.0
#
# `counter_snapshot.py FILE NUMBER` writes a ZooKeeper snapshot with the node /ids, whose next sequence number is NUMBER.
import struct
import sys
import zlib


def text(value):
    return struct.pack('>i', len(value)) + value.encode()


data = b'ZKSN' + struct.pack('>iqiiqii', 2, -1, 0, 1, 1, 1, 31) + text('world') + text('anyone')
for path, creates in ('', 1), ('/ids', int(sys.argv[2])):
    data += text(path) + text('') + struct.pack('>5q3i2q', 1, 1, 1, 1000, 1000, 0, creates, 0, 0, 1)
data += text('/')
with open(sys.argv[1], 'wb') as file:
    file.write(data + struct.pack('>q', zlib.adler32(data)) + text('/'))
