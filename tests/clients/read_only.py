# SPDX-License-Identifier: Apache-2.0
#
# read_only.py HOSTS: a kazoo client that allows read-only mode, while read_only.bats stops and restores the majority.
# It prints "ready" after it has created /app, "reads" when it has a session without a majority, and "changes" when it
# has changed /app again.
import sys

from kazoo.exceptions import NotReadOnlyCallError
from kazoo.protocol.states import KeeperState
from support import kazoo, refused, wait_until

client = kazoo(sys.argv[1], timeout=6, read_only=True)
client.create('/app', b'before')
print('ready', flush=True)
wait_until(lambda: client.client_state == KeeperState.CONNECTED_RO, seconds=40)
assert client.get('/app')[0] == b'before'
assert 'app' in client.get_children('/')
refused(NotReadOnlyCallError, client.set, '/app', b'x')
refused(NotReadOnlyCallError, client.create, '/other')
refused(NotReadOnlyCallError, client.sync, '/app')
transaction = client.transaction()
transaction.delete('/app')
refused(NotReadOnlyCallError, transaction.commit)
print('reads', flush=True)
wait_until(lambda: client.client_state == KeeperState.CONNECTED, seconds=40)
client.set('/app', b'after')
print('changes', flush=True)
client.stop()
