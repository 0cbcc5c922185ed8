# SPDX-License-Identifier: Apache-2.0
#
# edits.py ADDRESS MOUNT SOCKET QUORUMCTL [TEST...]: what a ZooKeeper client sees when a mount, `put` or `restore` replaces its node.
import contextlib
import ctypes
import os
import queue
import random
import subprocess
import sys
import tempfile
import unittest

from jute import Session
from kazoo.exceptions import BadVersionError, NoAuthError, NotEmptyError
from kazoo.security import make_digest_acl
from support import WAIT_S, kazoo

ADDRESS, MOUNT, SOCKET, QUORUMCTL = sys.argv[1:5]
AT_FDCWD, RENAME_EXCHANGE = -100, 2


class Edits(unittest.TestCase):
    def setUp(self):
        self.zk = self.connect()
        self.top = '/' + self.id().rpartition('.')[2]
        self.zk.create(self.top)
        self.zk.create(self.top + '/mark', b'0')
        self.conf = self.top + '/conf'
        self.events = queue.Queue()
        local = tempfile.TemporaryDirectory()
        self.addCleanup(local.cleanup)
        self.local = local.name

    def connect(self, auth=None):
        client = kazoo(ADDRESS, auth, timeout=40)
        self.addCleanup(client.stop)
        return client

    def shell(self, command):
        """Runs a command in the test's directory of the mount. It can use `q` for quorumctl, $TOP and $LOCAL."""
        subprocess.run(['bash', '-ec', f'q() {{ "$Q" --server unix:{SOCKET} "$@" >/dev/null; }}; sync -d "$M"; cd "$M$TOP"; {command}'],
                       env=dict(os.environ, Q=QUORUMCTL, M=MOUNT, TOP=self.top, LOCAL=self.local), check=True)

    def events_of(self, command, client=None):
        """Returns what a data watch on `conf` reports for a command. The event of `mark` follows all others."""
        client = client or self.zk
        client.sync('/')
        client.exists(self.conf, watch=lambda event: self.events.put(event.type))
        client.get(self.top + '/mark', watch=lambda event: self.events.put('mark'))
        if callable(command):
            command()
        else:
            self.shell(command)
        self.zk.set(self.top + '/mark', b'1')
        return list(iter(lambda: self.events.get(timeout=WAIT_S), 'mark'))

    def expect_edit(self, command, data):
        before = self.zk.exists(self.conf)
        self.assertEqual(self.events_of(command), ['CHANGED'], command)
        found, after = self.zk.get(self.conf)
        self.assertEqual(found, data, command)
        self.assertGreater(after.version, before.version, command)
        self.assertGreater(after.mzxid, before.mzxid, command)
        with self.assertRaises((BadVersionError, NoAuthError)):
            self.zk.set(self.conf, b'stale', version=before.version)

    def expect_edits(self):
        self.expect_edit('sed -i s/1/2/ conf', b'2')
        self.expect_edit('printf 3 >$LOCAL/new; rsync --checksum $LOCAL/new conf', b'3')
        self.expect_edit('mv old conf', b'0')
        self.expect_edit('printf 4 >other; ln other link; mv link conf', b'4')
        self.expect_edit('printf 5 >$LOCAL/new; q put $LOCAL/new $TOP/conf', b'5')  # replaces the file, which has two names
        self.expect_edit('printf 6 >$LOCAL/new; q put $LOCAL/new $TOP/conf', b'6')

    def test_a_node_of_a_client_is_edited(self):
        self.zk.create(self.top + '/old', b'0')
        self.zk.create(self.conf, b'1')
        self.expect_edits()

    def test_a_file_of_a_mount_is_edited(self):
        self.shell('printf 0 >old; printf 1 >conf')
        self.expect_edits()

    def test_an_exchange_edits_both_files(self):
        def exchange():
            paths = [f'{MOUNT}{self.top}/{name}'.encode() for name in ('conf', 'other')]
            self.assertEqual(ctypes.CDLL(None).renameat2(AT_FDCWD, paths[0], AT_FDCWD, paths[1], RENAME_EXCHANGE), 0)
        self.shell('printf 1 >other; printf 2 >conf')
        self.expect_edit(exchange, b'1')
        self.expect_edit('printf 3 >conf', b'3')
        self.expect_edit(exchange, b'2')

    def test_a_mount_keeps_the_mzxid_of_the_data(self):
        self.shell('printf 0 >old; printf 1 >conf')
        mzxid = os.getxattr(f'{MOUNT}{self.top}/old', 'user.znode.mzxid')
        self.expect_edit('mv old conf', b'0')
        self.assertEqual(os.getxattr(MOUNT + self.conf, 'user.znode.mzxid'), mzxid)

    def test_a_name_that_disappears_is_deleted(self):
        for command in 'mv conf conf~; printf 2 >conf', 'printf 2 >$LOCAL/new; install -m 644 $LOCAL/new conf':
            self.shell('printf 1 >conf')
            self.assertEqual(self.events_of(command), ['DELETED'])

    def test_a_replaced_ephemeral_node_is_deleted(self):
        self.zk.create(self.conf, b'1', ephemeral=True)
        self.assertEqual(self.events_of('printf 2 >new; mv new conf'), ['DELETED'])

    def test_whoever_could_read_either_file_gets_the_event(self):
        self.shell('printf 1 >conf')
        for mode, events in (600, ['CHANGED']), (600, []), (644, ['CHANGED']):
            self.assertEqual(self.events_of(f'printf 2 >new; chmod {mode} new; mv new conf', self.connect()), events)

    def test_the_acl_of_the_replaced_node_counts(self):
        owner = self.connect('app:pw')
        owner.create(self.conf, b'1', acl=[make_digest_acl('app', 'pw', all=True)])
        self.assertEqual(self.events_of('sed -i s/1/2/ conf', owner), ['CHANGED'])

    def test_put_fills_an_empty_node(self):
        for data, command in ((b'', 'q put -r $LOCAL $TOP'), (None, 'q put $LOCAL/conf $TOP/conf')):
            self.zk.create(self.conf, data)
            self.expect_edit('printf 1 >$LOCAL/conf; chmod 755 $LOCAL; ' + command, b'1')
            self.shell('test -f conf')
            self.zk.delete(self.conf)

    def test_put_fills_an_empty_node_that_it_must_replace(self):
        self.zk.create(self.conf, b'')
        self.expect_edit('printf 1 >$LOCAL/conf; chmod 604 $LOCAL/conf; q put $LOCAL/conf $TOP/conf', b'1')
        self.shell('test "$(stat -c "%F %a" conf)" = "regular file 604"')

    def test_put_of_an_empty_file_leaves_an_empty_node_alone(self):
        self.zk.create(self.conf, b'')
        self.assertEqual(self.events_of('install -m 644 /dev/null $LOCAL/conf; q put $LOCAL/conf $TOP/conf'), [])
        self.shell('test -d conf')

    def test_put_does_not_fill_a_node_that_had_a_child(self):
        self.zk.create(self.conf + '/child', makepath=True)
        self.zk.delete(self.conf + '/child')
        self.shell('printf 1 >$LOCAL/conf; q put $LOCAL/conf $TOP/conf 2>&1 | grep -q "is a directory"')

    def remember(self):
        """Gives the directory a history, and returns the command that restores its present state."""
        self.shell('q history --keep 1d $TOP')
        self.zk.set(self.top + '/mark', b'1')
        return f'q restore --at {self.zk.exists(self.top + "/mark").mzxid} $TOP'

    def expect_restores(self):
        restore = self.remember()
        for edit in ('printf 2 >new; chmod 666 new; mv new conf', 'printf 2 >conf; chmod 666 conf', 'sed -i.bak s/1/2/ conf',
                     'mv conf conf~; printf 2 >conf; chmod 666 conf~; printf 3 >conf~', 'mv other conf', 'ln -f other conf',
                     'mv conf x; mv other conf; mv x other', 'ln -sf other conf', 'mv conf other; printf 2 >conf'):
            self.shell(edit)
            self.expect_edit(restore, b'1')
            self.shell('test "$(echo *) $(cat other) $(stat -c %a conf)" = "conf mark other 0 644"')

    def test_restore_edits_a_node_of_a_client(self):
        self.zk.create(self.top + '/other', b'0')
        self.zk.create(self.conf, b'1')
        self.expect_restores()

    def test_restore_edits_a_file_of_a_mount(self):
        self.shell('umask 22; printf 0 >other; printf 1 >conf')
        self.expect_restores()

    def test_restore_edits_a_file_whose_directory_was_replaced(self):
        self.conf = self.top + '/dir/conf'
        self.zk.create(self.conf, b'1', makepath=True)
        restore = self.remember()
        self.shell('mv dir dir.old; mkdir dir; printf 2 >dir/conf')
        self.expect_edit(restore, b'1')
        self.shell('test "$(echo *)" = "dir mark"')

    def test_restore_leaves_unrecorded_nodes_in_their_directory(self):
        self.shell('mkdir a b b/own; printf 1 >a/f; printf 2 >b/f; q history --none $TOP/b/own')
        restore = self.remember()
        self.shell(f'mv a a.old; mv b a; {restore}; sync -d "$M"; test "$(echo */*)" = "a/f b/f b/own"')

    def test_restore_brings_back_a_directory_whose_files_cannot_leave_its_quota(self):
        self.shell('mkdir app; printf 1 >app/f; printf 2 >app/g; q quota --nodes 100 $TOP/app')
        restore = self.remember()
        self.shell(f'mv app app.old; mkdir app; mv app.old/f app/; {restore}; sync -d "$M"; test "$(echo */*)" = "app/f app/g"')

    def test_restore_edits_a_node_that_was_emptied_and_opened(self):
        self.zk.create(self.conf, b'1')
        restore = self.remember()
        self.zk.set(self.conf, b'')
        self.shell('chmod 777 conf')
        self.expect_edit(restore, b'1')

    def test_restored_data_is_not_readable_under_the_old_permissions(self):
        self.shell('umask 77; printf secret >conf')
        restore = self.remember()
        self.shell('rm conf')
        self.zk.create(self.conf, b'public')
        with open(MOUNT + self.conf, 'rb') as opened:
            self.assertEqual(self.events_of(restore), ['CHANGED'])
            self.assertRaises(NoAuthError, self.zk.get, self.conf)
            self.shell('test "$(cat conf)" = secret')
            with contextlib.suppress(OSError):
                self.assertEqual(opened.read(), b'public')

    def test_restore_of_a_snapshot_edits_the_files_of_a_directory(self):
        self.conf = self.top + '/dir/conf'
        self.zk.create(self.conf, b'1', makepath=True)
        self.shell('q snapshot save $LOCAL/saved; printf 2 >dir/conf')
        self.expect_edit('q restore --replace $LOCAL/saved $TOP/dir', b'1')
        self.shell('printf 2 >dir/conf')
        self.expect_edit('q restore --replace $LOCAL/saved $TOP/dir/conf', b'1')

    def test_restore_after_random_renames_deletes_no_name_that_stays(self):
        draw = random.Random(os.environ.get('SEED', '1'))
        names = [f'{folder}/{name}' for folder in 'ab' for name in 'xyz']
        self.shell('mkdir a b; ' + '; '.join(f'printf {name} >{name}' for name in names[1:-1]))
        restore = self.remember()
        commands = ['mv {} {}', 'mv {} {}', 'ln -f {} {}', 'cp {} {}', 'rm {}', 'echo new >{}', 'chmod 666 {}', 'mv a c; mv b a; mv c b']
        for _ in range(int(os.environ.get('ROUNDS', '15'))):
            edit = '; '.join(draw.choice(commands).format(*draw.sample(names, 2)) + ' || true' for _ in range(5))
            self.shell(f'exec 2>/dev/null; {edit}')
            watcher = Session(ADDRESS)
            watcher.ask('addWatch', self.top, 1)
            before = {name: self.zk.get(f'{self.top}/{name}') for name in names[1:-1] if self.zk.exists(f'{self.top}/{name}')}
            self.shell(restore + '; sync -d "$M"; test "$(echo */*)" = "a/y a/z b/x b/y"')
            events = watcher.call('close')['events']
            for name in names[1:-1]:
                data, stat = self.zk.get(f'{self.top}/{name}')
                self.assertEqual(data, name.encode(), edit)
                if name in before:
                    self.assertNotIn(f'NodeDeleted {self.top}/{name}', events, edit)
                if name in before and before[name][0] != data:
                    self.assertIn(f'NodeDataChanged {self.top}/{name}', events, edit)
                    self.assertTrue(stat.version > before[name][1].version and stat.mzxid > before[name][1].mzxid, edit)

    def test_a_history_setting_gives_no_auth(self):
        self.zk.create(self.conf + '/child', makepath=True)
        self.shell('q history --keep 1d $TOP/conf')
        self.assertRaises(NotEmptyError, self.zk.delete, self.conf)
        self.zk.delete(self.conf + '/child')
        self.assertRaises(NoAuthError, self.zk.delete, self.conf)


unittest.main(argv=sys.argv[:1] + sys.argv[5:])
