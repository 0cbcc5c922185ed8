# SPDX-License-Identifier: Apache-2.0
#
# A tree for the tests of import and export, and a ZooKeeper client's view of it.
#
#   moved.py build ADDRESS         makes /app with all kinds of nodes and /large with 2,000, says "built"
#                                  and holds the ephemeral ones until standard input ends
#   moved.py special ADDRESS       adds a container and a node with a time to live to /app
#   moved.py live ADDRESS          makes /live
#   moved.py change ADDRESS        changes, removes and adds nodes below /live
#   moved.py dump [stamps] ADDRESS PATH FILE...
#                                  writes into each file a line for each node below its path: what follows the path,
#                                  length and hash of its data, ACL, and the sequence number that a child would get;
#                                  without ephemeral nodes
#   moved.py follow FROM TO        a client that has seen FROM goes on at TO, which holds the same tree
#   moved.py stay ADDRESS COMMAND  a client of ADDRESS while COMMAND makes its zxids leap above 2^40
import hashlib
import random
import socket
import subprocess
import sys
import threading

import jute
from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import ZookeeperError
from kazoo.security import ACL, Id, make_acl, make_digest_acl

SECRET = 'jan:secret'


def client(address, auth=SECRET):
    zk = KazooClient(hosts=address, timeout=10, auth_data=[('digest', auth)] if auth else None)
    zk.start(30)
    return zk


def fill(zk, top, count):
    """Nodes in three directories, with several ACLs."""
    rnd = random.Random(4711)
    mine = make_digest_acl('jan', 'secret', all=True)
    acls = [None, None, None, [mine], [mine, make_acl('world', 'anyone', read=True)],
            [mine, make_acl('ip', '10.0.0.0/8', read=True, write=True)],
            [mine, ACL(31, Id('digest', 'ann:2y1ixj6rN7mYbBdVqPDwqqqb5dQ='))]]
    parents = [f'{top}/a', f'{top}/b', f'{top}/deep/er/and/er']
    for path in parents:
        zk.ensure_path(path)
    for made in [zk.create_async(f'{parents[i % 3]}/n{i:06}', rnd.randbytes(rnd.randrange(200)),
                                 acl=acls[i % len(acls)]) for i in range(count)]:
        made.get(60)


def build(address):
    zk = client(address)
    fill(zk, '/large', 2000)
    fill(zk, '/app', 300)
    zk.set('/app', b'the top')
    # All sizes up to the largest that a request has room for.
    rnd = random.Random(1)
    sizes = [0, 1, 100, 1024, 1025, 4096, 65536, 1000000, 1048576 - 400]
    for i, size in enumerate(sizes):
        zk.create(f'/app/size-{i}', rnd.randbytes(size))
    for i in range(3):
        zk.set('/app/size-2', b'%d' % i)
        zk.set_acls('/app/size-1', [make_acl('world', 'anyone', all=True)])
    mine = make_digest_acl('jan', 'secret', all=True)
    zk.create('/app/protected', b'p', acl=[mine])
    zk.create('/app/protected/below', b'b')
    zk.create('/app/empty', b'')
    zk.create('/app/ü ñ.x', 'é'.encode())
    zk.create('/app/null', None)
    # Sequence counters that are ahead of the children, most of which are deleted.
    zk.create('/app/queue', b'')
    made = [zk.create_async('/app/queue/job-', b'', sequence=True) for _ in range(250)]
    for deletion in [zk.delete_async(job.get(60)) for job in made[:240]]:
        deletion.get(60)
    zk.create('/app/election', b'')
    for _ in range(3):
        zk.create('/app/election/c-', b'', ephemeral=True, sequence=True)
    zk.create('/app/live', b'', ephemeral=True)
    print('built', flush=True)
    sys.stdin.read()
    zk.stop()


def special(address):
    """Nodes that kazoo cannot make: a container, and one with a time to live."""
    asker = Asker(address)
    asker.ask('createContainer', '/app/container', b'c', jute.WORLD, 4)
    asker.ask('createTTL', '/app/mortal', b'm', jute.WORLD, 5, 3600000)
    # ZooKeeper logs the good parts of transactions that fail, too.
    zk = client(address)
    for fail in (lambda t: t.check('/app/a', 99), lambda t: t.create('/app/a'), lambda t: t.delete('/app/none'),
                 lambda t: t.set_data('/app/a', b'', version=99)):
        transaction = zk.transaction()
        transaction.set_data('/app/a', b'lost')
        transaction.delete('/app/b/n000001')
        transaction.create('/app/lost')
        fail(transaction)
        transaction.create('/app/never')
        assert isinstance(transaction.commit()[3], ZookeeperError)
    zk.stop()


def live(address):
    zk = client(address)
    for name in 'ours', 'data', 'acl', 'anew', 'removed/below':
        zk.create(f'/live/{name}', name.encode(), makepath=True)
    zk.stop()


def change(address):
    zk = client(address)
    zk.delete('/live/removed', recursive=True)
    zk.set('/live/data', b'changed')
    zk.set_acls('/live/acl', [make_acl('world', 'anyone', read=True)])
    zk.delete('/live/anew')
    zk.create('/live/anew', b'made anew')
    zk.create('/live/later/below', b'new', makepath=True)
    zk.stop()


def lines_of(zk, top, stamps):
    """`stamps`: also what an import keeps and an export cannot: versions and times."""
    paths = [top]
    while paths:
        batch, paths = paths[:500], paths[500:]
        asked = [(p, zk.get_async(p), zk.get_acls_async(p), zk.get_children_async(p))
                 for p in batch]
        for path, data, acl, children in asked:
            value, stat = data.get(60)
            if stat.ephemeralOwner:
                continue
            yield '%s/ %d %s %s %d' % (
                path[len(top):], -1 if value is None else len(value), hashlib.sha1(value or b'').hexdigest(),
                ','.join(f'{a.id.scheme}:{a.id.id}:{a.perms}' for a in acl.get(60)[0]),
                (stat.cversion + stat.numChildren) // 2) + (
                    f' {stat.version} {stat.aversion} {stat.ctime} {stat.mtime}' if stamps else '')
            paths += [f'{path}/{name}' for name in children.get(60)]


def dump(*words):
    stamps = words[0] == 'stamps'
    words = words[stamps:]
    for address, top, name in zip(words[::3], words[1::3], words[2::3]):
        zk = client(address)
        with open(name, 'w', encoding='utf-8') as file:
            file.writelines(f'{line}\n' for line in sorted(lines_of(zk, top, stamps)))
        zk.stop()


def follow(before, after):
    """A client changes its connect string, and continues with its last zxid."""
    zk = client(before)
    zk.create('/app/last-before', b'')
    seen_root, seen = zk.exists('/app').pzxid, zk.last_zxid
    session = zk.client_id[0]
    states = []
    moved = threading.Event()

    def listen(state):
        states.append(state)
        if state == KazooState.CONNECTED:
            moved.set()

    zk.add_listener(listen)
    zk.set_hosts(after)
    zk._connection._socket.shutdown(socket.SHUT_RDWR)
    assert moved.wait(30), states
    assert KazooState.LOST in states, states
    assert zk.client_id[0] != session
    assert zk.exists('/app').pzxid > seen_root
    assert zk.last_zxid > seen, (hex(zk.last_zxid), hex(seen))
    stat = zk.exists(zk.create('/app/first-after', b''))
    assert stat.czxid > seen
    seen = zk.last_zxid
    zk.stop()
    # A client with a zxid from either ensemble is accepted; one with a higher zxid is sent to another replica.
    assert jute.Connection(after).connect(zxid=seen)['session'] != 0
    try:
        jute.Connection(after).connect(zxid=seen + (1 << 32))
        raise AssertionError('a client from the future is served')
    except jute.Closed:
        pass


class Asker:
    """A session by hand, as kazoo does not set its watches again after a reconnect."""

    def __init__(self, address, **attach):
        self.connection, self.xid = jute.Connection(address), 0
        self.session = self.connection.connect(timeout_ms=40000, **attach)  # nobody pings
        assert self.session['session'] != 0

    def ask(self, op, *fields):
        """(fields, zxid) of the answer, which must come next: an event before it fails."""
        self.xid += 1
        self.connection.send(self.xid if op != 'setWatches' else jute.XID_SETWATCHES, op,
                             jute.encode(jute.REQUESTS[op], fields))
        header, body = self.connection.receive()
        assert header['xid'] != jute.XID_EVENT and header['err'] == 0, (op, header)
        return jute.answer(op, body), header['zxid']


def stay(address, *command):
    """A client that is connected while the command runs, which makes zxids leap, notices nothing."""
    zk = Asker(address)
    zk.ask('create', '/watched', b'1', jute.WORLD, 0)
    before, seen = zk.ask('getData', '/watched', True)
    assert seen < 1 << 40
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    after, leapt = zk.ask('getData', '/watched', True)
    assert after == before, (after, before)
    assert leapt > 1 << 40, hex(leapt)
    # The client reconnects with its zxid from before the leap, and with the one from after it.
    for last in seen, leapt:
        zk.connection.close()
        zk = Asker(address, zxid=last, session=zk.session['session'],
                   password=zk.session['password'])
        zk.ask('setWatches', last, ['/watched'], [], [])
        assert zk.ask('getData', '/watched', False)[0] == before
    other = Asker(address)
    assert other.ask('setData', '/watched', b'2', -1)[0]['stat']['mzxid'] > leapt
    header, body = zk.connection.receive()
    assert header['xid'] == jute.XID_EVENT
    assert jute.Decoder(body).get(jute.EVENT)['type'] == 3
    # A missed change fires the watch with either zxid.
    for last in seen, leapt:
        zk.connection.close()
        zk = Asker(address, zxid=last, session=zk.session['session'],
                   password=zk.session['password'])
        zk.connection.send(jute.XID_SETWATCHES, 'setWatches',
                           jute.encode(jute.REQUESTS['setWatches'], (last, ['/watched'], [], [])))
        assert zk.connection.receive()[0]['xid'] == jute.XID_EVENT


COMMANDS = {'stay': stay, 'live': live, 'change': change, 'build': build, 'dump': dump, 'special': special, 'follow': follow}
COMMANDS[sys.argv[1]](*sys.argv[2:])
