# SPDX-License-Identifier: Apache-2.0
#
# both_worlds.py HOSTS MOUNT [TEST...]: one tree, a ZooKeeper client on one side and a mount on the other. Each side
# sees the other's changes and gets their events.
import errno
import os
import queue
import subprocess
import sys
import tempfile
import threading
import time
import unittest

import jute
from kazoo.client import KazooClient
from kazoo.exceptions import BadArgumentsError, NoAuthError, NoChildrenForEphemeralsError, NotEmptyError
from kazoo.protocol.states import EventType
from kazoo.security import make_digest_acl

HOSTS, MOUNT = sys.argv[1:3]
WAIT_S = 15
DATA = '.znode-data'  # the data of a node that is shown as a directory

# Trees as these programs create them: nodes with both data and children, empty nodes, binary data.
KAFKA = {
    '/kafka/brokers/ids/1': b'{"listener_security_protocol_map":{},"endpoints":["PLAINTEXT://a:9092"],"version":5}',
    '/kafka/brokers/ids/2': b'{"endpoints":["PLAINTEXT://b:9092"],"version":5}',
    '/kafka/brokers/topics/orders': b'{"partitions":{"0":[1,2],"1":[2,1]},"topic_id":"x","version":3}',
    '/kafka/brokers/topics/orders/partitions': b'',
    '/kafka/brokers/topics/orders/partitions/0': b'',
    '/kafka/brokers/topics/orders/partitions/0/state': b'{"controller_epoch":1,"leader":1,"isr":[1,2]}',
    '/kafka/brokers/topics/orders/partitions/1/state': b'{"controller_epoch":1,"leader":2,"isr":[2,1]}',
    '/kafka/brokers/seqid': b'',
    '/kafka/config/topics/orders': b'{"version":1,"config":{}}',
    '/kafka/controller': b'{"version":1,"brokerid":1}',
    '/kafka/controller_epoch': b'1',
    '/kafka/cluster/id': b'{"version":"1","id":"x"}',
    '/kafka/admin/delete_topics': b'',
    '/kafka/isr_change_notification': b'',
}
CLICKHOUSE = {
    '/clickhouse/tables/01/hits': b'',
    '/clickhouse/tables/01/hits/metadata': b'metadata format version: 1\ndate column: \n',
    '/clickhouse/tables/01/hits/columns': b'columns format version: 1\n2 columns:\n`a` String\n',
    '/clickhouse/tables/01/hits/replicas': b'last added replica: r2',
    '/clickhouse/tables/01/hits/replicas/r1': b'',
    '/clickhouse/tables/01/hits/replicas/r1/host': b'host: a\nport: 9009\n',
    '/clickhouse/tables/01/hits/replicas/r1/parts/20260101_0_0_0': b'\x00\xff\n binary',
    '/clickhouse/tables/01/hits/replicas/r1/queue': b'',
    '/clickhouse/tables/01/hits/log/log-0000000000': b'format version: 4\n',
    '/clickhouse/tables/01/hits/block_numbers/20260101': b'',
    '/clickhouse/task_queue/ddl': b'',
}
SOLR = {
    '/solr/clusterprops.json': b'{}',
    '/solr/aliases.json': b'{}',
    '/solr/collections/films': b'{"configName":"_default"}',
    '/solr/collections/films/state.json': b'{"films":{"shards":{}}}',
    '/solr/collections/films/leaders/shard1/leader': b'{"core":"films_shard1"}',
    '/solr/collections/films/terms/shard1': b'{"core_node1":0}',
    '/solr/configs/_default': b'{"trusted":true}',
    '/solr/configs/_default/solrconfig.xml': b'<config/>\n' * 1000,
    '/solr/configs/_default/lang/stopwords_en.txt': b'a\nan\n',
    '/solr/live_nodes/a:8983_solr': b'',
    '/solr/overseer/queue': b'',
}


def at(path):
    return MOUNT + path


def content(path):
    with open(at(path), 'rb') as f:
        return f.read()


def shell(command):
    subprocess.run(['bash', '-c', 'set -e\n' + command], cwd=MOUNT, check=True)


def wait_until(true):
    end = time.monotonic() + WAIT_S
    while not true():
        if time.monotonic() > end:
            raise AssertionError('timed out')
        time.sleep(0.01)


class Inotify:
    """inotifywait on a folder of the mount: its lines."""

    def __init__(self, folder):
        self.process = subprocess.Popen(
            ['inotifywait', '-m', '--format', '%e %f', at(folder)],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        self.lines = queue.Queue()
        while 'Watches established' not in self.process.stderr.readline():
            pass
        self.thread = threading.Thread(target=self.read)
        self.thread.start()

    def read(self):
        for line in self.process.stdout:
            self.lines.put(line.strip())

    def until(self, wanted):
        while self.lines.get(timeout=WAIT_S) != wanted:
            pass

    def stop(self):
        self.process.terminate()
        self.process.wait()
        self.thread.join()
        self.process.stdout.close()
        self.process.stderr.close()


class BothWorlds(unittest.TestCase):
    def setUp(self):
        self.zk = KazooClient(HOSTS)
        self.zk.start(WAIT_S)
        self.events = queue.Queue()
        self.watchers = []

    def tearDown(self):
        for watcher in self.watchers:
            watcher.stop()
        self.zk.stop()
        self.zk.close()

    def test_the_writer_of_a_file_is_told(self):
        self.zk.create('/written', b'a')
        self.appears('/written')
        writer = os.getxattr(at('/written'), 'user.znode.writer').decode()
        self.assertRegex(writer, r'^20\S+Z 127\.0\.0\.1(:[0-9]+)? - ZooKeeper client$')
        shell('echo b >written')
        self.zk.sync('/')
        self.zk.set('/written', b'c')
        wait_until(lambda: content('/written') == b'c')
        self.assertIn(' - ', os.getxattr(at('/written'), 'user.znode.writer').decode())

    def appears(self, path):
        """The mount may use a different replica than the client, so wait."""
        wait_until(lambda: os.path.lexists(at(path)))

    def inotify(self, folder):
        self.watchers.append(Inotify(folder))
        return self.watchers[-1]

    def expect_event(self, kind, path):
        event = self.events.get(timeout=WAIT_S)
        self.assertEqual((event.type, event.path), (kind, path))

    # -- one tree --

    def test_node_of_a_client_is_a_file(self):
        self.zk.create('/file', b'hello\n')
        self.appears('/file')
        self.assertEqual(content('/file'), b'hello\n')
        self.assertEqual(os.stat(at('/file')).st_size, 6)
        self.zk.set('/file', b'other\n')
        wait_until(lambda: content('/file') == b'other\n')
        self.zk.delete('/file')
        wait_until(lambda: not os.path.exists(at('/file')))

    def test_data_and_children_of_one_node(self):
        self.zk.create('/both')
        self.appears('/both')
        self.assertTrue(os.path.isdir(at('/both')))
        self.zk.create('/both/leaf', b'x')
        self.appears('/both/leaf')
        self.assertEqual(os.listdir(at('/both')), ['leaf'])
        self.zk.set('/both', b'both')
        self.appears(f'/both/{DATA}')
        self.assertEqual(sorted(os.listdir(at('/both'))), [DATA, 'leaf'])
        self.assertEqual(content(f'/both/{DATA}'), b'both')
        shell(f'echo changed >both/{DATA}')
        self.zk.sync('/both')
        self.assertEqual(self.zk.get('/both')[0], b'changed\n')
        shell(f'rm both/{DATA}; rm both/leaf')
        self.zk.sync('/both')
        self.assertEqual((self.zk.get('/both')[0], self.zk.get_children('/both')), (b'', []))
        shell('rmdir both')
        self.zk.sync('/')
        self.assertIsNone(self.zk.exists('/both'))

    def test_files_of_the_mount_are_nodes(self):
        shell('umask 0; mkdir -p made/deep; echo text >made/file; ln -s file made/link; mkfifo made/fifo')
        self.zk.sync('/')
        self.assertEqual(sorted(self.zk.get_children('/made')), ['deep', 'fifo', 'file', 'link'])
        data, stat = self.zk.get('/made/file')
        self.assertEqual((data, stat.dataLength, stat.ephemeralOwner), (b'text\n', 5, 0))
        self.assertEqual(stat.mtime // 1000, int(os.stat(at('/made/file')).st_mtime))
        for path in ('/made/file', '/made/link'):
            with self.assertRaises(NoChildrenForEphemeralsError):
                self.zk.create(path + '/child')
        self.zk.create('/made/deep/by-a-client', b'1')
        self.appears('/made/deep/by-a-client')
        with self.assertRaises(NotEmptyError):
            self.zk.delete('/made/deep')
        self.zk.delete('/made/deep', recursive=True)
        wait_until(lambda: not os.path.exists(at('/made/deep')))

    def test_what_only_some_may_read_is_not_open_to_every_user(self):
        self.zk.create('/secret', b's', acl=[make_digest_acl('ann', 'secret', all=True)])
        self.appears('/secret')
        self.assertEqual(os.stat(at('/secret')).st_mode & 0o077, 0)
        with self.assertRaises(NoAuthError):
            self.zk.get('/secret')

    # -- events --

    def test_echo_fires_a_watch(self):
        self.zk.create('/watched', b'')
        self.appears('/watched')
        self.zk.get('/watched', watch=self.events.put)
        shell('rmdir watched; echo new >watched')
        self.expect_event(EventType.DELETED, '/watched')
        wait_until(lambda: self.zk.exists('/watched'))
        wait_until(lambda: self.zk.get('/watched')[0] == b'new\n')
        self.zk.get('/watched', watch=self.events.put)
        shell('echo newer >watched')
        self.expect_event(EventType.CHANGED, '/watched')
        wait_until(lambda: self.zk.get('/watched')[0] == b'newer\n')
        self.zk.get_children('/', watch=self.events.put)
        self.zk.exists('/fresh', watch=self.events.put)
        shell('mkdir fresh')
        self.assertEqual({self.events.get(timeout=WAIT_S).path for _ in range(2)}, {'/', '/fresh'})
        self.zk.exists('/fresh', watch=self.events.put)
        shell('rmdir fresh')
        self.expect_event(EventType.DELETED, '/fresh')

    def test_rename_is_deleted_and_created_for_all_below(self):
        shell('mkdir -p old/deep; echo x >old/deep/leaf')
        self.zk.sync('/')
        self.zk.get('/old/deep/leaf', watch=self.events.put)
        self.zk.exists('/renamed/deep/leaf', watch=self.events.put)
        shell('mv old renamed')
        seen = [self.events.get(timeout=WAIT_S) for _ in range(2)]
        self.assertEqual([(e.type, e.path) for e in seen],
                         [(EventType.DELETED, '/old/deep/leaf'), (EventType.CREATED, '/renamed/deep/leaf')])
        self.assertEqual(self.zk.get('/renamed/deep/leaf')[0], b'x\n')

    def test_a_file_published_by_rename_is_news_to_a_client_that_was_away(self):
        shell('echo 1 >published; echo 2 >published.new')
        self.zk.sync('/')
        seen = self.zk.exists('/').pzxid
        shell('mv published.new published')
        self.zk.sync('/')
        back = jute.Connection(HOSTS)
        back.connect(zxid=seen)
        back.send(jute.XID_SETWATCHES, 'setWatches',
                  jute.encode(jute.REQUESTS['setWatches'], (seen, ['/published'], [], [])))
        header, body = back.receive()
        self.assertEqual(header['xid'], jute.XID_EVENT)
        event = jute.Decoder(body).get(jute.EVENT)
        self.assertEqual((event['type'], event['path']), (3, '/published'))
        back.close()

    def test_a_linked_node_is_at_each_path(self):
        self.zk.create('/plain', b'one')
        self.appears('/plain')
        os.link(at('/plain'), at('/other'))
        self.zk.sync('/')
        self.assertEqual(self.zk.get('/other'), self.zk.get('/plain'))
        seen = {path: threading.Event() for path in ('/plain', '/other')}
        for path, event in seen.items():
            self.zk.get(path, watch=lambda happened, event=event: event.set())
        self.zk.set('/other', b'two')
        self.assertTrue(all(event.wait(WAIT_S) for event in seen.values()))
        self.assertEqual(self.zk.get('/plain')[0], b'two')
        wait_until(lambda: content('/plain') == b'two')
        self.zk.delete('/plain')
        self.assertIsNone(self.zk.exists('/plain'))
        self.assertEqual(self.zk.get('/other')[0], b'two')
        wait_until(lambda: not os.path.exists(at('/plain')) and os.stat(at('/other')).st_nlink == 1)

    def test_mode_and_owner_are_no_change_of_the_data(self):
        shell('echo x >plain')
        self.zk.sync('/')
        self.zk.get('/plain', watch=self.events.put)
        self.zk.get_children('/', watch=self.events.put)
        version = self.zk.get('/plain')[1].version
        shell('chmod 604 plain; touch -a plain')
        self.zk.sync('/')
        self.assertEqual(self.zk.get('/plain')[1].version, version)
        self.assertTrue(self.events.empty())
        shell('echo y >plain')
        self.expect_event(EventType.CHANGED, '/plain')

    def test_changes_of_a_client_fire_inotify(self):
        shell('mkdir -m 777 seen')
        self.zk.sync('/')
        inotify = self.inotify('/seen')
        self.zk.create('/seen/node', b'1')
        inotify.until('CREATE node')
        self.zk.set('/seen/node', b'2')
        inotify.until('MODIFY node')
        self.zk.delete('/seen/node')
        inotify.until('DELETE node')
        self.zk.create('/seen/session', b'e', ephemeral=True)
        inotify.until('CREATE session')
        # Without data it is shown as a directory, and yet holds nothing.
        self.zk.create('/seen/empty', b'', ephemeral=True)
        inotify.until('CREATE,ISDIR empty')
        for make in os.mkdir, os.mkfifo, lambda path: open(path, 'x'):
            with self.assertRaises(PermissionError) as refused:
                make(at('/seen/empty/x'))
            self.assertEqual(refused.exception.errno, errno.EPERM)
        self.zk.stop()
        inotify.until('DELETE session')

    def test_a_directory_that_becomes_a_file_goes_and_a_file_comes(self):
        shell('mkdir -m 777 outer')
        self.zk.sync('/')
        self.zk.create('/outer/both')
        self.appears('/outer/both')
        outer, inner = self.inotify('/outer'), self.inotify('/outer/both')
        self.zk.set('/outer/both', b'data')
        inner.until('DELETE_SELF')
        outer.until('DELETE,ISDIR both')
        outer.until('CREATE both')
        self.assertEqual(content('/outer/both'), b'data')
        self.zk.set('/outer/both', b'')
        outer.until('CREATE,ISDIR both')
        self.zk.set('/outer/both', b'more')
        outer.until('DELETE,ISDIR both')
        outer.until('CLOSE_WRITE,CLOSE both')
        self.assertEqual(content('/outer/both'), b'more')

    def test_what_has_had_children_stays_a_directory(self):
        shell('mkdir -m 777 kept')
        self.zk.sync('/')
        outer = self.inotify('/kept')
        self.zk.create('/kept/node', b'data')
        outer.until('CLOSE_WRITE,CLOSE node')
        self.assertEqual(content('/kept/node'), b'data')
        self.zk.create('/kept/node/child')
        outer.until('DELETE node')
        outer.until('CREATE,ISDIR node')
        inner = self.inotify('/kept/node')
        self.zk.delete('/kept/node/child')
        inner.until('DELETE,ISDIR child')
        self.zk.set('/kept/node', b'')
        inner.until(f'DELETE {DATA}')
        self.zk.set('/kept/node', b'more')
        inner.until(f'CREATE {DATA}')
        self.assertEqual(content(f'/kept/node/{DATA}'), b'more')
        self.zk.create('/kept/end')
        events = []
        while events[-1:] != ['CREATE,ISDIR end']:
            events.append(outer.lines.get(timeout=WAIT_S))
        self.assertFalse([event for event in events if event.startswith(('DELETE', 'CREATE')) and event.endswith(' node')])

    def test_names_that_zookeeper_does_not_allow(self):
        names = {b'caf\xe9': 'caf%e9', b'a\nb': 'a%0ab', '\N{GRINNING FACE}'.encode(): '%f0%9f%98%80',
                 b'100%': '100%', 'caf\xe9'.encode(): 'caf\xe9', b'sp ace;"': 'sp ace;"'}
        top = os.fsencode(at('/names'))
        self.zk.create('/names')
        self.appears('/names')
        umask = os.umask(0)
        for name in names:
            os.makedirs(os.path.join(top, name))
            with open(os.path.join(top, name, b'in'), 'wb') as file:
                file.write(name)
        os.umask(umask)
        self.zk.sync('/')
        self.assertEqual(sorted(self.zk.get_children('/names')), sorted(names.values()))
        for name, shown in names.items():
            path = f'/names/{shown}/in'
            self.assertEqual(self.zk.get(path, watch=self.events.put)[0], name)
            self.zk.set(path, b'by the client')
            self.expect_event(EventType.CHANGED, path)
            self.assertEqual(self.zk.create(f'/names/{shown}/beside'), f'/names/{shown}/beside')
            wait_until(lambda: os.path.exists(os.path.join(top, name, b'beside')))
            self.assertEqual(content('/names/' + os.fsdecode(name) + '/in'), b'by the client')
        self.zk.delete('/names', recursive=True)
        wait_until(lambda: not os.path.exists(top))

    def test_names_that_mean_something_in_a_mount_are_refused(self):
        self.zk.create('/reserved')
        for name in DATA, '.quorumfs':
            with self.assertRaises(BadArgumentsError):
                self.zk.create(f'/reserved/{name}')
        self.zk.create('/reserved/child')
        self.appears('/reserved/child')
        shell('rm -r reserved')

    def test_a_lock_is_listed(self):
        lock = self.zk.Lock('/lock', 'me')
        self.assertTrue(lock.acquire(timeout=WAIT_S))
        self.appears('/lock')
        wait_until(lambda: len(os.listdir(at('/lock'))) == 1)
        name = os.listdir(at('/lock'))[0]
        self.assertTrue(name.endswith('__lock__0000000000'))
        self.assertEqual(content(f'/lock/{name}'), b'me')
        inotify = self.inotify('/lock')
        lock.release()
        inotify.until(f'DELETE {name}')
        # The mount can remove the lock.
        self.assertTrue(lock.acquire(timeout=WAIT_S))
        wait_until(lambda: len(os.listdir(at('/lock'))) == 1)
        shell('rm lock/*')
        self.zk.sync('/lock')
        self.assertEqual(self.zk.get_children('/lock'), [])

    # -- trees of other programs --

    def nodes(self, root):
        """Returns the data of all nodes below the root, by relative path."""
        found, paths = {}, ['']
        while paths:
            path = paths.pop()
            found[path] = self.zk.get(root + path)[0]
            paths += [f'{path}/{child}' for child in self.zk.get_children(root + path)]
        return found

    def copied(self, tree):
        root = '/' + next(iter(tree)).split('/')[1]
        for path, data in tree.items():
            self.zk.ensure_path(path)
            self.zk.set(path, data)
        nodes = self.nodes(root)
        # Check how the mount shows each node.
        last = max(tree)
        self.appears(last)
        for path, data in nodes.items():
            if os.path.isdir(at(root + path)):
                children = os.listdir(at(root + path))
                self.assertEqual(DATA in children, data != b'', path)
                if data:
                    self.assertEqual(content(f'{root}{path}/{DATA}'), data)
            else:
                self.assertEqual(content(root + path), data)
        with tempfile.TemporaryDirectory() as outside:
            shell(f'cp -a .{root} .{root}-copy; tar -cf {outside}/tar .{root}; mkdir .{root}-tar'
                  f'; tar -xf {outside}/tar -C .{root}-tar; cp -a .{root} {outside}/; cp -a {outside}{root} .{root}-back'
                  f'; diff -r .{root} .{root}-copy; rsync -a --checksum -n -i .{root}/ .{root}-copy/ >{outside}/rsync'
                  f'; [ ! -s {outside}/rsync ]')
        self.zk.sync('/')
        for copy in (f'{root}-copy', f'{root}-tar{root}', f'{root}-back'):
            self.assertEqual(self.nodes(copy), nodes)
        shell(f'rm -r .{root} .{root}-copy .{root}-tar .{root}-back')
        self.zk.sync('/')
        self.assertIsNone(self.zk.exists(root))

    def test_tree_of_kafka(self):
        self.copied(KAFKA)

    def test_tree_of_clickhouse(self):
        self.copied(CLICKHOUSE)

    def test_tree_of_solr(self):
        self.copied(SOLR)


if __name__ == '__main__':
    unittest.main(argv=sys.argv[:1] + sys.argv[3:], verbosity=2)
