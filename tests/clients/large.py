# SPDX-License-Identifier: Apache-2.0
#
# The requests of a client with a raised jute.maxbuffer, against servers that accept 4 MiB.
#
#   large.py HOSTS
import random
import sys

from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss, NodeExistsError, RolledBackError

MIB = 1 << 20
PARTS = 15000  # of a transaction below 1 MiB


def client(host):
    zk = KazooClient(hosts=host, timeout=20, connection_retry={'max_tries': -1})
    zk.start(30)
    return zk


def expect(zk, path, data, version):
    zk.sync(path)
    value, stat = zk.get(path)
    assert value == data
    assert (stat.dataLength, stat.version) == (len(data), version)


def refused(error, call):
    try:
        call()
    except error:
        return
    raise AssertionError(f'{error.__name__} was expected')


hosts = sys.argv[1].split(',')
one, other = client(hosts[0]), client(hosts[-1])
first, second = random.Random(1).randbytes(3 * MIB + 1), random.Random(2).randbytes(3 * MIB // 2)

# Sent without waiting: the server handles them in order.
asked = [one.create_async('/config', first), one.get_async('/config'), one.set_async('/config', second, 0),
         one.create_async('/config', first), one.create_async('/config/small', b's')]
assert asked[1].get(60)[0] == first
assert asked[2].get(60).version == 1
refused(NodeExistsError, lambda: asked[3].get(60))
assert asked[4].get(60) == '/config/small'
expect(other, '/config', second, 1)

transaction = one.transaction()
transaction.set_data('/config', first)
transaction.create('/config/more', second[:MIB // 2])
transaction.delete('/config/small')
assert [type(result).__name__ for result in transaction.commit()] == ['ZnodeStat', 'str', 'bool']
expect(other, '/config', first, 2)
expect(other, '/config/more', second[:MIB // 2], 0)

transaction = one.transaction()
transaction.set_data('/config', second)
transaction.create('/config/more', first[:MIB])
assert isinstance(transaction.commit()[0], RolledBackError)
expect(other, '/config', first, 2)

refused(ConnectionLoss, lambda: one.set('/config', bytes(4 * MIB)))

for act in ('create', 'delete'):
    transaction = other.transaction()
    for i in range(PARTS):
        getattr(transaction, act)(f'/config/{i}')
    assert not [result for result in transaction.commit() if isinstance(result, Exception)]
one.stop()
other.stop()
