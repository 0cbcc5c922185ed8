# SPDX-License-Identifier: Apache-2.0
#
# Tests kazoo's reconfig and watches on /zookeeper/config. The arguments are the servers of an ensemble of three, the
# configuration line of a fourth replica that waits to be added, and that replica's client address.
import queue
import sys

from kazoo.exceptions import BadArgumentsError, BadVersionError, NoAuthError
from support import kazoo, refused

CONFIG = '/zookeeper/config'
SUPER = 'super:secret'
servers, fourth, fourth_clients = sys.argv[1].split(','), *sys.argv[2:]


def members(data):
    return [line for line in data.decode().split('\n') if line.startswith('server.')]


def version(data):
    return int(data.decode().rsplit('version=', 1)[1], 16)


def watch(host):
    """Returns a queue of the members that a watcher on this host sees. kazoo renews a watch after it has fired."""
    lists = queue.Queue()
    kazoo(host, SUPER, timeout=30).DataWatch(CONFIG, lambda data, _stat: lists.put(members(data)))
    return lists


def all_see(wanted):
    for lists in seen:
        while lists.get(timeout=10) != wanted:
            pass


client = kazoo(servers[0], SUPER, timeout=30)
text, stat = client.get(CONFIG)
three = members(text)
assert len(three) == 3 and version(text) == stat.mzxid, (text, stat)
seen = [watch(host) for host in servers]

# The fourth replica joins as an observer, and then becomes a participant.
observer = fourth.replace('participant', 'observer')
text, stat = client.reconfig(observer, None, None)
assert members(text) == three + [observer], text
assert version(text) == stat.mzxid > 0 and stat.dataLength == len(text), (text, stat)
all_see(three + [observer])
client.reconfig(fourth, None, None, from_config=version(text))
all_see(three + [fourth])  # after it has caught up; the answer may come earlier
text, stat = client.get(CONFIG)
newest = kazoo(fourth_clients, SUPER)
assert newest.get(CONFIG)[0] == text
newest.stop()

# A request that changes no member makes a new version and fires the watches, as in ZooKeeper.
for request in (fourth, None, None), ('', '', None):
    old_version = version(text)
    text, stat = client.reconfig(*request, from_config=old_version)
    assert members(text) == three + [fourth] and version(text) == stat.mzxid > old_version, (text, stat)
    all_see(three + [fourth])

refused(BadVersionError, client.reconfig, None, '4', None, from_config=1)
refused(BadArgumentsError, client.reconfig, 'server.4=127.0.0.1:9:9;9', None, None)  # another address
refused(BadArgumentsError, client.reconfig, 'server.9' + fourth[len('server.4'):], None, None)
refused(BadArgumentsError, client.reconfig, None, None, 'nonsense')
refused(BadArgumentsError, client.reconfig, None, '1,2,3,4', None)
assert client.get(CONFIG)[0] == text

# A full reconfig lists all members; the fourth is not among them.
text, stat = client.reconfig(None, None, ','.join(three))
assert members(text) == three, text
all_see(three)

# Only a client that may write the node may reconfigure.
refused(NoAuthError, kazoo(servers[2]).reconfig, None, '3', None)
acls, _ = client.get_acls(CONFIG)
assert [(acl.perms, acl.id.scheme, acl.id.id) for acl in acls] == [(1, 'world', 'anyone')], acls
