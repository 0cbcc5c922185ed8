# SPDX-License-Identifier: Apache-2.0
#
# A client that takes longer than its session timeout to read its answers keeps its session.
#
#   slow_reader.py HOST:PORT
import socket
import sys
import threading
import time

from jute import WORLD, Connection, ask, send

TIMEOUT_MS = 4000
READ_S = 14
READS = 8  # after a write, so that all are answered at once
BYTES = 1000000
STEP_S = 0.02
PERSISTENT, EPHEMERAL = 0, 1


def ping():
    while not done.wait(1):
        send(client, -2, 'ping')


done = threading.Event()
client = Connection(sys.argv[1])
client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 20000)
assert client.connect(timeout_ms=TIMEOUT_MS)['timeout'] == TIMEOUT_MS
assert ask(client, 'create', '/large', bytes(BYTES), WORLD, PERSISTENT) == 0
assert ask(client, 'create', '/mine', b'', WORLD, EPHEMERAL) == 0
send(client, 2, 'setData', '/mine', b'', -1)
for _ in range(READS):
    send(client, 3, 'getData', '/large', False)
pinging = threading.Thread(target=ping)
pinging.start()
try:
    begin = time.monotonic()
    left = READS * BYTES
    while left > 0:
        data = client.socket.recv(int(READS * BYTES * STEP_S / READ_S))
        assert data, 'the server has closed the connection'
        left -= len(data)
        time.sleep(max(0, begin + READ_S * (1 - left / (READS * BYTES)) - time.monotonic()))
finally:
    done.set()
    pinging.join()
observer = Connection(sys.argv[1])
observer.connect(timeout_ms=TIMEOUT_MS)
assert ask(observer, 'exists', '/mine', False) == 0
