# SPDX-License-Identifier: Apache-2.0
#
# The clients of move.bats. They keep their sessions in the file STATE between calls.
#
#   move.py busy ADDRESS STATE PID SEED   changes nodes and sessions at random, and kills the server in the middle
#   move.py view ADDRESS STATE            prints each Stat, and what each client finds when it returns
#   move.py watch ADDRESS STATE           leaves a client with an ephemeral node
#   move.py join ADDRESS STATE            leaves another session's node, which that client has seen
import json
import os
import random
import signal
import sys
import threading

import jute

ADDRESS, STATE = sys.argv[2:4]
TIMEOUT_MS = 300000
DIRS = [f'/d{number}' for number in range(20)]


def save(clients):
    with open(STATE, 'w', encoding='ascii') as file:
        json.dump(clients, file)


def load():
    with open(STATE, encoding='ascii') as file:
        return json.load(file)


def random_request(draw, mine):
    path = draw.choice(DIRS)
    return draw.choice([
        jute.create(f'{path}/e{draw.getrandbits(30)}', flags=jute.EPHEMERAL),
        jute.create(f'{path}/s', flags=jute.EPHEMERAL_SEQUENTIAL),
        jute.create(f'{path}/f{draw.randrange(30)}', b'new'),
        ('delete', (f'{path}/f{draw.randrange(30)}', -1)),
        ('delete', (draw.choice(mine or ['/none']), -1)),
        ('setData', (draw.choice(mine + [path]), b'set', -1)),
        ('setACL', (path, jute.WORLD, -1)),
        ('multi', [jute.create(f'{path}/m{draw.randrange(9)}', flags=jute.EPHEMERAL), ('setData', (path, b'multi', -1))]),
    ])


def work(draw, clients, done):
    try:
        while True:
            session, mine = jute.Session(ADDRESS, TIMEOUT_MS), []
            clients[session] = 0
            for _ in range(draw.randrange(12)):
                session.send(random_request(draw, mine))
                reply = session.reply()
                mine += [reply['path']] if 'path' in reply else []
                clients[session] = reply['zxid']
                done.release()
            if draw.random() < 0.7:
                session.call('close')
            session.connection.close()
    except (jute.Closed, OSError):
        pass


def busy(pid, seed):
    first, clients, done = jute.Session(ADDRESS, TIMEOUT_MS), {}, threading.Semaphore(0)
    for path in DIRS:  # Large nodes make a snapshot last for several transactions.
        first.ask_all([jute.create(path)] + [jute.create(f'{path}/f{number}', bytes(9000)) for number in range(20)])
    first.call('close')
    threads = [threading.Thread(target=work, args=(random.Random(f'{seed} {i}'), clients, done)) for i in range(4)]
    for thread in threads:
        thread.start()
    for _ in range(random.Random(seed).randrange(500, 1000)):
        assert done.acquire(timeout=60)
    os.kill(int(pid), signal.SIGKILL)
    for thread in threads:
        thread.join()
    save([(session.id, session.password.hex(), zxid) for session, zxid in clients.items()])


def watch():
    watcher = jute.Session(ADDRESS, TIMEOUT_MS)
    watcher.ask_all([jute.create('/same'), jute.create('/members'), jute.create('/same/mine', flags=jute.EPHEMERAL)])
    save([(watcher.id, watcher.password.hex(), 0)])


def join():
    zxid = jute.Session(ADDRESS, TIMEOUT_MS).create('/members/new', flags=jute.EPHEMERAL)['zxid']
    save([(session, password, zxid) for session, password, _ in load()])


def restore_watches(connection, zxid, paths):
    connection.send(jute.XID_SETWATCHES, 'setWatches', (zxid, paths, [], paths))
    events = []
    while (answer := connection.receive())[0]['xid'] == jute.XID_EVENT:
        events.append(jute.event(answer[1]))
    return sorted(events)


def view():
    reader, paths = jute.Session(ADDRESS, TIMEOUT_MS), ['/']
    for path in paths:
        reply = reader.ask('getChildren2', path, False)
        print(path, *reply['stat'].values())
        paths += sorted(f'{path.rstrip("/")}/{name}' for name in reply['children'] if name != 'zookeeper')
    reader.call('close')
    for session, password, zxid in load():
        connection = jute.Connection(ADDRESS)
        timeout_ms = connection.connect(zxid, TIMEOUT_MS, session, bytes.fromhex(password))['timeout']
        print(f'session {session:x}', ['lives', *restore_watches(connection, zxid, paths[:21])] if timeout_ms else 'expired')
        connection.close()


{'busy': busy, 'view': view, 'watch': watch, 'join': join}[sys.argv[1]](*sys.argv[4:])
