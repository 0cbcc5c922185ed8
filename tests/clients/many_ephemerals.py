# SPDX-License-Identifier: Apache-2.0
#
# many_ephemerals.py SERVERS COUNT: one session makes COUNT ephemeral nodes below /many, and ends.
import sys

from kazoo.client import KazooClient

AT_ONCE = 3000

client = KazooClient(hosts=sys.argv[1], timeout=20)
client.start(20)
client.ensure_path('/many')
for first in range(0, int(sys.argv[2]), AT_ONCE):
    transaction = client.transaction()
    for i in range(first, min(first + AT_ONCE, int(sys.argv[2]))):
        transaction.create(f'/many/{i}', b'x', ephemeral=True)
    failed = [result for result in transaction.commit() if isinstance(result, Exception)]
    if failed:
        sys.exit(f'not made: {failed[0]!r}')
client.stop()
client.close()
