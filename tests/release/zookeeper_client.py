# SPDX-License-Identifier: Apache-2.0
"""zookeeper_client.py STOP-FILE: an application on the host of a replica, for upgrade.bats.

It owns /zk/alive, and raises /zk/counter in one session until STOP-FILE exists. Prints each acknowledged value.
Fails if it loses its session or a write.
"""
import os
import sys
import time

from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss

client = KazooClient('127.0.0.1:2181', timeout=40, connection_retry={'max_tries': -1, 'max_delay': 1})
client.start(60)
session = client.client_id[0]
client.create('/zk/alive', ephemeral=True)
client.create('/zk/counter', b'0')
count = 0
is_unknown = False  # The answer to the last write was lost.
while not os.path.exists(sys.argv[1]):
    try:
        data, stat = client.get('/zk/counter')
        assert int(data) in (count, count + is_unknown), (data, count)
        assert client.exists('/zk/alive').ephemeralOwner == session
        count, is_unknown = int(data), True
        client.set('/zk/counter', b'%d' % (count + 1), stat.version)
        count, is_unknown = count + 1, False
        print(count, flush=True)
    except ConnectionLoss:
        pass
    time.sleep(0.1)  # pace
client.stop()
