# SPDX-License-Identifier: Apache-2.0
#
#   words.py compare OURS PEER   sends every four-letter word to both servers, and compares the format of the answers
#   words.py keys ADDRESS        prints the keys of mntr, one a line
#   words.py hold ADDRESS N      opens N sessions, prints how many the server accepted, and keeps their connections
#   words.py silent ADDRESS N    the same with connections that send nothing
#   words.py oversize ADDRESS    announces a packet at the size limit, and one above it
import contextlib
import re
import signal
import socket
import sys

import jute
from support import refused

WORDS = 'ruok srvr stat cons conf dirs isro wchs wchc wchp dump crst srst abcd hash icfg'.split()


def ask(address, word):
    with jute.open_socket(address) as s:
        s.sendall(word.encode())
        s.shutdown(socket.SHUT_WR)  # as `nc -N` and ZooKeeper's own tool do
        return b''.join(iter(lambda: s.recv(65536), b'')).decode()


def shape(text):
    """Numbers, dates and paths differ; the text around them must not."""
    text = re.sub(r'Zookeeper version: .*, built on [\d/-]{10} \d\d:\d\d.*', 'Zookeeper version: V', text)
    text = re.sub(r'[A-Z][a-z]{2} [A-Z][a-z]{2} \d\d \d\d:\d\d:\d\d UTC \d{4}', 'DATE', text)
    text = re.sub(r'=/\S*', '=PATH', text)
    text = re.sub(r'0x[0-9a-f]+', 'HEX', text)
    return re.sub(r'\d+(\.\d+)?', lambda m: 'F' if m.group(1) else 'N', text)


def lines(word, text):
    """Sessions and paths come in any order, and the number of expiry times in a dump is random."""
    return sorted((shape(text).replace('N expire at DATE:\n', '') if word == 'dump' else shape(text)).split('\n'))


@contextlib.contextmanager
def busy_session(address):
    session = jute.Session(address)
    session.create('/words', b'x')
    session.create('/words/e', b'y', flags=jute.EPHEMERAL)
    session.ask('getData', '/words', True)
    session.call('exists', '/none', True)
    session.ask('getChildren', '/words', True)
    yield
    session.call('multi', ('delete', ('/words/e', -1)), ('delete', ('/words', -1)))
    session.call('close')
    session.connection.close()


def compare(ours, peer):
    with busy_session(ours), busy_session(peer):
        for word in WORDS:
            for _ in range(3):  # the peer omits a session while it moves it to its next deadline
                mine, theirs = ask(ours, word), ask(peer, word)
                if lines(word, mine) == lines(word, theirs):
                    break
            else:
                sys.exit(f"{word}: ours\n{mine}\nthe peer's\n{theirs}")
        unknown = set(keys(ours)) - set(keys(peer)) - {'zk_followers'}  # the name of the learners in ZooKeeper 3.5
        assert not unknown, unknown


def keys(address):
    rows = ask(address, 'mntr').strip('\n').split('\n')
    assert all(re.fullmatch(r'zk_\w+\t.+', row) for row in rows), rows
    return [row.split('\t')[0] for row in rows]


def silent(address, count):
    sockets = [jute.open_socket(address) for _ in range(int(count))]
    print(len(sockets), flush=True)
    signal.pause()


def hold(address, count):
    connections, accepted = [], 0
    for _ in range(int(count)):  # without waiting for answers, so that the server syncs many sessions at once
        connections.append(jute.Connection(address))
        with contextlib.suppress(jute.Closed):
            connections[-1].send_frame(jute.encode(jute.CONNECT, (0, 0, 600000, 0, bytes(16))) + b'\0')
    for connection in connections:
        with contextlib.suppress(jute.Closed):
            accepted += len(connection.frame()) > 0
    print(accepted, flush=True)
    signal.pause()


def oversize(address):
    for length, timeout_s, error in (0x100000, 20, jute.Closed), (0xfffff, 0.5, TimeoutError):
        connection = jute.Connection(address)
        connection.send_raw(jute.INT.pack(length) + bytes(100))
        connection.socket.settimeout(timeout_s)
        refused(error, connection.fill, 1)


COMMANDS = {'compare': compare, 'keys': lambda address: print(*keys(address), sep='\n'), 'oversize': oversize,
            'hold': hold, 'silent': silent}
COMMANDS[sys.argv[1]](*sys.argv[2:])
