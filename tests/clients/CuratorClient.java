// SPDX-License-Identifier: Apache-2.0
//
// CuratorClient HOSTS: recipes of Apache Curator, two clients against each other. Prints each step; an exception or a
// wrong value ends it with status 1.

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicLong;
import org.apache.curator.framework.recipes.barriers.DistributedDoubleBarrier;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.cache.CuratorCacheListener;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreV2;
import org.apache.curator.framework.recipes.locks.Lease;
import org.apache.curator.framework.recipes.nodes.PersistentNode;
import org.apache.curator.retry.RetryNTimes;
import org.apache.zookeeper.CreateMode;

public final class CuratorClient {
    private static final int WAIT_S = 20;
    private static final int ROUNDS = 20;

    private static void check(boolean good, String what) {
        if (!good) {
            throw new IllegalStateException(what);
        }
    }

    private static void waitFor(Callable<Boolean> condition, String what) throws Exception {
        long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(WAIT_S);
        while (!condition.call()) {
            check(System.nanoTime() < end, "timed out waiting for: " + what);
            Thread.sleep(10); // poll
        }
    }

    private static CuratorFramework connect(String hosts) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.builder().connectString(hosts)
                .sessionTimeoutMs(10000).retryPolicy(new RetryNTimes(5, 200)).build();
        client.start();
        check(client.blockUntilConnected(WAIT_S, TimeUnit.SECONDS), "connected");
        return client;
    }

    /** Both add to one number that only the lock guards. */
    private static void mutex(CuratorFramework[] clients, ExecutorService threads) throws Exception {
        clients[0].create().creatingParentsIfNeeded().forPath("/curator/sum", "0".getBytes());
        List<Future<?>> all = new ArrayList<>();
        for (CuratorFramework client : clients) {
            all.add(threads.submit(() -> {
                InterProcessMutex mutex = new InterProcessMutex(client, "/curator/mutex");
                for (int i = 0; i < ROUNDS; i++) {
                    check(mutex.acquire(WAIT_S, TimeUnit.SECONDS), "the mutex");
                    client.sync().forPath("/curator/sum");
                    int sum = Integer.parseInt(new String(client.getData().forPath("/curator/sum")));
                    client.setData().forPath("/curator/sum", Integer.toString(sum + 1).getBytes());
                    mutex.release();
                }
                return null;
            }));
        }
        for (Future<?> one : all) {
            one.get(60, TimeUnit.SECONDS);
        }
        clients[0].sync().forPath("/curator/sum");
        String sum = new String(clients[0].getData().forPath("/curator/sum"));
        check(sum.equals(Integer.toString(2 * ROUNDS)), "sum " + sum);
    }

    private static void locks(CuratorFramework[] clients) throws Exception {
        InterProcessReadWriteLock first = new InterProcessReadWriteLock(clients[0], "/curator/rw");
        InterProcessReadWriteLock second = new InterProcessReadWriteLock(clients[1], "/curator/rw");
        check(first.readLock().acquire(WAIT_S, TimeUnit.SECONDS), "first reader");
        check(second.readLock().acquire(WAIT_S, TimeUnit.SECONDS), "second reader");
        second.readLock().release();
        check(!second.writeLock().acquire(200, TimeUnit.MILLISECONDS), "a writer beside a reader");
        first.readLock().release();
        check(second.writeLock().acquire(WAIT_S, TimeUnit.SECONDS), "the writer");
        second.writeLock().release();

        InterProcessSemaphoreV2 slots = new InterProcessSemaphoreV2(clients[0], "/curator/slots", 2);
        InterProcessSemaphoreV2 others = new InterProcessSemaphoreV2(clients[1], "/curator/slots", 2);
        Lease one = slots.acquire(WAIT_S, TimeUnit.SECONDS);
        Lease two = others.acquire(WAIT_S, TimeUnit.SECONDS);
        check(one != null && two != null, "two leases");
        check(others.acquire(200, TimeUnit.MILLISECONDS) == null, "a third lease of two");
        slots.returnLease(one);
        check(others.acquire(WAIT_S, TimeUnit.SECONDS) != null, "a lease that was returned");
    }

    /** The leader's client ends; the other one leads. */
    private static void leader(String hosts, CuratorFramework other) throws Exception {
        CuratorFramework client = connect(hosts);
        LeaderLatch first = new LeaderLatch(client, "/curator/leader", "first");
        LeaderLatch second = new LeaderLatch(other, "/curator/leader", "second");
        first.start();
        check(first.await(WAIT_S, TimeUnit.SECONDS), "the first leads");
        second.start();
        waitFor(() -> second.getParticipants().size() == 2, "two candidates");
        check(!second.hasLeadership(), "two leaders");
        client.close();
        check(second.await(WAIT_S, TimeUnit.SECONDS), "the second leads");
        second.close();
    }

    private static void cache(CuratorFramework[] clients) throws Exception {
        BlockingQueue<String> seen = new LinkedBlockingQueue<>();
        clients[0].create().creatingParentsIfNeeded().forPath("/curator/tree/a", "1".getBytes());
        clients[1].sync().forPath("/curator/tree");
        CuratorCache cache = CuratorCache.build(clients[1], "/curator/tree");
        cache.listenable().addListener(CuratorCacheListener.builder()
                .forCreates(node -> seen.add("created " + node.getPath()))
                .forChanges((old, node) -> seen.add("changed " + node.getPath()))
                .forDeletes(node -> seen.add("deleted " + node.getPath())).build());
        cache.start();
        expect(seen, "created /curator/tree");
        expect(seen, "created /curator/tree/a");
        clients[0].create().forPath("/curator/tree/a/b");
        expect(seen, "created /curator/tree/a/b");
        clients[0].setData().forPath("/curator/tree/a", "2".getBytes());
        expect(seen, "changed /curator/tree/a");
        clients[0].delete().deletingChildrenIfNeeded().forPath("/curator/tree/a");
        expect(seen, "deleted /curator/tree/a/b");
        expect(seen, "deleted /curator/tree/a");
        cache.close();
    }

    private static void expect(BlockingQueue<String> seen, String what) throws Exception {
        String event = seen.poll(WAIT_S, TimeUnit.SECONDS);
        check(what.equals(event), what + " wanted, got " + event);
    }

    /** A barrier that both have to reach, a counter, and a node that comes back when it is removed. */
    private static void others(CuratorFramework[] clients, ExecutorService threads) throws Exception {
        Future<Boolean> entered = threads.submit(() ->
                new DistributedDoubleBarrier(clients[0], "/curator/barrier", 2)
                        .enter(WAIT_S, TimeUnit.SECONDS));
        check(new DistributedDoubleBarrier(clients[1], "/curator/barrier", 2)
                .enter(WAIT_S, TimeUnit.SECONDS) && entered.get(), "the barrier");

        for (int i = 0; i < ROUNDS; i++) {
            check(new DistributedAtomicLong(clients[i % 2], "/curator/long", new RetryNTimes(5, 10))
                    .increment().succeeded(), "increment");
        }
        clients[0].sync().forPath("/curator/long");
        check(new DistributedAtomicLong(clients[0], "/curator/long", new RetryNTimes(5, 10)).get()
                .postValue() == ROUNDS, "the atomic number");

        PersistentNode node = new PersistentNode(clients[0], CreateMode.EPHEMERAL, false,
                "/curator/node", "here".getBytes());
        node.start();
        check(node.waitForInitialCreate(WAIT_S, TimeUnit.SECONDS), "the node");
        long zxid = clients[0].checkExists().forPath("/curator/node").getCzxid();
        clients[0].delete().forPath("/curator/node");
        waitFor(() -> clients[0].checkExists().forPath("/curator/node") != null
                && clients[0].checkExists().forPath("/curator/node").getCzxid() > zxid, "it again");
        node.close();
    }

    public static void main(String[] arguments) throws Exception {
        ExecutorService threads = Executors.newFixedThreadPool(2);
        CuratorFramework[] clients = {connect(arguments[0]), connect(arguments[0])};
        mutex(clients, threads);
        System.out.println("mutex");
        locks(clients);
        System.out.println("locks");
        leader(arguments[0], clients[1]);
        System.out.println("leader");
        cache(clients);
        System.out.println("cache");
        others(clients, threads);
        System.out.println("others");
        for (CuratorFramework client : clients) {
            client.close();
        }
        threads.shutdown();
    }
}
