# SPDX-License-Identifier: Apache-2.0
#
# kazoo's reconfig and watches on /zookeeper/config. Arguments: the servers of an ensemble of three, the line of a
# fourth that waits to be added, and its client address.
import queue
import sys

from kazoo import exceptions
from kazoo.client import KazooClient

CONFIG = '/zookeeper/config'
servers, fourth, fourth_clients = sys.argv[1:]


def connect(hosts):
    client = KazooClient(hosts, timeout=30, auth_data=[('digest', 'super:secret')])
    client.start(15)
    return client


def members(data):
    return [line for line in data.decode().split('\n') if line.startswith('server.')]


def version(data):
    return int(data.decode().rsplit('version=', 1)[1], 16)


def refused(error, *arguments, **more):
    try:
        client.reconfig(*arguments, **more)
    except error:
        return
    raise AssertionError('%r was not refused with %s' % ((arguments, more), error.__name__))


client = connect(servers.split(',')[0])
text, stat = client.get(CONFIG)
three = members(text)
assert len(three) == 3 and version(text) == stat.mzxid, (text, stat)

# A watcher on each replica: kazoo renews a watch after it has fired.
seen = [queue.Queue() for _ in servers.split(',')]
watchers = [connect(host) for host in servers.split(',')]


def watch(watcher, told):
    watcher.DataWatch(CONFIG, lambda data, _stat: told.put(members(data)))


for one, its in zip(watchers, seen):
    watch(one, its)


def all_see(wanted):
    for told in seen:
        while told.get(timeout=10) != wanted:
            pass


# An observer, which becomes a participant.
observer = fourth.replace('participant', 'observer')
text, stat = client.reconfig(observer, None, None)
assert members(text) == three + [observer], text
assert version(text) == stat.mzxid > 0 and stat.dataLength == len(text), (text, stat)
all_see(three + [observer])
client.reconfig(fourth, None, None, from_config=version(text))
all_see(three + [fourth])  # after it has caught up; the answer may come earlier
text, stat = client.get(CONFIG)
newest = connect(fourth_clients)
assert newest.get(CONFIG)[0] == text
newest.stop()

# Repeating the request changes nothing.
again, again_stat = client.reconfig(fourth, None, None)
assert again == text and again_stat.mzxid == stat.mzxid, again

refused(exceptions.BadVersionError, None, '4', None, from_config=1)
refused(exceptions.BadArgumentsError, 'server.4=127.0.0.1:9:9;9', None, None)  # another address
refused(exceptions.BadArgumentsError, 'server.9' + fourth[len('server.4'):], None, None)
refused(exceptions.BadArgumentsError, None, None, 'nonsense')
refused(exceptions.BadArgumentsError, None, '1,2,3,4', None)
assert client.get(CONFIG)[0] == text

# A full reconfig lists all members; the fourth is not among them.
text, stat = client.reconfig(None, None, ','.join(three))
assert members(text) == three, text
all_see(three)

# Only a client that may write the node may reconfigure.
guest = KazooClient(servers.split(',')[2])
guest.start(15)
super_client, client = client, guest
refused(exceptions.NoAuthError, None, '3', None)
acls, _ = super_client.get_acls(CONFIG)
assert [(acl.perms, acl.id.scheme, acl.id.id) for acl in acls] == [(1, 'world', 'anyone')], acls

for one in watchers + [guest, super_client]:
    one.stop()
