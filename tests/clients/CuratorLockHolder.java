// SPDX-License-Identifier: Apache-2.0
//
// CuratorLockHolder SERVERS: one client holds a lock, and another waits for it. For each empty line of input, prints
// their sessions, the lock's Stat and the number of holders. After any other line, the first releases the lock, and
// the second must get it.

import java.util.Collections;
import java.util.Scanner;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryForever;

public final class CuratorLockHolder {
    // A standalone ZooKeeper 3.8 neither answers nor closes a connection that comes before it has a database. The client waits
    // for that answer for its session timeout, divided by the number of addresses.
    private static CuratorFramework connect(String servers) {
        String addresses = String.join(",", Collections.nCopies(10, servers));
        CuratorFramework client = CuratorFrameworkFactory.builder().connectString(addresses).ensembleTracker(false)
                .sessionTimeoutMs(300000).retryPolicy(new RetryForever(100)).build();
        client.start();
        return client;
    }

    private static long session(CuratorFramework client) throws Exception {
        client.checkExists().forPath("/lock");
        return client.getZookeeperClient().getZooKeeper().getSessionId();
    }

    public static void main(String[] arguments) throws Exception {
        CuratorFramework holder = connect(arguments[0]);
        CuratorFramework waiter = connect(arguments[0]);
        InterProcessMutex lock = new InterProcessMutex(holder, "/lock");
        CountDownLatch waits = new CountDownLatch(1);
        lock.acquire();
        new Thread(() -> {
            try {
                new InterProcessMutex(waiter, "/lock").acquire();
                waits.countDown();
            } catch (Exception failure) {
                failure.printStackTrace();
                System.exit(1);
            }
        }).start();
        while (holder.getChildren().forPath("/lock").size() < 2) {
            Thread.sleep(20); // poll
        }
        for (Scanner input = new Scanner(System.in); input.nextLine().isEmpty();) {
            System.out.printf("%x %x %s holders=%d%n", session(holder), session(waiter),
                    holder.checkExists().forPath("/lock").toString().trim(), 2 - waits.getCount());
        }
        lock.release();
        System.exit(waits.await(60, TimeUnit.SECONDS) ? 0 : 1);
    }
}
