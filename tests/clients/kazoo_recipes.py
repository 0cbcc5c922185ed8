# SPDX-License-Identifier: Apache-2.0
#
# kazoo_recipes.py HOSTS [TEST...]: runs each of kazoo's recipes with several clients that compete for the same thing.
import signal
import subprocess
import sys
import threading
import unittest

import jute
from kazoo.client import KazooState
from kazoo.exceptions import (BadVersionError, CancelledError, LockTimeout, NoAuthError, NodeExistsError,
                              NoNodeError, NotEmptyError, RolledBackError, RuntimeInconsistency)
from kazoo.protocol.states import EventType, WatchedEvent
from kazoo.recipe.barrier import Barrier, DoubleBarrier
from kazoo.recipe.cache import TreeCache, TreeEvent
from kazoo.recipe.party import Party, ShallowParty
from kazoo.recipe.queue import LockingQueue, Queue
from kazoo.recipe.watchers import PatientChildrenWatch
from kazoo.security import make_digest_acl
from support import WAIT_S, kazoo, wait_until

HOSTS = sys.argv[1]
FROZEN = '--frozen'


class Recipes(unittest.TestCase):
    """Clients use different servers, so a client calls sync before it reads another's writes."""

    def setUp(self):
        self.clients, self.threads = [], []
        self.root = '/kazoo-' + self.id().rpartition('.')[2]
        self.zk = self.client()
        self.zk.delete(self.root, recursive=True)

    def tearDown(self):
        for client in self.clients:
            client.stop()
            client.close()
        self.join()

    def client(self, auth=None):
        """Returns a new client with a session of its own."""
        self.clients.append(kazoo(HOSTS, auth))
        return self.clients[-1]

    def start(self, target, *arguments):
        thread = threading.Thread(target=target, args=arguments)
        self.threads.append(thread)
        thread.start()
        return thread

    def three(self, target):
        """Three threads with a client each."""
        for number in range(3):
            self.start(target, self.client(), number)

    def join(self):
        for thread in self.threads:
            thread.join(WAIT_S)
            self.assertFalse(thread.is_alive())

    # -- data --

    def test_data(self):
        zk = self.zk
        self.assertEqual(zk.create(self.root, b'1', makepath=True), self.root)
        data, stat = zk.get(self.root)
        self.assertEqual((data, stat.version, stat.dataLength), (b'1', 0, 1))
        self.assertEqual(zk.set(self.root, b'22', 0).version, 1)
        with self.assertRaises(BadVersionError):
            zk.set(self.root, b'3', 0)
        path, stat = zk.create(f'{self.root}/s-', sequence=True, ephemeral=True, include_data=True)
        self.assertEqual((path, stat.ephemeralOwner), (f'{self.root}/s-0000000000', zk.client_id[0]))
        zk.create(f'{self.root}/a/b/c', makepath=True)
        self.assertEqual(sorted(zk.get_children(self.root)), ['a', 's-0000000000'])
        with self.assertRaises(NotEmptyError):
            zk.delete(f'{self.root}/a')
        with self.assertRaises(NodeExistsError):
            zk.create(f'{self.root}/a')
        self.assertIsNone(zk.exists(f'{self.root}/none'))
        zk.sync(self.root)
        zk.delete(f'{self.root}/a', recursive=True)
        results = [zk.create_async(f'{self.root}/n{i}', b'x' * i) for i in range(500)]
        self.assertEqual([r.get(WAIT_S) for r in results], [f'{self.root}/n{i}' for i in range(500)])
        self.assertEqual(zk.get(f'{self.root}/n499')[1].dataLength, 499)

    def test_acl(self):
        owner, other = self.client('ann:secret'), self.client()
        owner.create(self.root, b'1', acl=[make_digest_acl('ann', 'secret', all=True)])
        other.sync(self.root)
        with self.assertRaises(NoAuthError):
            other.get(self.root)
        self.assertEqual(owner.get(self.root)[0], b'1')
        other.add_auth('digest', 'ann:secret')
        self.assertEqual(other.get(self.root)[0], b'1')
        acls, stat = owner.get_acls(self.root)
        self.assertEqual([(a.perms, a.id.scheme) for a in acls], [(31, 'digest')])
        self.assertEqual(stat.aversion, 0)
        owner.delete(self.root)

    def test_transaction(self):
        self.zk.create(self.root)
        transaction = self.zk.transaction()
        transaction.create(f'{self.root}/a', b'1')
        transaction.set_data(f'{self.root}/a', b'2')
        transaction.check(f'{self.root}/a', 1)
        transaction.create(f'{self.root}/b')
        transaction.delete(f'{self.root}/b')
        results = transaction.commit()
        self.assertEqual(results[0], f'{self.root}/a')
        self.assertEqual(results[1].version, 1)
        transaction = self.zk.transaction()
        transaction.create(f'{self.root}/c')
        transaction.check(f'{self.root}/a', 7)
        transaction.create(f'{self.root}/d')
        results = transaction.commit()
        self.assertEqual([type(r) for r in results],
                         [RolledBackError, BadVersionError, RuntimeInconsistency])
        self.assertEqual(self.zk.get_children(self.root), ['a'])

    # -- recipes --

    def exclusive(self, lock_of):
        """Lets three clients take the lock ten times each, and returns the largest number of holders."""
        inside, most, entries = [], [0], [0]

        def work(client, number):
            lock = lock_of(client, number)
            for _ in range(10):
                with lock:
                    inside.append(number)
                    most[0] = max(most[0], len(inside))
                    entries[0] += 1
                    client.exists('/')
                    inside.remove(number)
        self.three(work)
        self.join()
        self.assertEqual(entries[0], 30)
        return most[0]

    def test_lock(self):
        self.assertEqual(self.exclusive(lambda c, n: c.Lock(self.root, f'client {n}')), 1)
        holder, waiter = self.client(), self.client()
        lock, second = holder.Lock(self.root, 'holder'), waiter.Lock(self.root, 'waiter')
        self.assertTrue(lock.acquire())
        self.assertFalse(second.acquire(blocking=False))
        with self.assertRaises(LockTimeout):
            second.acquire(timeout=0.2)
        wait_until(lambda: lock.contenders() == ['holder'])
        # One waiter is cancelled. Another waiter gets the lock when the holder's session ends.
        cancelled = []

        def wait():
            try:
                second.acquire()
            except CancelledError:
                cancelled.append(True)
        thread = self.start(wait)
        wait_until(lambda: lock.contenders() == ['holder', 'waiter'])
        second.cancel()
        thread.join(WAIT_S)
        self.assertEqual(cancelled, [True])
        third = waiter.Lock(self.root, 'third')
        thread = self.start(third.acquire)
        wait_until(lambda: len(lock.contenders()) == 2)
        holder.stop()
        thread.join(WAIT_S)
        self.assertTrue(third.is_acquired)

    def test_read_write_lock(self):
        readers = [self.client().ReadLock(self.root, f'reader {n}') for n in range(2)]
        writer = self.client().WriteLock(self.root, 'writer')
        for reader in readers:
            self.assertTrue(reader.acquire(timeout=WAIT_S))
        self.assertFalse(writer.acquire(blocking=False))
        readers[0].release()
        thread = self.start(writer.acquire)
        wait_until(lambda: len(self.zk.get_children(self.root)) == 2)
        readers[1].release()
        thread.join(WAIT_S)
        self.assertTrue(writer.is_acquired)
        self.assertFalse(readers[0].acquire(blocking=False))
        writer.release()
        self.assertTrue(readers[0].acquire(timeout=WAIT_S))
        self.assertEqual(self.exclusive(lambda c, n: c.WriteLock(self.root + '-w')), 1)

    def test_semaphore(self):
        self.assertLessEqual(self.exclusive(lambda c, n: c.Semaphore(self.root, f'{n}', 2)), 2)
        first, second, third = (self.client().Semaphore(self.root, max_leases=2) for _ in range(3))
        self.assertTrue(first.acquire() and second.acquire())
        self.assertFalse(third.acquire(blocking=False))
        first.client.sync(self.root)
        self.assertEqual(len(first.lease_holders()), 2)
        first.release()
        self.assertTrue(third.acquire(timeout=WAIT_S))

    def test_election(self):
        leaders, ends = [], [threading.Event() for _ in range(3)]

        def lead(number):
            leaders.append(number)
            self.assertTrue(ends[number].wait(WAIT_S))

        def work(client, number):
            client.Election(self.root, f'candidate {number}').run(lead, number)
        self.three(work)
        wait_until(lambda: len(self.zk.Election(self.root).contenders()) == 3)
        for count in range(1, 4):
            wait_until(lambda: len(leaders) == count)
            ends[leaders[-1]].set()
        self.join()
        self.assertEqual(sorted(leaders), [0, 1, 2])

    def test_queue(self):
        queue, taken = Queue(self.zk, self.root), []
        for n in range(30):
            queue.put(b'%d' % n, priority=50 if n % 2 else 100)
        self.assertEqual(len(queue), 30)

        def work(client, _):
            own = Queue(client, self.root)
            while (item := own.get()) is not None:
                taken.append(int(item))
        self.three(work)
        self.join()
        self.assertEqual(sorted(taken), list(range(30)))
        self.zk.sync(self.root)
        self.assertEqual(len(queue), 0)

    def test_locking_queue(self):
        queue, taken = LockingQueue(self.zk, self.root), []
        queue.put_all([b'%d' % n for n in range(12)])

        def work(client, _):
            own = LockingQueue(client, self.root)
            while (item := own.get(timeout=1)) is not None:
                taken.append(int(item))
                self.assertTrue(own.holds_lock() and own.consume())
        self.three(work)
        self.join()
        self.assertEqual(sorted(taken), list(range(12)))

    def test_barrier(self):
        barrier, passed = Barrier(self.zk, self.root), []
        barrier.create()
        self.three(lambda client, n: passed.append(Barrier(client, self.root).wait(WAIT_S)))
        self.assertFalse(Barrier(self.zk, self.root).wait(0.2))
        self.assertEqual(passed, [])
        self.assertTrue(barrier.remove())
        self.join()
        self.assertEqual(passed, [True] * 3)

    def test_double_barrier(self):
        steps, inside = [], threading.Barrier(3)

        def work(client, number):
            barrier = DoubleBarrier(client, self.root, 3)
            steps.append('comes')
            barrier.enter()
            steps.append('in')
            inside.wait(WAIT_S)  # in kazoo a client that checks after the first has left waits for ever
            steps.append('goes')
            barrier.leave()
            steps.append('out')
        self.three(work)
        self.join()
        self.assertEqual(steps, ['comes'] * 3 + ['in'] * 3 + ['goes'] * 3 + ['out'] * 3)

    def test_party(self):
        for kind, name in ((Party, 'deep'), (ShallowParty, 'shallow')):
            root = f'{self.root}/{name}'
            members = [kind(self.client(), root, f'member-{n}') for n in range(3)]
            for member in members:
                member.join()
            wait_until(lambda: len(members[0]) == 3)
            self.assertEqual(sorted(members[0]), [f'member-{n}' for n in range(3)])
            members[0].leave()
            wait_until(lambda: len(members[2]) == 2)
            self.clients[-2].stop()
            wait_until(lambda: list(members[2]) == ['member-2'])

    def test_counter(self):
        def work(client, _):
            counter = client.Counter(self.root, default=100)
            for _ in range(10):
                counter += 1
                counter -= 3
        self.three(work)
        self.join()
        self.zk.sync(self.root)
        self.assertEqual(self.zk.Counter(self.root, default=100).value, 40)

    def test_data_watch(self):
        seen = []
        self.zk.DataWatch(self.root)(lambda data, stat, event: seen.append(
            (data, event and event.type)))
        other = self.client()
        for change in (lambda: other.create(self.root, b'1'), lambda: other.set(self.root, b'2'),
                       lambda: other.delete(self.root), lambda: other.create(self.root, b'3')):
            count = len(seen)
            change()
            wait_until(lambda: len(seen) > count)
        self.assertEqual(seen, [(None, None), (b'1', EventType.CREATED), (b'2', EventType.CHANGED),
                                (None, EventType.DELETED), (b'3', EventType.CREATED)])

    def test_children_watch(self):
        self.zk.create(self.root)
        seen, other = [], self.client()
        self.zk.ChildrenWatch(self.root)(lambda children: seen.append(sorted(children)))
        for n in range(5):
            other.create(f'{self.root}/{n}', ephemeral=True)
            wait_until(lambda: seen and len(seen[-1]) == n + 1)
        other.stop()
        wait_until(lambda: seen[-1] == [])
        self.assertEqual(PatientChildrenWatch(self.zk, self.root, 0.2).start().get(WAIT_S)[0], [])

    def test_tree_cache(self):
        cache, events = TreeCache(self.zk, self.root), []
        self.zk.create(f'{self.root}/a/b', b'1', makepath=True)
        cache.listen(lambda event: events.append(event.event_type))
        cache.start()
        wait_until(lambda: TreeEvent.INITIALIZED in events)
        self.assertEqual(cache.get_data(f'{self.root}/a/b').data, b'1')
        other = self.client()
        other.set(f'{self.root}/a/b', b'2')
        other.create(f'{self.root}/a/c/d', b'3', makepath=True)
        wait_until(lambda: cache.get_data(f'{self.root}/a/c/d') is not None)
        wait_until(lambda: cache.get_data(f'{self.root}/a/b').data == b'2')
        other.delete(f'{self.root}/a', recursive=True)
        wait_until(lambda: cache.get_children(self.root) == frozenset())
        wait_until(lambda: TreeEvent.NODE_REMOVED in events)
        cache.close()

    def test_partitioner(self):
        partitioners = [self.client().SetPartitioner(self.root, range(12), identifier=f'{n}', time_boundary=0.3)
                        for n in range(2)]

        def all_acquired():
            for p in partitioners:
                if p.release:
                    p.release_set()
                elif p.allocating:
                    p.wait_for_acquire(0.1)
                elif p.failed:
                    raise AssertionError('the partition failed')
            return all(p.acquired for p in partitioners)
        wait_until(all_acquired)
        shares = [list(p) for p in partitioners]
        self.assertEqual(sorted(shares[0] + shares[1]), list(range(12)))
        self.assertEqual({len(share) for share in shares}, {6})
        partitioners.pop().finish()
        wait_until(lambda: all_acquired() and len(list(partitioners[0])) == 12)

    # -- sessions --

    def test_session_is_ended_by_another(self):
        """Any client that knows the id and password may end a session; kazoo then opens a new one."""
        states, seen = [], []
        zk = self.client()
        zk.add_listener(states.append)
        session, password = zk.client_id
        zk.create(self.root, ephemeral=True)
        zk.DataWatch(f'{self.root}-watched')(lambda data, stat: seen.append(data))

        def end_it():
            thief = jute.Connection(HOSTS.partition(',')[0])
            try:
                if thief.connect(session=session, password=password)['session'] != session:
                    return True  # it was ended, by the attempt before
                thief.send(1, 'close', ())
                thief.receive()
                return True
            except jute.Closed:
                return False  # kazoo has come back to it in between
            finally:
                thief.close()
        wait_until(end_it)
        wait_until(lambda: KazooState.LOST in states and states[-1] == KazooState.CONNECTED)
        self.assertNotEqual(zk.client_id[0], session)
        with self.assertRaises(NoNodeError):
            zk.get(self.root)
        # The watcher lives on in the new session.
        self.zk.create(f'{self.root}-watched', b'new')
        wait_until(lambda: seen[-1:] == [b'new'])
        self.zk.delete(f'{self.root}-watched')

    def test_session_expires(self):
        """A process is frozen for longer than its session timeout."""
        frozen = subprocess.Popen([sys.executable, __file__, HOSTS, FROZEN, self.root],
                                  stdout=subprocess.PIPE, text=True)
        try:
            self.assertEqual(frozen.stdout.readline(), 'CONNECTED\n')
            gone = threading.Event()
            self.zk.sync(self.root)
            self.assertIsNotNone(self.zk.exists(self.root, watch=lambda _: gone.set()))
            frozen.send_signal(signal.SIGSTOP)
            self.assertTrue(gone.wait(WAIT_S))
            self.assertIsNone(self.zk.exists(self.root))
            frozen.send_signal(signal.SIGCONT)
            # As kazoo notices it: SUSPENDED, LOST, or both.
            states = list(iter(lambda: frozen.stdout.readline().strip(), 'CONNECTED'))
            self.assertIn(states, (['SUSPENDED', 'LOST'], ['SUSPENDED'], ['LOST']))
        finally:
            frozen.kill()
            frozen.communicate()

    def test_an_event_comes_before_the_new_data(self):
        """No client sees new data before the event of a watch that it set on the old."""
        self.zk.create(self.root, b'0')
        watcher = self.client()
        events = []
        for n in range(1, 50):
            events.clear()
            watcher.get(self.root, watch=events.append)
            self.zk.set(self.root, b'%d' % n)
            while watcher.get(self.root)[0] != b'%d' % n:
                pass
            wait_until(lambda: events)
            self.assertEqual(events[0], WatchedEvent(EventType.CHANGED, 'CONNECTED', self.root))


def freeze(path):
    """The process of test_session_expires: prints the states of its session until it is killed."""
    zk = kazoo(HOSTS, timeout=4)
    zk.create(path, ephemeral=True)
    print('CONNECTED', flush=True)
    zk.add_listener(lambda state: print(state, flush=True))
    signal.pause()


if __name__ == '__main__':
    if sys.argv[2:3] == [FROZEN]:
        freeze(sys.argv[3])
    unittest.main(argv=sys.argv[:1] + sys.argv[2:], verbosity=2)
