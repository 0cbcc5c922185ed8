# SPDX-License-Identifier: Apache-2.0
#
# `zk_connect.py PORT [SESSION [ZXID]]` opens or attaches a ZooKeeper session, and leaves it open. An empty SESSION opens
# one, and ZXID is what the client has seen. Prints SESSION, or "expired". Without an answer, fails with "no answer".
# With STAY=1 in the environment, it keeps the connection until it is killed.
import os
import signal
import socket
import struct
import sys

port, known, seen = (sys.argv[1:] + ['', ''])[:3]
session = bytes.fromhex(known) or struct.pack('>qi16x', 0, 16)
with socket.create_connection(('127.0.0.1', int(port)), 20) as server:
    server.sendall(struct.pack('>iiqi', 44, 0, int(seen or '0', 0), 40000) + session)
    answer = server.makefile('rb').read(40)
    if os.environ.get('STAY'):
        signal.pause()
if not answer:
    sys.exit('no answer')
timeout_ms, session = struct.unpack('>8xi28s', answer)
print(session.hex() if timeout_ms else 'expired')
