#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""listing.py PORT PID COUNT: creates COUNT children and lists them while another session creates and deletes some. Each
answer must have as many names as its own stat counts, and the last one exactly the known names. Then many clients ask
at once and read late; the memory of the replica PID must not grow by the size of their answers."""
import os
import random
import socket
import struct
import sys
import threading

FOLDER = b'/listing-of-many-children'
CREATE, DELETE, EXISTS, CHILDREN2, MULTI, EPHEMERALS = 1, 2, 3, 12, 14, 103
EPHEMERAL = 1
READERS = 8
NAME_END = b'-' * 180  # so that a listing is much larger than what may be unsent to a client
GROWTH_MAX = 20 << 20  # of memory; the answers to all readers have 45 MB


def take(s, count):
    out = bytearray()
    while len(out) < count:
        got = s.recv(min(1 << 20, count - len(out)))
        assert got, 'closed'
        out += got
    return bytes(out)


def text(value):
    return struct.pack('>i', len(value)) + value


class Session:
    def __init__(self, port):
        self.s = socket.create_connection(('127.0.0.1', port))
        self.s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.xid = 0
        self.send(struct.pack('>iqiqi', 0, 0, 30000, 0, 16) + bytes(17))
        self.answer()

    def send(self, packet):
        self.s.sendall(text(packet))

    def answer(self):
        return take(self.s, struct.unpack('>i', take(self.s, 4))[0])

    def begin(self, kind, body):
        self.xid += 1
        self.send(struct.pack('>ii', self.xid, kind) + body)

    def end(self):
        answer = self.answer()
        assert struct.unpack('>iqi', answer[:16])[::2] == (self.xid, 0), answer[:16]
        return answer[16:]

    def ask(self, kind, body):
        self.begin(kind, body)
        return self.end()

    def create_body(self, path, flags=0):
        return (text(path) + text(b'') + struct.pack('>ii', 1, 31) + text(b'world') +
                text(b'anyone') + struct.pack('>i', flags))

    def create(self, path):
        self.ask(CREATE, self.create_body(path))

    def create_all(self, paths, flags=0):
        parts = b''.join(struct.pack('>ibi', CREATE, 0, -1) + self.create_body(p, flags) for p in paths)
        self.ask(MULTI, parts + struct.pack('>ibi', -1, 1, -1))

    def delete(self, path):
        self.ask(DELETE, text(path) + struct.pack('>i', -1))

    def begin_children(self):
        self.begin(CHILDREN2, text(FOLDER) + b'\0')

    def end_children(self):
        answer = self.end()
        count, at, names = struct.unpack('>i', answer[:4])[0], 4, set()
        for _ in range(count):
            size = struct.unpack('>i', answer[at:at + 4])[0]
            names.add(answer[at + 4:at + 4 + size])
            at += 4 + size
        stat = struct.unpack('>qqqqiiiqiiq', answer[at:])
        assert len(names) == count == stat[9], (len(names), count, stat)
        return names

    def children(self):
        self.begin_children()
        return self.end_children()


def list_ephemerals(port):
    """Lists more ephemerals than one turn reads, in a packet that is sent in pages. A later request must be answered
    after it."""
    owner, other = Session(port), Session(port)
    paths = [FOLDER + b'/mine-%05d' % i + NAME_END for i in range(4000)]
    for at in range(0, len(paths), 1000):
        owner.create_all(paths[at:at + 1000], EPHEMERAL)
    for prefix, wanted in (b'/', paths), (FOLDER + b'/mine-01', paths[1000:2000]), (b'/none', []):
        owner.begin(EPHEMERALS, text(prefix))
        owner.begin(EXISTS, text(FOLDER) + b'\0')
        other.ask(EXISTS, text(FOLDER) + b'\0')
        owner.xid -= 1
        answer, at, got = owner.end(), 4, []
        for _ in range(struct.unpack('>i', answer[:4])[0]):
            size = struct.unpack('>i', answer[at:at + 4])[0]
            got.append(answer[at + 4:at + 4 + size])
            at += 4 + size
        assert at == len(answer) and sorted(got) == wanted, (prefix, len(got), len(wanted))
        owner.xid += 1
        owner.end()


def memory_of(pid):
    with open('/proc/%d/status' % pid, encoding='ascii') as status:
        return next(int(line.split()[1]) << 10 for line in status if line.startswith('VmRSS'))


def list_at_once(port, pid, there):
    """The unsent data for clients that do not read is bounded, and they get all of it when they read."""
    readers, other = [Session(port) for _ in range(READERS)], Session(port)
    before = most = memory_of(pid)
    for reader in readers:
        reader.begin_children()
    for _ in range(2000):  # each takes a turn at least, and the listings need fewer
        other.ask(EXISTS, text(FOLDER) + b'\0')
        most = max(most, memory_of(pid))
    for reader in readers:
        assert reader.end_children() == there
        most = max(most, memory_of(pid))
    assert most - before < GROWTH_MAX or os.environ.get('QUORUMFS_SAN'), (before, most)


def main():
    port, pid, count = (int(arg) for arg in sys.argv[1:])
    session, other = Session(port), Session(port)
    there = {b'child-%d' % i + NAME_END for i in range(count)}
    session.create(FOLDER)
    every = sorted(there)
    for at in range(0, count, 1000):
        session.create_all(FOLDER + b'/' + name for name in every[at:at + 1000])
    assert session.children() == there
    done = threading.Event()

    def churn():
        rnd = random.Random(1)
        victims = rnd.sample(every, min(count, 5000))
        for i, victim in enumerate(victims):
            if done.is_set():
                return
            other.delete(FOLDER + b'/' + victim)
            there.discard(victim)
            other.create(FOLDER + b'/new-%d' % i)
            there.add(b'new-%d' % i)
            if i % 3 == 0:
                other.create(FOLDER + b'/' + victim)
                there.add(victim)

    thread = threading.Thread(target=churn)
    thread.start()
    for _ in range(10):
        session.children()
    done.set()
    thread.join()
    assert session.children() == there
    list_at_once(port, pid, there)
    list_ephemerals(port)


main()
