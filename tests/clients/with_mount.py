# SPDX-License-Identifier: Apache-2.0
#
# with_mount.py HOSTS MOUNT [TEST...]: a ZooKeeper client and a mount share one tree. Each sees the other's changes and
# gets their events.
import errno
import os
import queue
import subprocess
import sys
import tempfile
import threading
import unittest

import jute
from kazoo.exceptions import BadArgumentsError, NoAuthError, NoChildrenForEphemeralsError, NotEmptyError
from kazoo.protocol.states import EventType
from kazoo.security import make_digest_acl
from support import WAIT_S, kazoo, wait_until

HOSTS, MOUNT = sys.argv[1:3]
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


class Inotify:
    """Collects the lines of inotifywait for a folder of the mount."""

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


class WithMount(unittest.TestCase):
    def setUp(self):
        self.zk = kazoo(HOSTS)
        self.events = queue.Queue()
        self.watchers = []

    def tearDown(self):
        for watcher in self.watchers:
            watcher.stop()
        self.zk.stop()
        self.zk.close()

    def in_mount(self, command):
        """Runs a shell command in the mount, and waits until the client's replica has its changes."""
        shell(command)
        self.zk.sync('/')

    def create(self, path, *arguments, **options):
        """Creates a node by the client, and waits until the mount shows it."""
        self.zk.create(path, *arguments, **options)
        self.appears(path)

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

    def test_an_attribute_names_the_last_writer(self):
        self.create('/written', b'a')
        writer = os.getxattr(at('/written'), 'user.znode.writer').decode()
        self.assertRegex(writer, r'^20\S+Z 127\.0\.0\.1(:[0-9]+)? - ZooKeeper client$')
        self.in_mount('echo b >written')
        self.zk.set('/written', b'c')
        wait_until(lambda: content('/written') == b'c')
        self.assertIn(' - ', os.getxattr(at('/written'), 'user.znode.writer').decode())

    def test_node_of_a_client_is_a_file(self):
        self.create('/file', b'hello\n')
        self.assertEqual(content('/file'), b'hello\n')
        self.assertEqual(os.stat(at('/file')).st_size, 6)
        self.zk.set('/file', b'other\n')
        wait_until(lambda: content('/file') == b'other\n')
        self.zk.delete('/file')
        wait_until(lambda: not os.path.exists(at('/file')))

    def test_data_and_children_of_one_node(self):
        self.create('/both')
        self.assertTrue(os.path.isdir(at('/both')))
        self.create('/both/leaf', b'x')
        self.assertEqual(os.listdir(at('/both')), ['leaf'])
        self.zk.set('/both', b'both')
        self.appears(f'/both/{DATA}')
        self.assertEqual(sorted(os.listdir(at('/both'))), [DATA, 'leaf'])
        self.assertEqual(content(f'/both/{DATA}'), b'both')
        self.in_mount(f'echo changed >both/{DATA}')
        self.assertEqual(self.zk.get('/both')[0], b'changed\n')
        self.in_mount(f'rm both/{DATA}; rm both/leaf')
        self.assertEqual((self.zk.get('/both')[0], self.zk.get_children('/both')), (b'', []))
        self.in_mount('rmdir both')
        self.assertIsNone(self.zk.exists('/both'))

    def test_files_of_the_mount_are_nodes(self):
        self.in_mount('umask 0; mkdir -p made/deep; echo text >made/file; ln -s file made/link; mkfifo made/fifo')
        self.assertEqual(sorted(self.zk.get_children('/made')), ['deep', 'fifo', 'file', 'link'])
        data, stat = self.zk.get('/made/file')
        self.assertEqual((data, stat.dataLength, stat.ephemeralOwner), (b'text\n', 5, 0))
        self.assertEqual(stat.mtime // 1000, int(os.stat(at('/made/file')).st_mtime))
        for path in ('/made/file', '/made/link'):
            with self.assertRaises(NoChildrenForEphemeralsError):
                self.zk.create(path + '/child')
        self.create('/made/deep/by-a-client', b'1')
        with self.assertRaises(NotEmptyError):
            self.zk.delete('/made/deep')
        self.zk.delete('/made/deep', recursive=True)
        wait_until(lambda: not os.path.exists(at('/made/deep')))

    def test_a_protected_node_is_closed_to_other_users(self):
        self.create('/secret', b's', acl=[make_digest_acl('ann', 'secret', all=True)])
        self.assertEqual(os.stat(at('/secret')).st_mode & 0o077, 0)
        with self.assertRaises(NoAuthError):
            self.zk.get('/secret')

    # -- events --

    def test_echo_fires_a_watch(self):
        self.create('/watched', b'')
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

    def test_a_rename_deletes_and_creates_all_nodes_below(self):
        self.in_mount('mkdir -p old/deep; echo x >old/deep/leaf')
        self.zk.get('/old/deep/leaf', watch=self.events.put)
        self.zk.exists('/renamed/deep/leaf', watch=self.events.put)
        shell('mv old renamed')
        seen = [self.events.get(timeout=WAIT_S) for _ in range(2)]
        self.assertEqual([(e.type, e.path) for e in seen],
                         [(EventType.DELETED, '/old/deep/leaf'), (EventType.CREATED, '/renamed/deep/leaf')])
        self.assertEqual(self.zk.get('/renamed/deep/leaf')[0], b'x\n')

    def test_a_rename_fires_the_watch_of_a_client_that_was_away(self):
        self.in_mount('echo 1 >published; echo 2 >published.new')
        seen = self.zk.exists('/').pzxid
        self.in_mount('mv published.new published')
        back = jute.Session(HOSTS, zxid=seen)
        back.send(('setWatches', (seen, ['/published'], [], [])))
        self.assertEqual(back.event(), 'NodeDataChanged /published')
        back.connection.close()

    def test_a_linked_node_is_at_each_path(self):
        self.create('/plain', b'one')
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
        self.in_mount('echo x >plain')
        self.zk.get('/plain', watch=self.events.put)
        self.zk.get_children('/', watch=self.events.put)
        version = self.zk.get('/plain')[1].version
        self.in_mount('chmod 604 plain; touch -a plain')
        self.assertEqual(self.zk.get('/plain')[1].version, version)
        self.assertTrue(self.events.empty())
        shell('echo y >plain')
        self.expect_event(EventType.CHANGED, '/plain')

    def test_changes_of_a_client_fire_inotify(self):
        self.in_mount('mkdir -m 777 seen')
        inotify = self.inotify('/seen')
        self.zk.create('/seen/node', b'1')
        inotify.until('CREATE node')
        self.zk.set('/seen/node', b'2')
        inotify.until('MODIFY node')
        self.zk.delete('/seen/node')
        inotify.until('DELETE node')
        self.zk.create('/seen/session', b'e', ephemeral=True)
        inotify.until('CREATE session')
        # An ephemeral node without data is shown as a directory, but can have no children.
        self.zk.create('/seen/empty', b'', ephemeral=True)
        inotify.until('CREATE,ISDIR empty')
        for make in os.mkdir, os.mkfifo, lambda path: open(path, 'x'):
            with self.assertRaises(PermissionError) as refused:
                make(at('/seen/empty/x'))
            self.assertEqual(refused.exception.errno, errno.EPERM)
        self.zk.stop()
        inotify.until('DELETE session')

    def test_a_directory_that_becomes_a_file_is_deleted_and_created(self):
        self.in_mount('mkdir -m 777 outer')
        self.create('/outer/both')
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

    def test_a_node_that_had_children_stays_a_directory(self):
        self.in_mount('mkdir -m 777 kept')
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

    def test_names_that_zookeeper_forbids_are_escaped(self):
        names = {b'caf\xe9': 'caf%e9', b'a\nb': 'a%0ab', '\N{GRINNING FACE}'.encode(): '%f0%9f%98%80',
                 b'100%': '100%', 'caf\xe9'.encode(): 'caf\xe9', b'sp ace;"': 'sp ace;"'}
        top = os.fsencode(at('/names'))
        self.create('/names')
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

    def test_reserved_names_of_a_mount_are_refused(self):
        self.zk.create('/reserved')
        for name in DATA, '.quorumfs':
            with self.assertRaises(BadArgumentsError):
                self.zk.create(f'/reserved/{name}')
        self.create('/reserved/child')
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
        self.in_mount('rm lock/*')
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
        self.in_mount(f'rm -r .{root} .{root}-copy .{root}-tar .{root}-back')
        self.assertIsNone(self.zk.exists(root))

    def test_tree_of_kafka(self):
        self.copied(KAFKA)

    def test_tree_of_clickhouse(self):
        self.copied(CLICKHOUSE)

    def test_tree_of_solr(self):
        self.copied(SOLR)


if __name__ == '__main__':
    unittest.main(argv=sys.argv[:1] + sys.argv[3:], verbosity=2)
