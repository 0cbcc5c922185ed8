# SPDX-License-Identifier: Apache-2.0
#
# `zk_connect.py PORT [SESSION]` opens or attaches a ZooKeeper session, and leaves it open. Prints SESSION, or "expired".
import socket
import struct
import sys

session = bytes.fromhex(sys.argv[2]) if len(sys.argv) > 2 else struct.pack('>qi16x', 0, 16)
with socket.create_connection(('127.0.0.1', int(sys.argv[1])), 20) as server:
    server.sendall(struct.pack('>iiqi', 44, 0, 0, 40000) + session)
    timeout_ms, session = struct.unpack('>8xi28s', server.makefile('rb').read(40))
print(session.hex() if timeout_ms else 'expired')
