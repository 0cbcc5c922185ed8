# SPDX-License-Identifier: Apache-2.0
#
# The interpreter behind `zk` of tests/lib/zookeeper.bash. Each input line has an address, credentials and statements,
# with tabs between them. The statements run with a new kazoo client `zk`, and may use the names that are defined here.
# The answer is a line: ok or failed.
import functools
import sys
import traceback

import support
from kazoo.exceptions import NoAuthError
from kazoo.security import make_acl, make_digest_acl

denied = functools.partial(support.refused, NoAuthError)
OPEN, READABLE = make_acl('world', 'anyone', all=True), make_acl('world', 'anyone', read=True)
JAN = make_digest_acl('jan', 'secret', all=True)


def acl(path):
    return ','.join(f'{a.id.scheme}:{a.id.id}:{a.perms}' for a in zk.get_acls(path)[0])


for line in sys.stdin:
    address, auth, statements = line.split('\t')
    try:
        zk = support.kazoo(address, auth)
        try:
            exec(statements.replace('\r', '\n'))
        finally:
            zk.stop()
            zk.close()
        print('ok', flush=True)
    except Exception:
        traceback.print_exc()
        print('failed', flush=True)
