# SPDX-License-Identifier: Apache-2.0
#
# The requests of the differential test: first directed cases, one for each known rule, then random operations from a
# seed. The sequence does not depend on the answers, so both servers get the same requests. A value that only an answer
# reveals (the name of a sequential node, a zxid) is a Ref, which differential.py looks up for each server.
import random
from collections import namedtuple

import jute
from jute import (ADMIN, ALL, CONTAINER, CREATE, DELETE, EPHEMERAL, EPHEMERAL_SEQUENTIAL, PERSISTENT, READ, SEQUENTIAL,
                  TTL, TTL_SEQUENTIAL, WORLD, WRITE)

# `kind` names a method step_KIND of differential.py. If `unordered` is true, the order of the step's events is
# arbitrary, because the server under comparison sends them in hash table order.
Step = namedtuple('Step', 'kind session args unordered', defaults=(None, False))
# A reference to a value that is known only at run time. `what` is 'created' (the path of the sequential create `number`
# steps back, followed by `more`), 'zxid' (the last zxid that the session saw) or 'zxid at drop'.
Ref = namedtuple('Ref', 'what number more', defaults=(0, ''))

HOUR_MS = 3600 * 1000
AHEAD = 1 << 60
ADD_PERSISTENT, ADD_RECURSIVE = 0, 1
REMOVE_CHILD, REMOVE_DATA, REMOVE_ANY = 1, 2, 3
NOBODY = [(ALL, 'digest', 'nobody:0000000000000000000000000000')]
# The digests of user:password, as `echo -n user:password | openssl dgst -sha1 -binary | base64`.
ANN = (ALL, 'digest', 'ann:7RJfAeIvrl4zdj6sS2fXrQHDvHM=')
SUPER = b'super:secret'
BREAKING = 'G'  # the session of requests that may end it

ACLS = {
    'world': WORLD,
    'world, read only': [(READ, 'world', 'anyone')],
    'nothing for anyone': [(0, 'world', 'anyone')],
    'world twice': WORLD * 2,
    'bits that mean nothing': [(1 << 7 | ALL, 'world', 'anyone')],
    'all bits': [(-1, 'world', 'anyone')],
    'none': [],
    'null': None,
    'world, somebody': [(ALL, 'world', 'somebody')],
    'world, empty': [(ALL, 'world', '')],
    'auth': [(ALL, 'auth', '')],
    'auth with a name': [(READ | WRITE, 'auth', 'name')],
    'digest': [ANN],
    'digest, world reads': [ANN, (READ, 'world', 'anyone')],
    'digest without a colon': [(ALL, 'digest', 'ann')],
    'digest with two colons': [(ALL, 'digest', 'ann:x:y')],
    'digest, empty': [(ALL, 'digest', '')],
    'digest, no hash': [(ALL, 'digest', 'ann:')],
    'ip': [(ALL, 'ip', '127.0.0.1')],
    'ip of another': [(ALL, 'ip', '10.1.2.3')],
    'ip with a mask': [(ALL, 'ip', '127.0.0.0/8')],
    'ip with a mask of none': [(ALL, 'ip', '0.0.0.0/0')],
    'ip with an odd mask': [(ALL, 'ip', '126.0.0.0/7')],
    'ip with a mask, another': [(ALL, 'ip', '10.0.0.0/8'), (READ | ADMIN, 'world', 'anyone')],
    'ip with a mask too long': [(ALL, 'ip', '127.0.0.1/33')],
    'ip with a mask of nothing': [(ALL, 'ip', '127.0.0.1/')],
    'ip with a negative mask': [(ALL, 'ip', '127.0.0.1/-1')],
    'ip out of range': [(ALL, 'ip', '300.0.0.1')],
    'ip, three parts': [(ALL, 'ip', '127.0.1')],
    'ip, no number': [(ALL, 'ip', 'localhost')],
    'ip, empty': [(ALL, 'ip', '')],
    'an unknown scheme': [(ALL, 'nonsense', 'x')],
    'no scheme': [(ALL, '', '')],
    'a null scheme': [(ALL, None, None)],
    'a null name': [(ALL, 'digest', None)],
    'sasl': [(ALL, 'sasl', 'x')],
    'one wrong of two': [(ALL, 'world', 'anyone'), (ALL, 'digest', 'ann')],
}
BAD_PATHS = ['', 'a', 'a/b', '/a/', '//', '/a//b', '/.', '/..', '/a/.', '/a/..', '/a/./b', '/a/../b',
             '/a\0', b'/a\x01', b'/a\x1f', '/a\x7f', '/a\u009f', '/a\ud7ff', '/a\ue000', '/a\uf8ff',
             '/a\ufff0', '/a\uffff', b'/a\xff', b'/a\xc3', b'/\xf0\x9f\x98\x80', None]
ODD_PATHS = ['/ ', '/a b', '/é', '/€', '/...', '/.a', '/a.', '/a\\b', '/a\u00a0', '/\uf900', '/*', '/' + 'n' * 255]


def ask(session, *requests):
    return Step('ask', session, requests)


def one_by_one(session, *requests):
    """Each request waits for the answer of the one before. So must setACL and auth: the peer looks at the ACL that is
    applied, so that a request pipelined after it may or may not see the new one, and it answers auth out of turn."""
    for request in requests:
        yield ask(session, request)


def create(path, data=b'', acl=None, flags=PERSISTENT, op='create2'):
    return (op, (path, data, acl or WORLD, flags))


def create_ttl(path, ttl, flags=TTL, data=b''):
    return ('createTTL', (path, data, WORLD, flags, ttl))


def look(path):
    """Returns the requests that read everything about a node."""
    return (('getData', (path, False)), ('getChildren2', (path, False)), ('getACL', (path,)))


def opening():
    """Connections and sessions."""
    yield Step('open', 'A', {})
    for timeout in (-1, 0, 1, 3999, 4000, 4001, 39999, 40000, 40001, 2 ** 31 - 1):
        yield Step('open', 'T', {'timeout_ms': timeout})
        yield Step('close', 'T')
    yield Step('open', 'T', {'read_only': None})
    yield Step('close', 'T')
    yield Step('open', 'T', {'read_only': True})
    yield Step('close', 'T')
    yield Step('open', 'T', {'zxid': AHEAD})
    yield Step('open', 'T', {'zxid': -1})
    yield Step('drop', 'T')
    for password in (b'', None, b'x', bytes(15), bytes(17)):
        yield Step('open', 'T', {'password': password})
        yield Step('drop', 'T')
    yield Step('open', 'T', {'session': 12345})
    yield Step('open', 'T', {'session': -1, 'password': b'x' * 16})
    yield Step('open', 'T', {})
    yield ask('T', create('/opened'), create('/opened/e', flags=EPHEMERAL),
              ('getData', ('/opened', True)))
    yield Step('drop', 'T')
    yield Step('attach', 'T', {'password': b'wrong, 16 bytes.'})
    yield Step('attach', 'T', {'password': b''})
    yield Step('attach', 'T', {'zxid': AHEAD})
    yield Step('attach', 'T', {})
    yield ask('A', ('setData', ('/opened', b'the watch is gone', -1)))
    yield Step('attach', 'T', {})  # the older connection is closed
    yield ask('T', ('exists', ('/opened/e', False)), ('getEphemerals', ('/',)))
    yield Step('close', 'T')
    yield Step('attach', 'T', {})
    yield ask('A', *look('/opened'), ('delete', ('/opened', -1)))
    # A ping is sent between other requests.
    yield ask('A', create('/ping'), ('ping', ()))
    yield ask('A', ('delete', ('/ping', -1)))
    # Send nothing after a close, because whether ZooKeeper still answers depends on the timing of its threads.
    yield Step('open', 'T', {})
    # Send nothing after a close: whether the peer still answers depends on the timing of its threads.
    yield ask('T', ('ping', ()), ('close', ()))


def reading():
    """The initial tree, and requests that find nothing."""
    for path in ('/', '/zookeeper', '/zookeeper/quota', '/zookeeper/config'):
        yield ask('A', ('exists', (path, False)), ('getChildren', (path, False)),
                  ('getChildren2', (path, False)), ('getACL', (path,)),
                  ('getAllChildrenNumber', (path,)))
    yield ask('A', ('getData', ('/', False)), ('getData', ('/zookeeper', False)))
    yield ask('A', *(('%s' % op, ('/none', False)) for op in
                     ('exists', 'getData', 'getChildren', 'getChildren2')),
              ('getACL', ('/none',)), ('sync', ('/none',)), ('getAllChildrenNumber', ('/none',)),
              ('getEphemerals', ('/none',)), ('delete', ('/none', -1)),
              ('setData', ('/none', b'', -1)), ('setACL', ('/none', WORLD, -1)),
              create('/none/a'), ('exists', ('/', False)), ('whoAmI', ()))
    for path in BAD_PATHS:
        for op in ('exists', 'getData', 'getChildren', 'getChildren2'):
            yield ask('A', (op, (path, False)))
        for op in ('getACL', 'sync', 'getAllChildrenNumber', 'getEphemerals'):
            yield ask('A', (op, (path,)))
        yield ask('A', ('delete', (path, -1)), ('exists', ('/', False)))
        yield ask('A', ('setData', (path, b'', -1)), ('exists', ('/', False)))
        yield ask('A', ('setACL', (path, WORLD, -1)), ('exists', ('/', False)))
        yield ask('A', create(path), ('exists', ('/', False)))
        yield ask('A', create(path, flags=SEQUENTIAL), ('exists', ('/', False)))
        if path is not None:  # a watch of null breaks the tables of the peer
            yield ask('A', ('addWatch', (path, ADD_PERSISTENT)), ('exists', ('/', False)))
            yield ask('A', ('exists', (path, True)), ('exists', ('/', False)))
        yield ask('A', ('multi', [create(path)]), ('exists', ('/', False)))
    for path in ODD_PATHS:
        yield ask('A', create(path, b'odd'), *look(path), ('delete', (path, -1)))


def creating():
    """Flags, data, sequences, versions, lifetimes."""
    yield ask('A', create('/f'))
    for op in ('create', 'create2', 'createContainer'):
        for flags in (-1, 0, 1, 2, 3, 4, 5, 6, 7, 99):
            yield ask('A', create(f'/f/{op}-{flags}', b'd', flags=flags, op=op),
                      ('getChildren2', ('/f', False)))
            yield ask('A', ('exists', (f'/f/{op}-{flags}', False)), create(f'/f/{op}-{flags}/c'))
    for flags in (-1, 0, 1, 2, 3, 4, 5, 6, 7):
        # Avoid an invalid TTL (negative with a flag that takes none, or above 2^40 - 1 ms). It would crash ZooKeeper,
        # which then cannot restart from its log.
        for ttl in (HOUR_MS, 0, 1 << 39, (1 << 40) - 1) + ((-1, -1 << 40) if flags in (5, 6) else ()):
            name = f'/f/ttl-{flags}-{ttl}'
            yield ask('A', create_ttl(name, ttl, flags), ('exists', (name, False)))
    yield ask('A', ('getChildren2', ('/f', False)), ('getEphemerals', ('/f',)),
              ('getEphemerals', ('/f/create-',)), ('getEphemerals', ('/',)),
              ('getAllChildrenNumber', ('/f',)))
    # The number of a sequential node counts all earlier creates in its directory, even of nodes that were deleted
    # since.
    yield ask('A', create('/s'), create('/s/n-', flags=SEQUENTIAL), create('/s/plain'),
              ('delete', ('/s/plain', -1)), create('/s/n-', flags=SEQUENTIAL, op='create'),
              create('/s/', flags=SEQUENTIAL), create('/s/e', flags=EPHEMERAL_SEQUENTIAL),
              ('delete', (Ref('created'), -1)), create('/s/n-', flags=SEQUENTIAL),
              ('getChildren2', ('/s', False)), create('/s/n-/', flags=SEQUENTIAL),
              create('/s/n-/x', flags=SEQUENTIAL), create('/', flags=SEQUENTIAL),
              ('delete', (Ref('created'), -1)))
    for data in (None, b'', b'\0', b'x' * 1000):
        yield ask('A', create('/d', data), *look('/d'), ('setData', ('/d', b'2', 0)),
                  ('setData', ('/d', data, 1)), *look('/d'), ('delete', ('/d', -1)))
    yield ask('A', create('/v'), *(('setData', ('/v', b'%d' % v, v)) for v in (0, 0, 2, -2, -1, 2)),
              *(('setACL', ('/v', WORLD, v)) for v in (0, 0, -1, 7, 2)), *look('/v'),
              *(('delete', ('/v', v)) for v in (7, -3, 3, 3)))
    yield ask('A', create('/v'), create('/v/c'), create('/v'), ('delete', ('/v', -1)),
              ('delete', ('/v', 9)), ('delete', ('/v/c', -1)), *look('/v'), ('delete', ('/v', 0)))
    for path in ('/', '/zookeeper', '/zookeeper/quota', '/zookeeper/config'):
        yield ask('A', create(path), ('delete', (path, -1)), ('delete', (path, 7)))
    yield ask('A', ('setData', ('/', b'root', -1)), create('/zookeeper/x', b'x'), *look('/'),
              *look('/zookeeper/x'), ('delete', ('/zookeeper/x', -1)), ('setData', ('/', b'', -1)),
              ('getData', ('/', False)), ('setData', ('/zookeeper/config', b'', -1)),
              ('setACL', ('/zookeeper/config', WORLD, -1)))
    # No children below an ephemeral node.
    yield ask('A', create('/e', flags=EPHEMERAL), create('/e/c'), create('/e/c', flags=SEQUENTIAL),
              ('multi', [create('/e/c')]), ('setData', ('/e', b'1', -1)), *look('/e'))
    yield Step('open', 'B', {})
    yield ask('B', ('exists', ('/e', False)), ('getEphemerals', ('/',)), ('delete', ('/e', -1)),
              create('/e', flags=EPHEMERAL))
    yield ask('A', ('getEphemerals', ('/',)), ('getEphemerals', ('/f/createContainer-1',)),
              ('getEphemerals', ('',)), ('getEphemerals', (None,)))
    yield Step('close', 'B', None, True)
    yield ask('A', ('exists', ('/e', False)))
    # A container disappears when its last child is deleted. A node with a TTL disappears when the TTL has passed.
    yield ask('A', create('/container', op='createContainer', flags=CONTAINER),
              create('/container/c'), ('delete', ('/container/c', -1)))
    yield Step('gone', 'A', '/container')
    yield ask('A', create_ttl('/ttl', 1))
    yield Step('gone', 'A', '/ttl')
    yield ask('A', ('getChildren', ('/', False)))


def access():
    """ACLs and identities. C has none but its address, D is ann, E has two names, F is super."""
    yield Step('open', 'C', {})
    yield Step('open', 'D', {})
    yield Step('open', 'E', {})
    yield Step('open', 'F', {})
    yield from one_by_one('D', ('auth', (0, 'digest', b'ann:secret')), ('whoAmI', ()),
              ('auth', (7, 'digest', b'ann:secret')), ('whoAmI', ()))
    yield from one_by_one('E', ('auth', (0, 'digest', b'ann:other')), ('auth', (0, 'digest', b'bob:x')),
              ('auth', (0, 'ip', b'')), ('whoAmI', ()))
    yield from one_by_one('F', ('auth', (0, 'digest', SUPER)), ('whoAmI', ()))
    yield ask('C', create('/acl'), ('whoAmI', ()))
    for number, (name, acl) in enumerate(ACLS.items()):
        path = f'/acl/{number}'
        for session in 'CDE':
            node = path + session
            yield ask(session, ('create', (node, name.encode(), acl, 0)), ('getACL', (node,)))
            if session == 'E' and acl and len(acl) > 1:
                yield ask(session, ('multi', [('setACL', (node, acl, -1))]))
        for session in 'CDEF':
            node = path + 'D'
            yield ask(session, ('getACL', (node,)), ('exists', (node, False)),
                      ('getData', (node, False)), ('setData', (node, b'', -1)),
                      ('getChildren', (node, False)), create(node + '/c'),
                      ('delete', (node + '/c', -1)),
                      ('multi', [('check', (node, -1))]),
                      ('getAllChildrenNumber', (node,)))
        yield ask('C', create(path + 'set'))
        yield from one_by_one('C', ('setACL', (path + 'set', acl, -1)),
                              ('setACL', (path + 'set', acl, 1)), *look(path + 'set'))
        yield ask('F', ('setACL', (path + 'D', WORLD, -1)))
    yield ask('C', create('/v6'))
    yield ask('C', create('/v6/node', acl=[(ALL, 'ip', '::1')]))
    yield ask('C', ('delete', ('/v6/node', -1)))
    yield ask('C', ('delete', ('/v6', -1)))
    # The operations that each single right allows.
    for bit in (READ, WRITE, CREATE, DELETE, ADMIN):
        node = f'/acl/bit{bit}'
        yield ask('C', create(node), create(node + '/old'),
                  ('setACL', (node, [(bit, 'world', 'anyone')], -1)))
        yield ask('C', ('exists', (node, True)), ('getData', (node, True)), ('setData', (node, b'1', -1)),
                  ('getChildren', (node, True)), ('getChildren2', (node, False)), create(node + '/new'),
                  ('delete', (node + '/old', -1)), ('getACL', (node,)),
                  ('addWatch', (node, ADD_PERSISTENT)), ('sync', (node,)),
                  ('getAllChildrenNumber', (node,)),
                  ('multiRead', [('getData', (node, False)), ('getChildren', (node, False))]),
                  ('multi', [('check', (node, -1)), ('setData', (node, b'2', -1))]))
        yield ask('C', ('setACL', (node, WORLD, -1)))
    yield ask('C', *(('removeWatches', (f'/acl/bit{READ}', kind)) for kind in (REMOVE_ANY,) * 2))
    # Watches report nothing about unreadable nodes.
    yield ask('C', create('/acl/secret', acl=NOBODY), ('exists', ('/acl/secret', True)),
              ('addWatch', ('/acl', ADD_RECURSIVE)))
    yield ask('F', ('setData', ('/acl/secret', b's', -1)), create('/acl/secret/c'),
              ('getACL', ('/acl/secret',)), ('delete', ('/acl/secret/c', -1)),
              ('delete', ('/acl/secret', -1)))
    # A failed authentication closes the connection.
    for scheme, proof in (('digest', b'ann'), ('nonsense', b''), ('world', b'anyone'), ('', b''),
                          ('auth', b''), ('digest', b''), ('digest', None), ('sasl', b''),
                          ('super', b'x'), (None, b'')):
        yield Step('open', 'G', {})
        yield ask('G', ('auth', (0, scheme, proof)), ('whoAmI', ()))
        yield Step('drop', 'G')
    for session in 'CDEF':
        yield Step('close', session, None, True)


def changes(path):
    """Every kind of change to a node and below it; the node ends as it began."""
    yield [('setData', (path, b'1', -1))]
    yield [create(path + '/c')]
    yield [create(path + '/c/d'), ('setData', (path + '/c/d', b'2', -1))]
    yield [('delete', (path + '/c/d', -1))]
    yield [('multi', [('setData', (path, b'3', -1)), create(path + '/m'), ('delete', (path + '/m', -1)),
                      ('setData', (path, b'4', -1))])]
    yield [('multi', [('setData', (path, b'3', -1)), ('delete', (path + '/none', -1))])]
    yield [('delete', (path + '/c', -1))]
    yield [('setACL', (path, WORLD, -1))]
    yield [('delete', (path, -1))]
    yield [create(path)]


def watching():
    """B watches, A changes."""
    yield Step('open', 'B', {})
    yield ask('B', ('exists', ('/w', True)), ('getData', ('/w', True)), ('getChildren', ('/w', True)),
              ('getChildren', ('/', True)))
    yield ask('A', create('/w'))
    yield ask('A', ('setData', ('/w', b'nobody looks', -1)))
    for op in ('exists', 'getData', 'getChildren', 'getChildren2'):
        for change in (('setData', ('/w', b'1', -1)), create('/w/c'), ('setData', ('/w/c', b'2', -1)),
                       ('delete', ('/w/c', -1)), ('setACL', ('/w', WORLD, -1)),
                       ('delete', ('/w', -1)), create('/w')):
            yield ask('B', (op, ('/w', True)))
            yield ask('A', change)
    # One session sets every kind of watch on one node.
    everything = [(op, ('/w', True)) for op in ('exists', 'getData', 'getChildren')]
    for watches in (everything, [('addWatch', ('/w', ADD_PERSISTENT))],
                    [('addWatch', ('/w', ADD_RECURSIVE))]):
        for change in changes('/w'):
            yield ask('B', *watches)
            yield ask('A', *change)
        yield ask('B', *(('removeWatches', ('/w', REMOVE_ANY)) for _ in range(2)))
    # In ZooKeeper 3.8, a second kind of watch on a node replaces the first kind (ZOOKEEPER-4466).
    yield ask('B', ('addWatch', ('/both', ADD_PERSISTENT)), ('addWatch', ('/both', ADD_RECURSIVE)))
    yield ask('A', create('/both'))
    yield ask('A', create('/both/c'))
    yield Step('attach', 'B', {})
    yield ask('B', ('addWatch', ('/both', ADD_RECURSIVE)), ('exists', ('/both', True)))
    for change in (('setData', ('/both', b'1', -1)), ('setData', ('/both', b'2', -1)),
                   ('delete', ('/both/c', -1)), ('delete', ('/both', -1))):
        yield ask('A', change)
    yield Step('attach', 'B', {})
    # The writer gets its own event before the answer.
    yield ask('B', ('getData', ('/w', True)), ('setData', ('/w', b'own', -1)),
              ('getData', ('/w', True)), ('getChildren', ('/w', True)), create('/w/own'),
              ('delete', ('/w/own', -1)), ('delete', ('/w', -1)), create('/w'))
    # A recursive watch on the root, with a second recursive watch nested below it.
    yield Step('attach', 'B', {})
    yield ask('B', ('addWatch', ('/', ADD_RECURSIVE)), ('addWatch', ('/w', ADD_RECURSIVE)),
              ('getChildren', ('/w/a', True)))
    yield ask('A', create('/w/a'), create('/w/a/b'), ('setData', ('/w/a/b', b'', -1)),
              ('delete', ('/w/a/b', -1)), ('delete', ('/w/a', -1)), create('/elsewhere'),
              ('delete', ('/elsewhere', -1)))
    for path in ('/', '/w', '/none'):
        for kind in (REMOVE_CHILD, REMOVE_DATA, REMOVE_ANY, 6, 0, -1):
            yield ask('B', ('getData', ('/w', True)), ('getChildren', ('/w', True)),
                      ('addWatch', ('/', ADD_PERSISTENT)))
            yield ask('B', ('checkWatches', (path, kind)))
            yield ask('B', ('removeWatches', (path, kind)))
            yield ask('A', ('setData', ('/w', b'', -1)), create('/w/x'), ('delete', ('/w/x', -1)),
                      create('/x'), ('delete', ('/x', -1)))
            yield Step('attach', 'B', {})
    # ZooKeeper answers yes if any session has such a watch.
    yield ask('B', ('getData', ('/w', True)))
    yield ask('A', ('checkWatches', ('/w', REMOVE_DATA)))
    yield ask('B', *(('addWatch', ('/w', mode)) for mode in (2, -1, 7)))
    yield Step('attach', 'B', {})
    # Ephemeral nodes of a session that ends.
    yield Step('open', 'C', {})
    yield ask('C', *(create(f'/w/e{i}', flags=EPHEMERAL) for i in range(5)))
    yield ask('B', ('addWatch', ('/w', ADD_RECURSIVE)), ('getData', ('/w/e1', True)))
    yield Step('close', 'C', None, True)
    yield ask('B', *look('/w'))
    yield from returning()


def returning():
    """setWatches after a reconnect: events for missed changes."""
    names = [f'/r/{name}' for name in ('same', 'changed', 'deleted', 'created', 'grown', 'never', 'reborn')]
    yield ask('A', create('/r'), *(create(n) for n in names if n not in ('/r/created', '/r/never')))
    for operation in ('setWatches', 'setWatches2'):
        yield ask('B', ('ping', ()))
        yield Step('drop', 'B')
        yield ask('A', ('setData', ('/r/changed', b'2', -1)), ('delete', ('/r/deleted', -1)),
                  create('/r/created'), create('/r/grown/c'), ('delete', ('/r/reborn', -1)),
                  create('/r/reborn'))
        yield Step('attach', 'B', {'zxid': Ref('zxid')})
        lists = [names, names, names]
        if operation == 'setWatches2':
            lists = [names[:2], names[2:4], names[:4], names[4:6], names[6:]]
        yield ask('B', (operation, (Ref('zxid at drop'), *lists)))
        yield ask('A', *(('setData', (n, b'3', -1)) for n in names))
        yield ask('A', create('/r/same/c'), ('delete', ('/r/grown/c', -1)), create('/r/never'))
        yield ask('A', ('delete', ('/r/same/c', -1)), ('delete', ('/r/never', -1)),
                  ('delete', ('/r/created', -1)), create('/r/deleted'))
    yield Step('attach', 'B', {})
    yield ask('B', ('setWatches', (0, ['/r/same'], ['/r/none'], ['/r/grown'])))
    yield ask('B', ('setWatches', (AHEAD, ['/r/same'], ['/r/same'], ['/r/same'])))
    yield ask('B', ('setWatches', (0, ['bad'], [], [])), ('ping', ()))
    yield ask('A', ('setData', ('/r/same', b'', -1)))


def many():
    """multi and multiRead."""
    yield ask('A', create('/m', b'0'), ('multi', []), ('multiRead', []))
    good = [create('/m/a', b'1'), create('/m/b', op='create'), ('setData', ('/m/a', b'2', 0)),
            ('check', ('/m/a', 1)), ('delete', ('/m/a', 1)), create('/m/s-', flags=SEQUENTIAL),
            create('/m/s-', flags=SEQUENTIAL, op='create'), create('/m/e', flags=EPHEMERAL),
            create('/m/k', flags=CONTAINER, op='createContainer'), create_ttl('/m/t', HOUR_MS),
            ('setData', ('/m', b'x', -1)), ('check', ('/m', -1))]
    yield ask('A', ('multi', good), *look('/m'))
    yield ask('A', ('multi', [('delete', (f'/m/{n}', -1)) for n in 'bekt']), *look('/m'))
    for at in range(len(good) + 1):
        parts = good[:at] + [('check', ('/m/none', -1))] + good[at:]
        yield ask('A', ('multi', parts), ('getChildren2', ('/m', False)))
    for bad in (create('/m'), ('delete', ('/m', -1)), ('setData', ('/m', b'', 99)), create('bad'),
                ('check', ('/m', 99)), create('/m/x', acl=[(ALL, 'auth', '')]), create('/m/x', flags=9),
                ('delete', ('/', -1)), ('delete', ('/m/none', -1)), create('/m/none/x'),
                create('/m/x', None), ('setACL', ('/m', WORLD, -1)), ('getData', ('/m', False)),
                ('multi', []), ('exists', ('/m', False))):
        yield ask('A', ('multi', [create('/m/first'), bad, create('/m/last')]), ('exists', ('/', False)),
                  ('getChildren2', ('/m', False)))
        yield ask('A', ('multi', [bad]), ('multiRead', [bad]), ('exists', ('/', False)),
                  ('getChildren2', ('/m', False)))
        yield ask('A', *(('delete', (f'/m/{name}', -1)) for name in ('first', 'last', 'x')))
    # The flags and the operation of each part of a multi determine the kind of node and the fields of the answer.
    for flags in (-1, 0, 1, 2, 3, 4, 5, 6, 7, 9):
        for made in (create('/m/x', flags=flags, op='create'), create('/m/x', flags=flags),
                     create('/m/x', flags=flags, op='createContainer'), create_ttl('/m/x', HOUR_MS, flags)):
            yield ask('A', ('multi', [made, create('/m/y', op='create')]), ('exists', ('/m/x', False)),
                      *(('delete', (path, -1)) for path in ('/m/x', '/m/y')))
    reads = [('getData', ('/m', False)), ('getChildren', ('/m', False)), ('getData', ('/m/none', False)),
             ('getChildren', ('/', False)), ('getData', ('bad', False)), ('getData', ('/m', True)),
             ('getChildren', ('/m', True))]
    yield ask('A', ('multiRead', reads), ('setData', ('/m', b'event', -1)), create('/m/event'))
    yield ask('A', ('multiRead', [('getData', ('/m', False)), create('/m/y')]), ('exists', ('/', False)))


def quota(path, *names):
    """The node below /zookeeper/quota for a path."""
    return '/zookeeper/quota' + path + ''.join('/' + name for name in names)


def set_quota(path, text, op='create'):
    """Sets a quota as zkCli.sh does. The initial data of the counts is ignored: the peer answers create2 with its
    length, quorumfs with the length of the real counts."""
    parts = path.split('/')[1:]
    for depth in range(len(parts)):
        yield create(quota('/' + '/'.join(parts[:depth + 1])))
    yield create(quota(path, 'zookeeper_limits'), text)
    yield create(quota(path, 'zookeeper_stats'), b'count=0,bytes=0', op=op)


def counts(*paths):
    return (('getData', (quota(path, 'zookeeper_stats'), False)) for path in paths)


def quotas():
    """Counts. The peer checks a request against the counts of answered requests, so where limits refuse, each request
    waits for the one before."""
    limits = quota('/q', 'zookeeper_limits')
    yield ask('A', create('/q'), *set_quota('/q', b'count=3,bytes=20', 'create2'),
              ('exists', (quota('/q', 'zookeeper_stats'), True)),
              ('getData', (quota('/q', 'zookeeper_stats'), True)))
    for i in range(4):
        yield ask('A', create(f'/q/{i}', b'12345'), *counts('/q'))
    yield ask('A', ('setData', ('/q', b'own', -1)), ('setData', ('/q/0', b'x' * 30, -1)), *counts('/q'),
              create('/q/s-', flags=SEQUENTIAL), create('/q/c', flags=CONTAINER, op='createContainer'),
              create_ttl('/q/t', HOUR_MS, data=b'ttl'), *counts('/q'), ('delete', ('/q/t', -1)), *counts('/q'),
              ('multi', [create('/q/m', b'1'), ('setData', ('/q/m', b'333', -1)), ('delete', ('/q/c', -1))]),
              *counts('/q'), ('multi', [create('/q/n', b'1'), ('delete', ('/none', -1))]), *counts('/q'),
              ('delete', ('/q/m', -1)), *counts('/q'))
    # Ephemeral nodes count towards the quota until their session ends.
    yield Step('open', 'E', {})
    yield ask('E', create('/q/e', b'e', flags=EPHEMERAL), create('/q/e-', b'ee', flags=EPHEMERAL_SEQUENTIAL),
              *counts('/q'))
    yield Step('close', 'E', None, True)
    yield ask('A', *counts('/q'))
    # A path that is created after its quota, then deleted and created again.
    yield ask('A', *set_quota('/late', b'count=3,bytes=20'), *counts('/late'), create('/late', b'123'),
              create('/late/a'), *counts('/late'), ('delete', ('/late/a', -1)), ('delete', ('/late', -1)),
              *counts('/late'), create('/late'), *counts('/late'))
    # Nested quotas: a new quota counts all existing nodes below it. Later changes count only towards the deepest quota.
    yield ask('A', create('/q/0/x', b'1'), *set_quota('/q/0', b'count=9,bytes=9'), *counts('/q', '/q/0'),
              create('/q/0/y', b'22'), create('/q/z', b'333'), *counts('/q', '/q/0'),
              ('delete', (quota('/q/0', 'zookeeper_limits'), -1)), create('/q/0/z', b'4444'),
              *counts('/q', '/q/0'), ('delete', (quota('/q/0', 'zookeeper_stats'), -1)),
              create(quota('/q/0', 'zookeeper_stats'), b'any', op='create'), *counts('/q/0'))
    # Counting continues from counts that a client has set.
    yield ask('A', ('setData', (quota('/late', 'zookeeper_stats'), b'count=100,bytes=-7', -1)),
              create('/late/b', b'12'), *counts('/late'),
              ('setData', (quota('/late', 'zookeeper_stats'), b'bytes=5', 0)),
              ('delete', ('/late/b', -1)), *counts('/late'))
    # Without zookeeper_stats nothing is counted.
    yield ask('A', ('delete', (quota('/late', 'zookeeper_stats'), -1)), create('/late/c'),
              ('getChildren2', (quota('/late'), False)), *counts('/late'))
    # The counts are longer than the initial data of the stats node, which affects the data length that its create
    # reports.
    yield ask('A', create('/many'), *(create(f'/many/{i}', b'x' * 100) for i in range(12)),
              *set_quota('/many', b'count=-1,bytes=-1', 'create2'), *counts('/many'))
    # Hard limits.
    yield ask('A', create('/h'), *set_quota('/h', b'count=2,bytes=2=;byteHardLimit=40;countHardLimit=5'))
    yield from one_by_one(
        'A', create('/h/a', b'x' * 10), create('/h/b', b'x' * 31), create('/h/b', b'x' * 30),
        ('setData', ('/h/a', b'x' * 11, -1)), ('setData', ('/h/a', b'x' * 11, 7)), ('setData', ('/h/a', b'y' * 10, -1)),
        create('/h/c'), create('/h/d'), create('/h/e'), create('/h/e', flags=EPHEMERAL),
        create('/h/none/x'), create('/h/d'), ('multi', [create('/h/e')]),
        ('multi', [('check', ('/h', -1)), create('/h/e')]), *counts('/h'), ('delete', ('/h/d', -1)), create('/h/e'),
        ('setData', (quota('/h', 'zookeeper_limits'), b'count=-1,bytes=-1=;byteHardLimit=20', -1)),
        create('/h/f', b''), create('/h/g', b'1'), ('setData', ('/h/a', b'', 7)), ('setData', ('/h/b', b'', -1)),
        ('setData', ('/h/b', b'x' * 30, -1)), *counts('/h'),
        ('setData', (quota('/h', 'zookeeper_limits'), b'countHardLimit=99,bytes=3', -1)), create('/h/h', b'12345'),
        ('setData', (quota('/h', 'zookeeper_limits'), b'countHardLimit=0', -1)), create('/h/i'),
        ('delete', ('/h/h', -1)), ('delete', (quota('/h', 'zookeeper_limits'), -1)), create('/h/i'), *counts('/h'))
    # Several parts of a multi exceed a limit together.
    yield from one_by_one('A', create('/over'), *set_quota('/over', b'countHardLimit=2'),
                          ('multi', [create('/over/a'), create('/over/b')]),
                          *(('delete', (path, -1)) for path in ('/over/a', '/over/b', '/over')))
    # Malformed limits.
    yield from one_by_one('A', create('/bad'), *set_quota('/bad', b'countHardLimit'), ('setData', ('/bad', b'1', -1)),
                          ('delete', ('/bad', -1)))
    # Soft limits.
    yield ask('A', ('setData', (limits, b'count=1,bytes=1', -1)), create('/q/soft', b'12345'), *counts('/q'))


def breaking():
    """Malformed requests and size limits, each in its own session. That session gets no barrier, because the peer may
    close it at any time after the answer."""
    def on_its_own(*requests):
        yield Step('open', BREAKING, {})
        yield from one_by_one(BREAKING, *requests)
        yield Step('drop', BREAKING)
        yield ask('A', ('exists', ('/', False)))

    for op in (-100, -2, 0, 10, 18 + 90, 23, 99, 200, 999, 2 ** 31 - 1):
        yield from on_its_own((op, b''))
    yield from on_its_own(('sasl', (b'',)))
    yield from on_its_own(('sasl', (b'token',)))
    yield from on_its_own(('reconfig', (None, None, None, -1)))
    yield from on_its_own(('auth', (0, 'digest', SUPER)),
                          ('reconfig', ('server.9=127.0.0.1:1:2;3', None, None, -1)))
    for op in ('create', 'create2', 'delete', 'exists', 'getData', 'setData', 'getACL', 'setACL',
               'getChildren', 'getChildren2', 'check', 'multi', 'multiRead', 'sync', 'setWatches',
               'setWatches2', 'addWatch', 'removeWatches', 'createTTL', 'createContainer', 'auth',
               'getEphemerals', 'getAllChildrenNumber'):
        for body in (b'', b'\0\0\0\5/a', b'\x7f\xff\xff\xff/a', b'\x80\0\0\0'):
            yield from on_its_own((op, body))
    path = jute.encode('ustring', '/a')
    yield from on_its_own(('setData', path + b'\x7f\xff\xff\xff'))
    yield from on_its_own(('create', path + b'\0\0\0\0\x7f\xff\xff\xff'))
    yield from on_its_own(('exists', path + b'\0 and more than that'))
    yield from on_its_own(('getData', path + b'\2'))
    # Send the longest allowed request, a request one byte longer, and much longer ones.
    least = 8 + len(jute.encode(jute.CREATE_REQUEST, ('/large', b'', WORLD, 0)))
    for size in (0xfffff - least, 0xfffff - least + 1, 0x100000, 0x100000 + 1000):
        yield from on_its_own(create('/large', bytes(size)))
        yield from on_its_own(('delete', ('/large', -1)))
    for data in (b'', b'\0\0\0\0', b'\xff\xff\xff\xff', b'\x80\0\0\0', b'\x7f\xff\xff\xff',
                 b'\0\0\0\1x', b'\0\0\0\x08\0\0\0\1\0\0\0\x0b', b'\0\0\0\x2c' + bytes(20),
                 b'\0\x10\0\0' + bytes(100), b'nonsense\r\n', bytes(range(256))):
        yield Step('raw', None, data)


# ---- at random ----

class Random:
    """Random operations. A guess of the current tree makes most of them find a node."""

    SESSIONS = 'PQRS'
    FLAGS = [PERSISTENT] * 6 + [EPHEMERAL] * 2 + [SEQUENTIAL] * 2 + [EPHEMERAL_SEQUENTIAL]

    def __init__(self, seed, count):
        self.random, self.count, self.versions = random.Random(seed), count, {}
        # The paths that have a persistent watch. They get no one-shot watch, because that would replace the persistent
        # watch in ZooKeeper 3.8.
        self.persistent = {name: set() for name in self.SESSIONS}
        self.session = None

    def name(self):
        first = '/' + self.random.choice('ghij')
        depth = self.random.choice((1, 2, 2, 2, 3, 3))
        return first + ''.join('/' + self.random.choice(('x', 'y', 'é', 'd.e', '..f')) for _ in range(depth - 1))

    def path(self):
        roll = self.random.random()
        if roll < 0.02:
            return self.random.choice([p for p in BAD_PATHS if p is not None])
        if roll < 0.10:
            return Ref('created', self.random.randrange(4))
        if roll < 0.13:
            return Ref('created', self.random.randrange(4), '/x')
        if roll < 0.7 and self.versions:
            return self.random.choice(sorted(self.versions))
        return self.name()

    def version(self, path):
        roll = self.random.random()
        if roll < 0.5:
            return -1
        if roll < 0.85:
            return self.versions.get(path, 0)
        return self.random.choice((-2, 0, 1, 2, 3, 99, -2 ** 31, 2 ** 31 - 1))

    def acl(self):
        if self.random.random() < 0.85:
            return WORLD
        return self.random.choice(list(ACLS.values()))

    def data(self):
        return self.random.choice((b'', b'1', bytes([self.random.randrange(256)] * 20), b'x' * 1500))

    def creation(self):
        # Containers get separate paths, and nothing below them is deleted, so no container disappears between two
        # steps. No node there is sequential, because a later step might delete such a node through a Ref.
        if self.random.random() < 0.06:
            path = '/k' + self.random.choice('123')
            return self.random.choice([
                create(path, flags=CONTAINER, op='createContainer'), create(path + '/c'),
                create(path + '/d'), ('getChildren2', (path, False))])
        if self.random.random() < 0.05:
            return create_ttl(self.name(), HOUR_MS, self.random.choice((TTL, TTL_SEQUENTIAL)), self.data())
        flags = self.random.choice(self.FLAGS)
        path = self.name() if self.random.random() < 0.9 else self.path()
        if isinstance(path, str) and flags == PERSISTENT:
            self.versions[path] = 0
        return create(path, self.data(), self.acl(), flags, self.random.choice(('create', 'create2')))

    def change(self):
        roll = self.random.random()
        path = self.path()
        if roll < 0.45:
            return self.creation()
        if roll < 0.65:
            version = self.version(path)
            if path in self.versions:
                self.versions[path] += 1
            return ('setData', (path, self.data(), version))
        if roll < 0.9:
            version = self.version(path)
            self.versions.pop(path, None)
            return ('delete', (path, version))
        return ('check', (path, self.version(path)))

    def read(self):
        path, watch = self.path(), self.random.random() < 0.4
        op = self.random.choice(('exists', 'getData', 'getChildren', 'getChildren2', 'getACL',
                                 'getEphemerals', 'getAllChildrenNumber', 'sync', 'multiRead', 'whoAmI'))
        if op == 'whoAmI':
            return (op, ())
        if op == 'multiRead':
            return (op, [(self.random.choice(('getData', 'getChildren')), (self.path(), False))
                         for _ in range(self.random.randrange(4))])
        watch = watch and path not in self.persistent[self.session]
        return (op, (path, watch) if op in ('exists', 'getData', 'getChildren', 'getChildren2')
                else (path,))

    def watch(self):
        if self.random.random() < 0.7:
            path = self.name() + 'w' * self.random.randrange(2)
            self.persistent[self.session].add(path)
            return ('addWatch', (path, ADD_PERSISTENT if len(path) % 2 else ADD_RECURSIVE))
        return ('removeWatches', (self.path(), self.random.choice((1, 2, 3))))

    def quota(self):
        """Only soft limits: the peer checks hard ones against the counts of answered requests."""
        path = self.random.choice(('/g', '/h', '/h/x', '/i', '/i/x/y'))
        roll = self.random.random()
        if roll < 0.5:
            return self.random.choice((*counts(path), ('exists', (quota(path, 'zookeeper_stats'), False))))
        if roll < 0.8:
            return self.random.choice(list(set_quota(path, b'count=%d,bytes=9' % self.random.randrange(9))))
        name = self.random.choice(('zookeeper_limits', 'zookeeper_limits', 'zookeeper_stats'))
        return ('delete', (quota(path, name), -1))

    def request(self):
        roll = self.random.random()
        if self.random.random() < 0.08:
            return self.quota()
        if roll < 0.42:
            request = self.change()
            return ('setACL', (self.path(), self.acl(), self.version(''))) if request[0] == 'check' \
                else request
        if roll < 0.52:
            return ('multi', [part for part in (self.change() for _ in range(self.random.randrange(1, 6)))
                              if part[0] != 'getChildren2'])
        if roll < 0.60:
            return self.watch()
        if roll < 0.62:
            return ('auth', (0, 'digest', self.random.choice((b'ann:secret', b'bob:x', SUPER))))
        return self.read()

    def watches_again(self, session):
        def some(paths):
            return self.random.sample(paths, self.random.randrange(len(paths) + 1))
        names = sorted({self.name() for _ in range(self.random.randrange(8))})
        half = self.random.randrange(len(names) + 1)
        once, always = names[:half], names[half:]
        if self.random.random() < 0.5:
            return ('setWatches', (Ref('zxid at drop'), *[some(once) for _ in range(3)]))
        self.persistent[session] = set(always)
        split = self.random.randrange(len(always) + 1)
        return ('setWatches2', (Ref('zxid at drop'), *[some(once) for _ in range(3)],
                                always[:split], always[split:]))

    def steps(self):
        for name in self.SESSIONS:
            yield Step('open', name, {})
        for path in ('/g', '/h', '/i'):
            yield ask('P', *set_quota(path, b'count=5,bytes=-1'))
        done = 0
        while done < self.count:
            session = self.random.choice(self.SESSIONS)
            roll = self.random.random()
            if roll < 0.012:
                yield Step('close', session, None, True)
                yield Step('open', session, {})
                self.persistent[session] = set()
            elif roll < 0.03:
                yield Step('drop', session)
                for _ in range(self.random.randrange(3)):
                    other = self.random.choice([s for s in self.SESSIONS if s != session])
                    self.session = other
                    yield ask(other, self.request())
                yield Step('attach', session, {})
                self.persistent[session] = set()
                yield ask(session, self.watches_again(session))
            else:
                self.session = session
                requests = [self.request() for _ in range(self.random.choice((1, 1, 1, 2, 5)))]
                done += len(requests)
                if any(op in ('setACL', 'auth') for op, _ in requests):
                    yield from one_by_one(session, *requests)
                else:
                    yield ask(session, *requests)
        for name in self.SESSIONS[1:]:
            yield Step('close', name, None, True)
        # The session of a silent client expires.
        yield Step('open', 'X', {'timeout_ms': 4000})
        yield ask('X', create('/x', flags=EPHEMERAL))
        yield ask('P', ('exists', ('/x', True)))
        yield Step('expire', 'X', ('P', '/x'), True)
        yield Step('attach', 'X', {})
        yield Step('tree', 'P')


def sequence(seed, count):
    for chapter in opening, reading, creating, access, watching, many, quotas, breaking:
        yield from chapter()
    yield from Random(seed, count).steps()
