#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Four-letter words of a server, and of two side by side.

    words.py compare OURS PEER           every word to both, after the same requests; compares the format
    words.py keys ADDRESS                keys of mntr, one a line
    words.py silent ADDRESS N            N connections that say nothing, until stdin ends
    words.py hold ADDRESS N              N connections with a session, until stdin ends; how many
                                         were let in
"""
import re
import socket
import struct
import sys

from kazoo.client import KazooClient

WORDS = ['ruok', 'srvr', 'stat', 'cons', 'conf', 'dirs', 'isro', 'wchs', 'wchc', 'wchp', 'dump',
         'crst', 'srst', 'abcd', 'hash', 'icfg']


def ask(address, word):
    host, port = address.rsplit(':', 1)
    with socket.create_connection((host, int(port)), timeout=10) as s:
        s.sendall(word.encode())
        s.shutdown(socket.SHUT_WR)  # as `nc -N` and ZooKeeper's own tool do
        return b''.join(iter(lambda: s.recv(65536), b'')).decode()


def shape(text):
    """Numbers, dates and paths differ; the text around them must not."""
    text = re.sub(r'Zookeeper version: .*', 'Zookeeper version: V', text)
    text = re.sub(r'[A-Z][a-z]{2} [A-Z][a-z]{2} \d\d \d\d:\d\d:\d\d UTC \d{4}', 'DATE', text)
    text = re.sub(r'=/\S*', '=PATH', text)
    text = re.sub(r'0x[0-9a-f]+', 'HEX', text)
    return re.sub(r'\d+(\.\d+)?', lambda m: 'F' if m.group(1) else 'N', text)


def sets(text):
    """The number of sessions that expire in the same two seconds is random."""
    return re.sub(r'(N expire at DATE:\n)+', '', re.sub(r'N expire at DATE:\n', '', shape(text)))


def lines(word, text):
    """Sessions and paths come in any order."""
    return sorted((sets if word == 'dump' else shape)(text).split('\n'))


def busy(address):
    client = KazooClient(address, timeout=40)  # without a ping: `cons` shows the last operation
    client.start()
    client.create('/words', b'x')
    client.create('/words/e', b'y', ephemeral=True)
    client.get('/words', watch=print)
    client.exists('/none', watch=print)
    client.get_children('/words', watch=print)
    return client


def compare(ours, peer):
    clients = [busy(ours), busy(peer)]
    bad = 0
    for word in WORDS:
        for _ in range(3):  # the peer prints a session not at all while it moves it to its next deadline
            mine, theirs = ask(ours, word), ask(peer, word)
            if lines(word, mine) == lines(word, theirs):
                break
        else:
            print(f'{word}: ours\n{mine}\nthe peer\'s\n{theirs}')
            bad += 1
    known = set(keys(peer)) | {'zk_followers'}  # as ZooKeeper 3.5 called the learners
    for key in keys(ours):
        if key not in known:
            print(f'mntr: {key} is unknown to the peer')
            bad += 1
    for client in clients:
        client.delete('/words', recursive=True)
        client.stop()
        client.close()
    return bad


def keys(address):
    rows = ask(address, 'mntr').strip('\n').split('\n')
    assert all(re.fullmatch(r'zk_\w+\t.+', row) for row in rows), rows
    return [row.split('\t')[0] for row in rows]


def hold(address, count):
    host, port = address.rsplit(':', 1)
    request = struct.pack('>iqiqi', 0, 0, 30000, 0, 16) + bytes(17)
    held = []
    for _ in range(count):
        s = socket.create_connection((host, int(port)), timeout=10)
        s.sendall(struct.pack('>i', len(request)) + request)
        try:
            if s.recv(4):
                held.append(s)
        except ConnectionResetError:
            pass
    print(len(held), flush=True)
    sys.stdin.read()


def silent(address, count):
    host, port = address.rsplit(':', 1)
    held = [socket.create_connection((host, int(port)), timeout=10) for _ in range(count)]
    print(len(held), flush=True)
    sys.stdin.read()


def main():
    what, arguments = sys.argv[1], sys.argv[2:]
    if what == 'compare':
        sys.exit(1 if compare(*arguments) else 0)
    elif what == 'keys':
        print('\n'.join(keys(*arguments)))
    else:
        {'hold': hold, 'silent': silent}[what](arguments[0], int(arguments[1]))


main()
