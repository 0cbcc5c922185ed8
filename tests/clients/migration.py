# SPDX-License-Identifier: Apache-2.0
#
# migration.py FUNCTION ARGUMENT...: the ZooKeeper clients of import.bats.
import hashlib
import random
import socket
import subprocess
import sys
import time

from jute import ALL, CONTAINER, EPHEMERAL, EPHEMERAL_SEQUENTIAL, READ, SEQUENTIAL, TTL, WORLD, WRITE
from jute import Closed, Session, create
from support import kazoo, refused, wait_until

JAN = (ALL, 'digest', 'jan:LI7LZagmoOkW+JFK2M4iBax74UQ=')  # the password is "secret"
READABLE = (READ, 'world', 'anyone')


def login(address, **options):
    session = Session(address, **options)
    session.ask('auth', 0, 'digest', b'jan:secret')
    return session


def fill(zk, top, count):
    """Creates nodes with several ACLs in three directories."""
    rnd = random.Random(4711)
    acls = [WORLD, WORLD, WORLD, [JAN], [JAN, READABLE], [JAN, (READ | WRITE, 'ip', '10.0.0.0/8')],
            [JAN, (ALL, 'digest', 'ann:2y1ixj6rN7mYbBdVqPDwqqqb5dQ=')]]
    zk.ask_all(create(top + path) for path in ('', '/a', '/b', '/deep', '/deep/er', '/deep/er/and', '/deep/er/and/er'))
    parents = [f'{top}/a', f'{top}/b', f'{top}/deep/er/and/er']
    zk.ask_all(create(f'{parents[i % 3]}/n{i:06}', rnd.randbytes(rnd.randrange(200)), acls[i % len(acls)])
               for i in range(count))


def build(address):
    """Creates /large, and /app with all kinds of nodes. Prints "built", and keeps its session until it is killed."""
    zk = login(address, timeout_ms=10000)
    fill(zk, '/large', 2000)
    fill(zk, '/app', 300)
    zk.ask('setData', '/app', b'the top', -1)
    # The last size is the largest that fits into a request.
    for i, size in enumerate([0, 1, 100, 1024, 1025, 4096, 65536, 1000000, 1048576 - 400]):
        zk.create(f'/app/size-{i}', random.Random(i).randbytes(size))
    for i in range(3):
        zk.ask('setData', '/app/size-2', b'%d' % i, -1)
        zk.ask('setACL', '/app/size-1', WORLD, -1)
    zk.ask_all([create('/app/protected', b'p', [JAN]), create('/app/protected/below', b'b'), create('/app/empty'),
                create('/app/ü ñ.x', 'é'.encode()), create('/app/null', None), create('/app/queue'),
                create('/app/election'), create('/app/live', flags=EPHEMERAL)])
    # Advance the sequence counters beyond the numbers of the children that an import will copy.
    jobs = zk.ask_all([create('/app/queue/job-', flags=SEQUENTIAL)] * 250)
    zk.ask_all(('delete', (job['path'], -1)) for job in jobs[:240])
    zk.ask_all([create('/app/election/c-', flags=EPHEMERAL_SEQUENTIAL)] * 3)
    print('built', flush=True)
    while zk.ask('ping'):
        time.sleep(2)  # pace


def special(address):
    """Adds a container and a node with a time to live to /app, and failed transactions to the server's log."""
    zk = login(address)
    zk.create('/app/container', b'c', flags=CONTAINER, op='createContainer')
    zk.ask('createTTL', '/app/mortal', b'm', WORLD, TTL, 3600000)
    # ZooKeeper also logs the valid operations of a transaction that fails.
    good = [('setData', ('/app/a', b'lost', -1)), ('delete', ('/app/b/n000001', -1)), create('/app/lost')]
    for bad in (('check', ('/app/a', 99)), create('/app/a'), ('delete', ('/app/none', -1)),
                ('setData', ('/app/a', b'', 99))):
        assert zk.call('multi', *good, bad, create('/app/never'))['results'][3]['err'] != 0
    zk.ask('close')


def lines_of(zk, top, has_stamps):
    paths = [top]
    while paths:
        answers = zk.ask_all(request for path in paths for request in (
            ('getData', (path, False)), ('getACL', (path,))))
        parents = []
        for path, node, acl in zip(paths, answers[::2], answers[1::2]):
            data, stat = node['data'], node['stat']
            if stat['ephemeralOwner']:
                continue
            stamps = [stat[name] for name in ('version', 'aversion', 'ctime', 'mtime') if has_stamps]
            yield ' '.join(map(str, [
                path[len(top):] + '/', -1 if data is None else len(data), hashlib.sha1(data or b'').hexdigest(),
                ','.join('{scheme}:{id}:{perms}'.format(**entry) for entry in acl['acl']),
                (stat['cversion'] + stat['numChildren']) // 2, *stamps]))
            parents += [path] * (stat['numChildren'] > 0)
        listings = zk.ask_all(('getChildren', (path, False)) for path in parents)
        paths = [f'{path}/{name}' for path, listing in zip(parents, listings) for name in listing['children']]


def dump(address, top, stamps=None):
    """Prints a line for each persistent node below `top`: its path, the length and hash of its data, its ACL, and its
    next sequence number. `stamps` adds the versions and times, which an import keeps and an export cannot."""
    zk = login(address)
    print('\n'.join(sorted(lines_of(zk, top, stamps))))
    zk.ask('close')


def follow(before, after):
    """A client changes its connect string to an ensemble with the same tree, and continues with its last zxid."""
    zk = kazoo(before, 'jan:secret')
    zk.create('/app/last-before')
    seen_root, seen, session, states = zk.exists('/app').pzxid, zk.last_zxid, zk.client_id[0], []
    zk.add_listener(states.append)
    zk.set_hosts(after)
    zk._connection._socket.shutdown(socket.SHUT_RDWR)
    wait_until(lambda: 'CONNECTED' in states, seconds=30)
    assert 'LOST' in states and zk.client_id[0] != session, states
    assert zk.exists('/app').pzxid > seen_root
    assert zk.last_zxid > seen, (hex(zk.last_zxid), hex(seen))
    assert zk.exists(zk.create('/app/first-after')).czxid > seen
    seen = zk.last_zxid
    zk.stop()
    # A client whose last zxid is from either ensemble is accepted. A client with a higher zxid is disconnected, so that
    # it tries another replica.
    Session(after, zxid=seen)
    refused(Closed, Session, after, zxid=seen + (1 << 32))


def stay(address, *command):
    """A client notices nothing while the command raises the zxid above 2^40."""
    zk = Session(address)
    zk.create('/watched', b'1')
    before = zk.ask('getData', '/watched', True)
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    after = zk.ask('getData', '/watched', True)
    old, new = before['zxid'], after['zxid']
    assert old < 1 << 40 < new and after == {**before, 'zxid': new}, (before, after)
    # The client can reconnect with either zxid.
    for zxid in old, new:
        zk.attach(address, zxid)
        zk.ask('setWatches', zxid, ['/watched'], [], [])
        assert {**zk.ask('getData', '/watched', False), 'zxid': old} == before
    assert Session(address).ask('setData', '/watched', b'2', -1)['stat']['mzxid'] > new
    assert zk.event() == 'NodeDataChanged /watched'
    # A missed change fires the watch with either zxid.
    for zxid in old, new:
        zk.attach(address, zxid)
        zk.send(('setWatches', (zxid, ['/watched'], [], [])))
        assert zk.event() == 'NodeDataChanged /watched'


globals()[sys.argv[1]](*sys.argv[2:])
