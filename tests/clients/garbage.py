# SPDX-License-Identifier: Apache-2.0
#
# garbage.py ADDRESS SEED SECONDS PID: sends bytes that no ZooKeeper client would send, on many connections at once.
# Real clients use the same server meanwhile. Their operations must succeed in time, and they must keep their sessions.
# The memory of the server process PID must stay bounded.
import random
import socket
import struct
import sys
import threading
import time

import jute
from jute import INT, WORLD, create, frame
from support import in_parallel, kazoo, memory_of

ADDRESS, SEED, SECONDS, PID = sys.argv[1], int(sys.argv[2]), float(sys.argv[3]), sys.argv[4]
LATE_S = 5              # an event for a real client must come within this time
CLOSED_S = 30           # the server must close a refused connection within this time
MEMORY_MAX = 390 << 20  # far less than the answers to the client that never reads
SENDERS = 4
CONNECT = jute.encode(jute.CONNECT, (0, 0, 10000, 0, bytes(16))) + b'\0'
REQUESTS = [jute.request(1, *request) for request in (
    create('/garbage', b'x' * 100, op='create2'), ('getData', ('/', True)), ('setData', ('/garbage', b'', -1)),
    ('getChildren2', ('/', True)), ('setACL', ('/garbage', WORLD, -1)), ('delete', ('/garbage', -1)),
    ('setWatches', (0, ['/a'], ['/b'], ['/c'])), ('addWatch', ('/', 1)), ('auth', (0, 'digest', b'ann:secret')),
    ('sync', ('/',)), ('multi', [create('/garbage', op='create2'), ('check', ('/garbage', 0))]))]


def rounds():
    """Counts from 1 until the time of the test is over."""
    end, number = time.monotonic() + SECONDS, 0
    while number == 0 or time.monotonic() < end:
        number += 1
        yield number


class Sender:
    """Sends garbage that depends only on the seed."""

    def __init__(self, number):
        self.random = random.Random(SEED * SENDERS + number)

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
        """Returns some bytes, and whether the client shuts down its side after them."""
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
            lambda: (session + INT.pack(self.random.choice((-1, -2 ** 31, 2 ** 31 - 1, 0x100000 + 9000))) + one, False),
            lambda: (INT.pack(self.random.choice((0, -1, 2 ** 31 - 1))) + CONNECT, True),
            lambda: (self.random.choice((b'ruok', b'mntr', b'nope', b'GET / HTTP/1.0\r\n\r\n')), True),
            lambda: (session + b''.join(frame(r) for r in self.random.choices(REQUESTS, k=200)), True),
        ))()

    def send(self, s, data, shuts_down):
        while data:  # in pieces, so that frames are cut anywhere
            size = self.random.choice((1, 3, 4, 5, 40, 4096))
            s.sendall(data[:size])
            data = data[size:]
        if self.random.random() < 0.1:  # close() then resets the connection
            s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
            return
        if shuts_down:
            s.shutdown(socket.SHUT_WR)
        while s.recv(65536):
            pass

    def run(self):
        for count in rounds():
            with jute.open_socket(ADDRESS, CLOSED_S) as s:
                try:
                    self.send(s, *self.some())
                except OSError as e:  # the server may close the connection early
                    assert not isinstance(e, TimeoutError), 'a connection stays open'
        return count


def write_slowly():
    """Sends valid requests byte by byte. Each must get its answer."""
    connection = jute.Session(ADDRESS).connection
    for _ in rounds():
        for byte in frame(jute.request(1, 'getData', ('/', False))):
            connection.send_raw(bytes([byte]))
            time.sleep(0.01)  # duration: the bytes must arrive one by one
        assert connection.receive()[0]['err'] == 0


def never_read():
    s = jute.Session(ADDRESS).connection.socket
    s.settimeout(0.2)
    for _ in rounds():
        try:
            s.send(frame(jute.request(1, 'getData', ('/large', False))) * 100)
        except TimeoutError:
            pass  # the server has stopped reading, as it should
        except OSError:
            break


def work():
    for count in rounds():
        seen = threading.Event()
        reader.sync('/work')
        reader.get('/work', watch=lambda _: seen.set())
        writer.set('/work', b'%d' % count)
        assert seen.wait(LATE_S), 'no event'
        assert reader.get('/work')[0] == b'%d' % count, 'old data after the event'
    return count


print(f'SEED={SEED}')
states = []
writer, reader = kazoo(ADDRESS), kazoo(ADDRESS)
writer.add_listener(states.append)
reader.add_listener(states.append)
writer.create('/work', b'0', ephemeral=True)
writer.create('/large', b'x' * 500000)
worked, _, _, *sent = in_parallel(work, write_slowly, never_read, *(Sender(n).run for n in range(SENDERS)))
assert writer.get('/work')[1].ephemeralOwner == writer.client_id[0] and not states, states
assert sum(sent) >= 20 and worked >= 20, f'too few rounds to prove anything: {sent}, {worked}'
assert memory_of(PID) <= MEMORY_MAX, memory_of(PID)
