# SPDX-License-Identifier: Apache-2.0
#
# `zk_connect.py PORT [SESSION [ZXID]]` opens or attaches a ZooKeeper session, and leaves it open. An empty SESSION opens
# one, and ZXID is what the client has seen. Prints SESSION, or "expired". Without an answer, fails with "no answer".
# With STAY=1 in the environment, it keeps the connection until it is killed. With READ_ONLY=1, it accepts a
# read-only session, and then prints the zxids of the answers to exists, getChildren, sync and a ping.
import os
import signal
import socket
import struct
import sys

port, known, seen = (sys.argv[1:] + ['', ''])[:3]
session = bytes.fromhex(known) or struct.pack('>qi16x', 0, 16)
with socket.create_connection(('127.0.0.1', int(port)), 20) as server:
    flag = b'\1' if os.environ.get('READ_ONLY') else b''
    server.sendall(struct.pack('>iiqi', 44 + len(flag), 0, int(seen or '0', 0), 40000) + session + flag)
    answers = server.makefile('rb')
    answer = answers.read(40 + len(flag))
    if answer[40:] == b'\1':
        for kind in 3, 8, 9, 11:
            server.sendall(struct.pack('>4i2s', 14, kind, kind, 1, b'/'))
            length, = struct.unpack('>i', answers.read(4))
            print(hex(struct.unpack_from('>4xq', answers.read(length))[0]))
        sys.exit()
    if os.environ.get('STAY'):
        signal.pause()
if not answer:
    sys.exit('no answer')
timeout_ms, session = struct.unpack('>8xi28s', answer[:40])
print(session.hex() if timeout_ms else 'expired')
