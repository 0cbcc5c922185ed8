// SPDX-License-Identifier: Apache-2.0

import java.io.FileWriter;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.BitSet;
import java.util.UUID;
import org.apache.hadoop.hbase.Cell;
import org.apache.hadoop.hbase.CellUtil;
import org.apache.hadoop.hbase.HBaseConfiguration;
import org.apache.hadoop.hbase.TableName;
import org.apache.hadoop.hbase.client.Admin;
import org.apache.hadoop.hbase.client.ColumnFamilyDescriptorBuilder;
import org.apache.hadoop.hbase.client.Connection;
import org.apache.hadoop.hbase.client.ConnectionFactory;
import org.apache.hadoop.hbase.client.Put;
import org.apache.hadoop.hbase.client.Result;
import org.apache.hadoop.hbase.client.ResultScanner;
import org.apache.hadoop.hbase.client.Table;
import org.apache.hadoop.hbase.client.TableDescriptorBuilder;
import org.apache.hadoop.hbase.replication.BaseReplicationEndpoint;
import org.apache.hadoop.hbase.replication.ReplicationPeerConfig;
import org.apache.hadoop.hbase.util.Bytes;
import org.apache.hadoop.hbase.wal.WAL;

/**
 * `HBaseRecords FIRST` puts numbered rows into a replicated table. The peer is disabled except during a verification,
 * so its queue in ZooKeeper always holds rows, and the region server has to obey each command.
 */
public class HBaseRecords extends Records {
    private static final TableName TABLE = TableName.valueOf("numbers");
    private static final byte[] FAMILY = {'f'};
    private static final String PEER = "1";
    private static final String PEER_FILE = "peer.txt";

    private final Connection connection;
    private final Admin admin;

    /** A replication peer that appends the numbers to a file, and so needs no second cluster. */
    public static class Peer extends BaseReplicationEndpoint {
        @Override public UUID getPeerUUID() { return new UUID(1, 1); }
        @Override public void start() { startAsync(); }
        @Override public void stop() { stopAsync(); }
        @Override protected void doStart() { notifyStarted(); }
        @Override protected void doStop() { notifyStopped(); }

        @Override
        public boolean replicate(ReplicateContext batch) {
            StringBuilder lines = new StringBuilder();
            for (WAL.Entry entry : batch.getEntries()) {
                for (Cell cell : entry.getEdit().getCells()) {
                    if (CellUtil.matchingFamily(cell, FAMILY)) {
                        lines.append(Bytes.toInt(CellUtil.cloneValue(cell))).append('\n');
                    }
                }
            }
            try (FileWriter file = new FileWriter(PEER_FILE, true)) {
                file.write(lines.toString());
                return true;
            } catch (IOException error) {
                return false;
            }
        }
    }

    HBaseRecords() throws IOException {
        connection = ConnectionFactory.createConnection(HBaseConfiguration.create());
        admin = connection.getAdmin();
    }

    private void create() throws IOException {
        Files.createFile(Path.of(PEER_FILE));
        admin.createTable(TableDescriptorBuilder.newBuilder(TABLE)
            .setColumnFamily(ColumnFamilyDescriptorBuilder.newBuilder(FAMILY).setScope(1).build()).build());
        admin.addReplicationPeer(
            PEER, ReplicationPeerConfig.newBuilder().setReplicationEndpointImpl(Peer.class.getName()).build(), false);
    }

    @Override
    void write(int number) throws IOException {
        try (Table table = connection.getTable(TABLE)) {
            table.put(new Put(Bytes.toBytes(number)).addColumn(FAMILY, FAMILY, Bytes.toBytes(number)));
        }
    }

    private static BitSet atPeer() throws IOException {
        BitSet found = new BitSet();
        Files.readAllLines(Path.of(PEER_FILE)).forEach(line -> found.set(Integer.parseInt(line)));
        return found;
    }

    @Override
    void verify(int count) throws Exception {
        BitSet found = new BitSet();
        try (Table table = connection.getTable(TABLE); ResultScanner rows = table.getScanner(FAMILY)) {
            for (Result row : rows) {
                found.set(Bytes.toInt(row.value()));
            }
        }
        requireAll(found, count);
        admin.enableReplicationPeer(PEER);
        await("the peer has all rows", () -> atPeer().nextClearBit(0) >= count);
        admin.disableReplicationPeer(PEER);
    }

    @Override
    void stop() throws IOException {
        admin.shutdown();
    }

    public static void main(String[] arguments) throws Exception {
        HBaseRecords job = new HBaseRecords();
        int first = Integer.parseInt(arguments[0]);
        if (first == 0) {
            job.create();
        }
        job.run(first);
    }
}
