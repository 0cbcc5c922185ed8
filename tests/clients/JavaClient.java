// SPDX-License-Identifier: Apache-2.0
//
// JavaClient HOSTS: uses all functions of ZooKeeper's Java client. Prints each step; an exception or a wrong value ends
// it with status 1.

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Op;
import org.apache.zookeeper.OpResult;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.Watcher.Event.EventType;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.ZooDefs.Ids;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.data.Stat;

public final class JavaClient {
    private static final int WAIT_S = 20;
    private static final int SESSION_TIMEOUT_MS = 10000;
    private static final int ASYNC_COUNT = 500;

    /** A session and the events that came for it. */
    private static final class Session implements Watcher {
        final BlockingQueue<WatchedEvent> events = new LinkedBlockingQueue<>();
        final CountDownLatch connected = new CountDownLatch(1);
        final ZooKeeper zk;

        Session(String hosts) throws Exception {
            zk = new ZooKeeper(hosts, SESSION_TIMEOUT_MS, this);
            check(connected.await(WAIT_S, TimeUnit.SECONDS), "connected");
        }

        @Override
        public void process(WatchedEvent event) {
            if (event.getType() != EventType.None) {
                events.add(event);
            } else if (event.getState() == KeeperState.SyncConnected) {
                connected.countDown();
            }
        }

        /** Makes the changes of the other session visible in this one. */
        void sync() throws Exception {
            CountDownLatch done = new CountDownLatch(1);
            zk.sync("/", (code, path, context) -> done.countDown(), null);
            check(done.await(WAIT_S, TimeUnit.SECONDS), "sync");
        }

        void expect(EventType type, String path) throws Exception {
            WatchedEvent event = events.poll(WAIT_S, TimeUnit.SECONDS);
            check(event != null && event.getType() == type && path.equals(event.getPath()),
                    type + " " + path + " wanted, got " + event);
        }

        void expectNone() {
            check(events.isEmpty(), "no event wanted, got " + events.peek());
        }
    }

    private interface Call {
        void run() throws Exception;
    }

    private static void check(boolean holds, String what) {
        if (!holds) {
            throw new AssertionError(what);
        }
    }

    private static void fails(KeeperException.Code code, Call call) throws Exception {
        try {
            call.run();
        } catch (KeeperException e) {
            check(e.code() == code, code + " wanted, got " + e.code());
            return;
        }
        throw new AssertionError(code + " wanted, got success");
    }

    private static String create(ZooKeeper zk, String path, CreateMode mode) throws Exception {
        return zk.create(path, null, Ids.OPEN_ACL_UNSAFE, mode);
    }

    private static void data(Session one) throws Exception {
        ZooKeeper zk = one.zk;
        Stat stat = new Stat();
        zk.create("/java", "1".getBytes(), Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT, stat);
        check(stat.getCzxid() == stat.getMzxid() && stat.getVersion() == 0, "stat of the create");
        fails(KeeperException.Code.NODEEXISTS, () -> create(zk, "/java", CreateMode.PERSISTENT));
        fails(KeeperException.Code.NONODE, () -> create(zk, "/no/java", CreateMode.PERSISTENT));
        check(create(zk, "/java/s-", CreateMode.PERSISTENT_SEQUENTIAL).equals("/java/s-0000000000"),
                "first of a sequence");
        check(create(zk, "/java/s-", CreateMode.EPHEMERAL_SEQUENTIAL).equals("/java/s-0000000001"),
                "second of a sequence");
        fails(KeeperException.Code.NOCHILDRENFOREPHEMERALS,
                () -> create(zk, "/java/s-0000000001/x", CreateMode.PERSISTENT));
        check(zk.exists("/java/s-0000000001", false).getEphemeralOwner() == zk.getSessionId(), "owner");
        check(zk.setData("/java", "22".getBytes(), 0).getVersion() == 1, "version");
        fails(KeeperException.Code.BADVERSION, () -> zk.setData("/java", null, 0));
        check(new String(zk.getData("/java", false, stat)).equals("22"), "data");
        check(stat.getNumChildren() == 2 && stat.getCversion() == 2, "children in the stat");
        create(zk, "/java/container", CreateMode.CONTAINER);
        zk.create("/java/ttl", null, Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT_WITH_TTL, stat, 3600000);
        List<String> children = zk.getChildren("/java", false);
        Collections.sort(children);
        check(children.equals(Arrays.asList("container", "s-0000000000", "s-0000000001", "ttl")),
                "children " + children);
        check(zk.getAllChildrenNumber("/java") == 4, "number of all children");
        check(zk.getEphemerals("/java").equals(Arrays.asList("/java/s-0000000001")), "ephemerals");
        System.out.println("data");
    }

    private static void access(Session one, Session other) throws Exception {
        one.zk.addAuthInfo("digest", "ann:secret".getBytes());
        one.zk.create("/java/acl", null, Ids.CREATOR_ALL_ACL, CreateMode.PERSISTENT);
        other.sync();
        fails(KeeperException.Code.NOAUTH, () -> other.zk.getData("/java/acl", false, null));
        fails(KeeperException.Code.INVALIDACL, () -> other.zk.setACL("/java", Ids.CREATOR_ALL_ACL, -1));
        Stat stat = new Stat();
        check(one.zk.getACL("/java/acl", stat).get(0).getId().getScheme().equals("digest"), "scheme");
        check(one.zk.setACL("/java/acl", Ids.READ_ACL_UNSAFE, 0).getAversion() == 1, "aversion");
        other.sync();
        other.zk.getData("/java/acl", false, null);
        check(one.zk.whoAmI().stream().anyMatch(info -> info.getUser().equals("ann")), "whoAmI");
        System.out.println("access");
    }

    private static void asynchronous(Session one) throws Exception {
        AtomicInteger good = new AtomicInteger();
        CountDownLatch answers = new CountDownLatch(2 * ASYNC_COUNT);
        for (int i = 0; i < ASYNC_COUNT; i++) {
            byte[] bytes = new byte[i];
            one.zk.create("/java/a" + i, bytes, Ids.OPEN_ACL_UNSAFE, CreateMode.EPHEMERAL,
                    (code, path, context, name) -> {
                        if (code == 0 && name.equals(path)) {
                            good.incrementAndGet();
                        }
                        answers.countDown();
                    }, null);
            one.zk.getData("/java/a" + i, false, (code, path, context, data, stat) -> {
                if (code == 0 && data.length == bytes.length && stat.getDataLength() == data.length) {
                    good.incrementAndGet();
                }
                answers.countDown();
            }, null);
        }
        check(answers.await(WAIT_S, TimeUnit.SECONDS), "all answers");
        check(good.get() == 2 * ASYNC_COUNT, good + " good answers");
        System.out.println("asynchronous");
    }

    private static void multi(Session one) throws Exception {
        ZooKeeper zk = one.zk;
        List<OpResult> results = zk.multi(Arrays.asList(
                Op.create("/java/m", "1".getBytes(), Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT),
                Op.setData("/java/m", "2".getBytes(), 0),
                Op.check("/java/m", 1),
                Op.create("/java/m/c", null, Ids.OPEN_ACL_UNSAFE, CreateMode.CONTAINER),
                Op.delete("/java/m/c", 0)));
        check(((OpResult.CreateResult) results.get(0)).getPath().equals("/java/m"), "path of a result");
        check(((OpResult.SetDataResult) results.get(1)).getStat().getVersion() == 1, "stat of a result");
        try {
            zk.multi(Arrays.asList(Op.delete("/java/m", 1), Op.check("/java/none", 1), Op.delete("/java", 1)));
            throw new AssertionError("the multi must fail");
        } catch (KeeperException.NoNodeException e) {
            List<Integer> codes = new ArrayList<>();
            for (OpResult result : e.getResults()) {
                codes.add(((OpResult.ErrorResult) result).getErr());
            }
            check(codes.equals(Arrays.asList(0, -101, -2)), "results " + codes);
        }
        zk.transaction().setData("/java/m", "3".getBytes(), 1).delete("/java/m", 2).commit();
        results = zk.multi(Arrays.asList(Op.getData("/java"), Op.getChildren("/none")));
        check(new String(((OpResult.GetDataResult) results.get(0)).getData()).equals("22"), "data read");
        check(((OpResult.ErrorResult) results.get(1)).getErr() == -101, "error of a read");
        System.out.println("multi");
    }

    private static void watches(Session one, Session other) throws Exception {
        create(one.zk, "/java/w", CreateMode.PERSISTENT);
        one.zk.getChildren("/java/w", true);
        one.zk.exists("/java/w/x", true);
        create(other.zk, "/java/w/x", CreateMode.PERSISTENT);
        one.expect(EventType.NodeCreated, "/java/w/x");
        one.expect(EventType.NodeChildrenChanged, "/java/w");
        other.zk.setData("/java/w/x", null, -1);
        one.sync();
        one.expectNone();

        one.zk.addWatch("/java/w", AddWatchMode.PERSISTENT);
        for (int i = 0; i < 3; i++) {
            other.zk.setData("/java/w", null, -1);
            one.expect(EventType.NodeDataChanged, "/java/w");
        }
        fails(KeeperException.Code.NOWATCHER,
                () -> one.zk.removeAllWatches("/java/w", Watcher.WatcherType.Children, false));
        create(other.zk, "/java/w/y", CreateMode.PERSISTENT);
        one.expect(EventType.NodeChildrenChanged, "/java/w");
        one.zk.removeAllWatches("/java/w", Watcher.WatcherType.Any, false);
        one.expect(EventType.PersistentWatchRemoved, "/java/w");

        one.zk.addWatch("/java/w", AddWatchMode.PERSISTENT_RECURSIVE);
        other.zk.multi(Arrays.asList(
                Op.create("/java/w/z", null, Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT),
                Op.create("/java/w/z/deep", null, Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT),
                Op.setData("/java/w/z/deep", null, -1),
                Op.delete("/java/w/z/deep", -1)));
        one.expect(EventType.NodeCreated, "/java/w/z");
        one.expect(EventType.NodeCreated, "/java/w/z/deep");
        one.expect(EventType.NodeDataChanged, "/java/w/z/deep");
        one.expect(EventType.NodeDeleted, "/java/w/z/deep");
        one.zk.removeAllWatches("/java/w", Watcher.WatcherType.Any, false);
        one.expect(EventType.PersistentWatchRemoved, "/java/w");
        other.zk.setData("/java/w/z", null, -1);
        one.sync();
        one.expectNone();
        fails(KeeperException.Code.NOWATCHER,
                () -> one.zk.removeAllWatches("/java/w", Watcher.WatcherType.Any, false));
        System.out.println("watches");
    }

    private static void close(Session one, Session other) throws Exception {
        CountDownLatch gone = new CountDownLatch(1);
        other.sync();
        check(other.zk.exists("/java/s-0000000001", event -> gone.countDown()) != null, "before the end");
        one.zk.close();
        check(gone.await(WAIT_S, TimeUnit.SECONDS), "event of the ephemeral node");
        check(other.zk.exists("/java/s-0000000001", false) == null, "after the end");
        check(other.zk.exists("/java/a0", false) == null, "after the end");
        other.zk.close();
        System.out.println("close");
    }

    private JavaClient() {
    }

    public static void main(String[] arguments) throws Exception {
        Session one = new Session(arguments[0]);
        Session other = new Session(arguments[0]);
        try {
            data(one);
            access(one, other);
            asynchronous(one);
            multi(one);
            watches(one, other);
            close(one, other);
        } catch (Throwable e) {
            e.printStackTrace();
            System.exit(1); // the threads of the client would go on
        }
    }
}
