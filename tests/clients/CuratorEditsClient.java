// SPDX-License-Identifier: Apache-2.0
//
// CuratorEditsClient HOSTS MOUNT: both of Curator's caches must follow renames over a node, and never report its
// removal. TreeCache takes new data only with a higher mzxid, and CuratorCache reports it only with another version.

import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.cache.ChildData;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.cache.TreeCache;
import org.apache.curator.retry.RetryNTimes;

public final class CuratorEditsClient {
    private static final int WAIT_S = 20;
    private static final BlockingQueue<String> TREE_CACHE = new LinkedBlockingQueue<>();
    private static final BlockingQueue<String> CURATOR_CACHE = new LinkedBlockingQueue<>();

    private static void note(BlockingQueue<String> seen, ChildData node, boolean isRemoved) {
        if (node != null && node.getPath().equals("/app/conf")) {
            seen.add(isRemoved ? "removed" : new String(node.getData()));
        }
    }

    private static void expect(String data) throws InterruptedException {
        String tree = TREE_CACHE.poll(WAIT_S, TimeUnit.SECONDS);
        String curator = CURATOR_CACHE.poll(WAIT_S, TimeUnit.SECONDS);
        if (!data.equals(tree) || !data.equals(curator)) {
            System.err.println("expected " + data + "; TreeCache: " + tree + ", CuratorCache: " + curator);
            System.exit(1);
        }
    }

    @SuppressWarnings("deprecation") // Applications still use TreeCache.
    private static void startCaches(CuratorFramework client) throws Exception {
        TreeCache tree = new TreeCache(client, "/app");
        tree.getListenable().addListener((unused, event) ->
                note(TREE_CACHE, event.getData(), event.getType().name().equals("NODE_REMOVED")));
        tree.start();
        CuratorCache cache = CuratorCache.build(client, "/app");
        cache.listenable().addListener((type, old, now) -> note(CURATOR_CACHE, now != null ? now : old, now == null));
        cache.start();
    }

    public static void main(String[] arguments) throws Exception {
        Path app = Files.createDirectory(Path.of(arguments[1], "app"));
        CuratorFramework client = CuratorFrameworkFactory.newClient(arguments[0], 40000, 20000, new RetryNTimes(5, 200));
        client.start();
        // Both backups are older than conf. One has the same version, and the other a lower one.
        client.create().forPath("/app/conf.orig", "of a client".getBytes());
        Files.writeString(app.resolve("conf.bak"), "of a mount");
        Files.writeString(app.resolve("conf"), "first");
        startCaches(client);
        expect("first");
        Files.move(app.resolve("conf.bak"), app.resolve("conf"), StandardCopyOption.ATOMIC_MOVE);
        expect("of a mount");
        Files.move(app.resolve("conf.orig"), app.resolve("conf"), StandardCopyOption.ATOMIC_MOVE);
        expect("of a client");
        client.setData().forPath("/app/conf", "last".getBytes());
        expect("last");
        System.exit(0);
    }
}
