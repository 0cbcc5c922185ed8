# SPDX-License-Identifier: Apache-2.0
#
# The requests that real applications send to ZooKeeper, for the differential test. One function per application, taken
# from its sources and documents.
# Each function closes the sessions of its clients.
from urllib.parse import quote

from jute import CONTAINER, EPHEMERAL, EPHEMERAL_SEQUENTIAL
from steps import Ref, Step, ask, create, look


def parents(path):
    """Every node above a path, from the top."""
    names = path.split('/')
    return ['/'.join(names[:i]) for i in range(2, len(names))]


def make_parents(session, path):
    """Creates all parents without checking first; a later client gets NODEEXISTS."""
    yield ask(session, *(create(parent, op='create') for parent in parents(path)))


def clients(*names):
    for name in names:
        yield Step('open', name, {})


def leave(*names):
    for name in names:
        yield Step('close', name, None, True)


def dubbo():
    """Providers register an encoded URL with all methods, consumers watch the list of them."""
    service = '/dubbo/org.example.DemoService'

    def url(host, methods):
        methods = ','.join(f'{verb}Order{i}' for i in range(methods) for verb in ('find', 'save'))
        return quote(f'dubbo://{host}:20880/org.example.DemoService?anyhost=true&application=demo&deprecated=false'
                     f'&dubbo=2.0.2&dynamic=true&generic=false&interface=org.example.DemoService&methods={methods}'
                     '&pid=4711&release=3.2.0&side=provider&timestamp=1700000000000', safe='')

    yield from clients('provider', 'other provider', 'consumer')
    small, large = (f'{service}/providers/{url("10.0.0.1", n)}' for n in (4, 100))
    assert 256 < len(small) < 1024 < len(large) < 4096
    yield from make_parents('provider', small)
    yield ask('provider', create(small, b'10.0.0.1', flags=EPHEMERAL, op='create'))
    # After a reconnect the provider's old node may still exist, so it is deleted and created again.
    yield ask('provider', create(small, b'10.0.0.1', flags=EPHEMERAL, op='create'))
    yield ask('provider', ('delete', (small, -1)), create(small, b'10.0.0.1', flags=EPHEMERAL, op='create'))
    subscription = f'{service}/consumers/{quote("consumer://10.0.0.9/org.example.DemoService?side=consumer", safe="")}'
    yield from make_parents('consumer', subscription)
    yield ask('consumer', create(subscription, b'10.0.0.9', flags=EPHEMERAL, op='create'),
              *(('getChildren2', (f'{service}/{kind}', True)) for kind in ('providers', 'configurators', 'routers')))
    yield ask('other provider', create(large, b'10.0.0.2', flags=EPHEMERAL, op='create'))
    yield ask('consumer', ('getChildren2', (f'{service}/providers', True)), *look(large), ('exists', (large, True)))
    yield ask('other provider', ('getEphemerals', ('/dubbo',)), ('setData', (large, b'', 7)))
    yield from leave('other provider')
    yield ask('consumer', ('getChildren2', (f'{service}/providers', False)))
    # The mapping from a service to its applications: several clients write it, with a version check.
    mapping = '/dubbo/mapping/org.example.DemoService'
    yield from make_parents('provider', mapping)
    yield ask('provider', create(mapping, b'demo', op='create'), ('getData', (mapping, False)),
              ('setData', (mapping, b'demo,shop', 0)), ('setData', (mapping, b'demo,late', 0)))
    yield from leave('provider', 'consumer')


def hbase():
    """A region server takes over the replication queues of a dead one; many nodes go at once."""
    servers = [f'region-server-{i}.datacenter-one.example.com,16020,1700000000{i:03}' for i in range(6)]
    region = '/hbase/replication/rs'
    yield from clients('rs1', 'rs2')
    yield from make_parents('rs1', f'{region}/{servers[0]}/peer/wal')
    queue = f'{region}/{servers[0]}/peer'
    logs = [quote(f'{servers[0]}.{i}', safe='') for i in range(3)]
    yield ask('rs1', *(create(f'{queue}/{log}', b'PBUF\x08%d' % i, op='create') for i, log in enumerate(logs)))
    for i, server in enumerate(servers[1:]):
        # The name of a queue lists all its earlier owners.
        name = queue.rsplit('/', 1)[1] + '-' + servers[i]
        claimed = f'{region}/{server}/{name}'
        claim = [create(claimed, op='create')]
        for log in logs:
            claim += [create(f'{claimed}/{log}', b'PBUF', op='create'), ('delete', (f'{queue}/{log}', -1))]
        claim.append(('delete', (queue, -1)))
        yield ask('rs1', create(f'{region}/{server}', op='create'), ('getChildren2', (queue, False)))
        yield ask('rs1', ('multi', claim))
        yield ask('rs2', ('multi', claim), ('multi', claim[:1]))  # it comes too late
        yield ask('rs2', ('getChildren', (claimed, True)), ('exists', (queue, False)))
        queue = claimed
    assert len(name) > 256
    regions = '/hbase/region-in-transition'
    many = [f'{regions}/{i:032x}' for i in range(6000)]
    yield ask('rs1', create(regions, op='create'), ('multi', [create(path, op='create') for path in many]))
    yield ask('rs2', ('getAllChildrenNumber', (regions,)))
    yield ask('rs1', ('multi', [('delete', (path, -1)) for path in many + [f'{regions}/none']]))
    yield ask('rs1', ('multi', [('delete', (path, -1)) for path in many]))
    yield ask('rs2', ('getChildren2', (regions, False)))
    yield from leave('rs1', 'rs2')


def kafka():
    """One transaction elects the controller, and the epoch fences each of its writes."""
    epoch, state = '/controller_epoch', '/brokers/topics/orders/partitions/0/state'

    def elect(broker, number, version):
        return ('multi', [create('/controller', b'{"version":1,"brokerid":%d}' % broker, flags=EPHEMERAL, op='create'),
                          ('setData', (epoch, b'%d' % number, version))])

    def fenced(version, *parts):
        return ('multi', [('check', (epoch, version)), *parts])

    yield from clients('broker1', 'broker2')
    for broker in 1, 2:
        yield from make_parents(f'broker{broker}', f'/brokers/ids/{broker}')
        yield ask(f'broker{broker}', create(f'/brokers/ids/{broker}', b'{"port":9092}', flags=EPHEMERAL))
    yield ask('broker1', ('getData', (epoch, False)), create(epoch, b'0', op='create'), ('getData', (epoch, False)))
    yield ask('broker1', ('getData', ('/controller', True)), elect(1, 1, 0))
    yield ask('broker2', ('getData', ('/controller', False)), elect(2, 1, 0), ('exists', ('/controller', True)))
    yield ask('broker1', *(fenced(1, create(path, b'', op='create')) for path in parents(state)),
              fenced(1, create(state, b'{"leader":1}', op='create')), fenced(1, ('setData', (state, b'{"leader":2}', 0))))
    yield ask('broker2', ('getChildren', ('/brokers/ids', True)), ('getChildren', ('/brokers/topics', True)))
    # The controller is slow. It deletes its node, another broker is elected, and the old controller's later writes are
    # refused.
    yield ask('broker1', fenced(1, ('delete', ('/controller', -1))))
    yield ask('broker2', elect(2, 2, 0), elect(2, 2, 1))
    yield ask('broker1', fenced(1, ('setData', (state, b'{"leader":1}', -1))), fenced(1, ('delete', (state, -1))))
    yield ask('broker2', fenced(2, ('setData', (state, b'{"leader":2}', 1))), *look(state))
    yield from leave('broker1')
    yield ask('broker2', ('getChildren', ('/brokers/ids', False)))
    yield from leave('broker2')


def solr():
    """The upload of a configset, and the leader of a shard."""
    configs = '/solr/configs/shop'
    files = {'solrconfig.xml': b'<config/>' * 9000, 'lang/stopwords_de.txt': b'der\ndie\ndas\n',
             'synonyms.txt': b'', 'model.json': b'{' * 900000}
    yield from clients('node1', 'node2')
    for name, data in files.items():
        path = f'{configs}/{name}'
        yield from make_parents('node1', path)
        yield ask('node1', ('exists', (path, False)), create(path, data, op='create'))
        # A second upload replaces the existing files.
        yield ask('node2', create(path, data, op='create'), ('setData', (path, data, -1)), ('getData', (path, False)))
    yield ask('node2', ('getChildren2', (configs, True)), ('getChildren2', (f'{configs}/lang', False)))
    election = '/solr/collections/shop/leader_elect/shard1/election'
    leaders = '/solr/collections/shop/leaders/shard1'
    yield from make_parents('node1', f'{election}/x')
    yield from make_parents('node1', f'{leaders}/leader')
    for session in 'node1', 'node2':
        yield ask(session, create(f'{election}/1-core_node1-n_', None, flags=EPHEMERAL_SEQUENTIAL, op='create'))
    yield ask('node2', ('getChildren', (election, False)), ('getData', (Ref('created', 1), True)))
    yield ask('node1', ('multi', [('check', (Ref('created', 1), -1)), create(f'{leaders}/leader', b'{"core":"1"}', flags=EPHEMERAL),
                                  ('setData', (leaders, None, -1))]), ('getData', (leaders, False)))
    yield ask('node2', ('multi', [('check', (leaders, 0)), ('delete', (f'{leaders}/leader', -1))]))
    yield ask('node1', ('multi', [('check', (leaders, 1)), ('delete', (f'{leaders}/leader', -1))]),
              ('delete', (Ref('created', 1), -1)))
    yield from leave('node1', 'node2')


def hadoop():
    """ActiveStandbyElector: a lock, and a breadcrumb that names the node to fence."""
    lock, crumb = (f'/hadoop-ha/cluster/{name}' for name in ('ActiveStandbyElectorLock', 'ActiveBreadCrumb'))
    yield from clients('nn1', 'nn2')
    yield from make_parents('nn1', lock)
    yield from make_parents('nn2', lock)
    yield ask('nn1', create(lock, b'nn1', flags=EPHEMERAL, op='create'))
    yield ask('nn2', create(lock, b'nn2', flags=EPHEMERAL, op='create'), ('exists', (lock, True)))
    yield ask('nn1', ('getData', (crumb, False)), create(crumb, b'nn1', op='create'), ('exists', (lock, True)))
    # The active NameNode dies without removing its breadcrumb node.
    yield from leave('nn1')
    yield ask('nn2', create(lock, b'nn2', flags=EPHEMERAL, op='create'), ('getData', (crumb, False)),
              ('setData', (crumb, b'nn2', 0)), ('exists', (lock, True)))
    # The second NameNode steps down cleanly.
    yield ask('nn2', ('getData', (crumb, False)), ('delete', (crumb, 0)), ('delete', (crumb, 1)), ('delete', (lock, -1)))
    yield from leave('nn2')


def curator():
    """The ensemble tracker, a mutex, a leader latch and a counter."""
    name = '/curator/locks/_c_0b6e9fd7-5e0c-4f0e-8f5a-2f9f3d1f7c11-lock-'
    yield from clients('client1', 'client2')
    for session in 'client1', 'client2':
        yield ask(session, ('getData', ('/zookeeper/config', True)))
        # Curator creates missing parents as containers.
        yield ask(session, create(name, b'10.0.0.1', flags=EPHEMERAL_SEQUENTIAL))
        yield ask(session, *(create(parent, flags=CONTAINER, op='createContainer') for parent in parents(name)),
                  create(name, b'10.0.0.1', flags=EPHEMERAL_SEQUENTIAL), create('/curator/locks/stays'),
                  ('getChildren', ('/curator/locks', False)))
    yield ask('client2', ('getData', (Ref('created', 1), True)))
    yield ask('client1', ('delete', (Ref('created', 1), -1)))
    yield ask('client2', ('getChildren', ('/curator/locks', False)), ('delete', (Ref('created'), -1)))
    for session in 'client1', 'client2':
        yield ask(session, create('/curator/count', b'\0\0\0\1', op='create'), ('getData', ('/curator/count', False)),
                  ('setData', ('/curator/count', b'\0\0\0\2', 0)))
        yield ask(session, ('addWatch', ('/curator', 1)))  # CuratorCache
    yield ask('client1', create('/curator/cache/a/b', op='create'), create('/curator/cache'), create('/curator/cache/a'),
              ('setData', ('/curator/cache/a', b'1', -1)), ('delete', ('/curator/cache/a', -1)), ('delete', ('/curator/cache', -1)))
    yield from leave('client1', 'client2')


def sequence():
    for chapter in dubbo, hbase, kafka, solr, hadoop, curator:
        yield from chapter()
