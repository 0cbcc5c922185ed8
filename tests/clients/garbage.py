# SPDX-License-Identifier: Apache-2.0
#
# garbage.py ADDRESS SEED SECONDS: sends bytes that no ZooKeeper client would send, on many connections at once, while
# real clients work on the same server and must not notice: every operation of theirs succeeds, within time, in the
# session that they opened. Prints a summary of the garbage.
import os
import random
import socket
import struct
import sys
import threading
import time

import jute
from jute import WORLD, Connection, encode
from kazoo.client import KazooClient, KazooState

ADDRESS, SEED, SECONDS = sys.argv[1], int(sys.argv[2]), float(sys.argv[3])
HOST, PORT = ADDRESS.rsplit(':', 1)
LATE_S = 5      # an answer to a real client that takes longer is a failure
CLOSED_S = 30   # within this a connection that is refused is closed
SENDERS = 4
CONNECT = encode(jute.CONNECT, (0, 0, 10000, 0, bytes(16))) + b'\0'


def frame(data, size=None):
    return struct.pack('>i', len(data) if size is None else size) + data


def request(op, fields):
    return encode('int', 1) + encode('int', jute.OPS[op]) + encode(jute.REQUESTS[op], fields)


REQUESTS = [
    request('create2', ('/garbage', b'x' * 100, WORLD, 0)), request('getData', ('/', True)),
    request('setData', ('/garbage', b'', -1)), request('getChildren2', ('/', True)),
    request('setACL', ('/garbage', WORLD, -1)), request('delete', ('/garbage', -1)),
    request('setWatches', (0, ['/a'], ['/b'], ['/c'])), request('addWatch', ('/', 1)),
    request('auth', (0, 'digest', b'ann:secret')), request('sync', ('/',)),
    encode('int', 1) + encode('int', jute.OPS['multi']) + jute.multi_request(
        [('create2', ('/garbage', b'', WORLD, 0)), ('check', ('/garbage', 0))]),
]


class Sender(threading.Thread):
    """Sends garbage until the end; the bytes depend only on the seed."""

    def __init__(self, number):
        super().__init__()
        self.random = random.Random(SEED * SENDERS + number)
        self.sent, self.stuck = 0, None

    def mutated(self, data):
        data = bytearray(data)
        for _ in range(self.random.randrange(1, 5)):
            at = self.random.randrange(len(data))
            what = self.random.randrange(4)
            if what == 0:
                data[at] = self.random.randrange(256)
            elif what == 1:
                data[at:at + 4] = self.random.choice((b'\xff' * 4, b'\x7f\xff\xff\xff', b'\x80\0\0\0'))
            elif what == 2:
                del data[at:at + self.random.randrange(1, 9)]
            else:
                data[at:at] = self.random.randbytes(self.random.randrange(1, 9))
            if not data:
                data = bytearray(b'\0')
        return bytes(data)

    def some(self):
        """(bytes, whether the client ends its side after them)"""
        session = frame(CONNECT)
        one = self.random.choice(REQUESTS)
        return self.random.choice((
            lambda: (self.random.randbytes(self.random.randrange(1, 3000)), True),
            lambda: (frame(self.random.randbytes(44)), True),
            lambda: (frame(self.mutated(CONNECT)), True),
            lambda: (session[:self.random.randrange(1, len(session))], True),
            lambda: (session + frame(self.mutated(one)), True),
            lambda: (session + frame(self.random.randbytes(self.random.randrange(200))), True),
            lambda: (session + frame(one)[:self.random.randrange(1, len(one))], True),
            lambda: (session + frame(one, self.random.choice((-1, -2 ** 31, 2 ** 31 - 1, 0x100000 + 9000))), False),
            lambda: (struct.pack('>i', self.random.choice((0, -1, 2 ** 31 - 1))) + CONNECT, True),
            lambda: (self.random.choice((b'ruok', b'mntr', b'nope', b'GET / HTTP/1.0\r\n\r\n')), True),
            lambda: (session + b''.join(frame(r) for r in self.random.choices(REQUESTS, k=200)), True),
        ))()

    def run(self):
        end = time.monotonic() + SECONDS
        while time.monotonic() < end and not self.stuck:
            data, finish = self.some()
            try:
                s = socket.create_connection((HOST, int(PORT)), CLOSED_S)
            except OSError as e:
                self.stuck = f'no connection: {e}'
                return
            try:
                # In pieces, so that frames are cut anywhere.
                while data:
                    size = self.random.choice((1, 3, 4, 5, 40, 4096))
                    s.sendall(data[:size])
                    data = data[size:]
                if self.random.random() < 0.1:
                    s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
                    continue  # and a reset
                if finish:
                    s.shutdown(socket.SHUT_WR)
                while s.recv(65536):
                    pass
            except TimeoutError:
                self.stuck = 'a connection stays open'
            except OSError:
                pass  # closed before all was sent
            finally:
                s.close()
                self.sent += 1


class SlowWriter(threading.Thread):
    """A client that sends a valid request very slowly, and must get its answer."""

    def __init__(self):
        super().__init__()
        self.answers, self.failure = 0, None

    def run(self):
        end = time.monotonic() + SECONDS
        try:
            connection = Connection(ADDRESS, CLOSED_S)
            connection.connect(timeout_ms=40000)
            while time.monotonic() < end or not self.answers:
                for byte in frame(request('getData', ('/', False))):
                    connection.send_raw(bytes([byte]))
                    time.sleep(0.01)
                header, _ = connection.receive()
                if header['err']:
                    raise AssertionError(header)
                self.answers += 1
        except Exception as e:  # the main thread reports it
            self.failure = repr(e)


class SlowReader(threading.Thread):
    """A client that asks and never reads: the answers must not fill the server's memory."""

    def __init__(self):
        super().__init__()
        self.asked = 0

    def run(self):
        connection = Connection(ADDRESS, SECONDS)
        connection.connect(timeout_ms=40000)
        connection.socket.settimeout(0.2)
        asking = frame(request('getData', ('/large', False))) * 100
        end = time.monotonic() + SECONDS
        while time.monotonic() < end:
            try:
                self.asked += connection.socket.send(asking) // (len(asking) // 100)
            except TimeoutError:
                pass  # the server has stopped to listen to us, as it should
            except OSError:
                break


def memory_kib(pid):
    with open(f'/proc/{pid}/status', encoding='ascii') as f:
        return next(int(line.split()[1]) for line in f if line.startswith('VmRSS'))


def main():
    states = []
    clients = [KazooClient(ADDRESS, timeout=10) for _ in range(2)]
    for client in clients:
        client.start(LATE_S)
        client.add_listener(states.append)
    clients[0].create('/work', b'0', ephemeral=True)
    clients[0].create('/large', b'x' * 500000)
    threads = [Sender(n) for n in range(SENDERS)] + [SlowWriter(), SlowReader()]
    for thread in threads:
        thread.start()
    count = 0
    while any(thread.is_alive() for thread in threads[:SENDERS + 1]):
        count += 1
        seen = threading.Event()
        clients[1].sync('/work')
        clients[1].get('/work', watch=lambda _: seen.set())
        clients[0].set('/work', b'%d' % count)
        if not seen.wait(LATE_S):
            sys.exit(f'seed {SEED}: no event after {LATE_S} s')
        if clients[1].get('/work')[0] != b'%d' % count:
            sys.exit(f'seed {SEED}: old data behind the event')
    for thread in threads:
        thread.join()
    if clients[0].get('/work')[1].ephemeralOwner != clients[0].client_id[0] or states:
        sys.exit(f'seed {SEED}: the clients have noticed: {states}')
    failures = [t.stuck for t in threads[:SENDERS] if t.stuck] + [threads[SENDERS].failure]
    if any(failures) or KazooState.LOST in states:
        sys.exit(f'seed {SEED}: {failures}')
    for client in clients:
        client.stop()
    sent = sum(t.sent for t in threads[:SENDERS])
    print(f'seed {SEED}: {sent} connections of garbage, {count} rounds of the clients beside, '
          f'{threads[SENDERS].answers} slow requests, {threads[SENDERS + 1].asked} never read')
    if sent < 20 or count < 20:
        sys.exit('too little was done to mean something')
    if len(sys.argv) > 4 and memory_kib(os.environ['SERVER_PID']) > int(sys.argv[4]):
        sys.exit(f"the server holds {memory_kib(os.environ['SERVER_PID'])} KiB")


main()
