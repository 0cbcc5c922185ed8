# SPDX-License-Identifier: Apache-2.0
#
# `ephemerals.py SERVERS` prints the path, the session and the czxid of each ephemeral node.
import contextlib
import sys

from kazoo.client import KazooClient
from kazoo.exceptions import NoNodeError

zk = KazooClient(sys.argv[1])
zk.start(60)
paths = ['']
for path in paths:
    with contextlib.suppress(NoNodeError):
        names, stat = zk.get_children(path or '/', include_data=True)
        paths += sorted(f'{path}/{name}' for name in names)
        if stat.ephemeralOwner:
            print(path, hex(stat.ephemeralOwner), hex(stat.czxid))
zk.stop()
