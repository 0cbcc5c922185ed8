# SPDX-License-Identifier: Apache-2.0
#
# large.py HOSTS: sends the requests of a client with a raised jute.maxbuffer to servers that accept 4 MiB.
import random
import sys

import jute
from kazoo.exceptions import ConnectionLoss, NodeExistsError, RolledBackError
from support import kazoo, refused

MIB = 1 << 20
PARTS = 15000  # of a transaction below 1 MiB


def expect(zk, path, data, version):
    zk.sync(path)
    value, stat = zk.get(path)
    assert value == data
    assert (stat.dataLength, stat.version) == (len(data), version)


hosts = sys.argv[1].split(',')
one, other = kazoo(hosts[0], timeout=20), kazoo(hosts[-1], timeout=20)
first, second = random.Random(1).randbytes(3 * MIB + 1), random.Random(2).randbytes(3 * MIB // 2)

# Send the requests without waiting for answers. The server handles them in order.
asked = [one.create_async('/config', first), one.get_async('/config'), one.set_async('/config', second, 0),
         one.create_async('/config', first), one.create_async('/config/small', b's')]
assert asked[1].get(60)[0] == first
assert asked[2].get(60).version == 1
refused(NodeExistsError, asked[3].get, 60)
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

refused(ConnectionLoss, one.set, '/config', bytes(4 * MIB))

session = jute.Session(hosts[-1])
session.ask('multi', *(jute.create(f'/config/{i}') for i in range(PARTS)))
session.ask('multi', *(('delete', (f'/config/{i}', -1)) for i in range(PARTS)))
session.ask('close')
one.stop()
other.stop()
