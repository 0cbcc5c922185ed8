# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# A master and a region server of HBase on a local directory, and a job that puts rows into a replicated table. All of
# them run through the move and back. A region server would abort if its session ended.

load ../lib/stores

write_site()
{
    local setting
    echo '<configuration>'
    for setting in "hbase.rootdir=file://$T/root" "hbase.tmp.dir=$T/tmp" hbase.cluster.distributed=true \
        "hbase.zookeeper.quorum=$(connect_string)" hbase.unsafe.stream.capability.enforce=false \
        fs.file.impl=org.apache.hadoop.fs.RawLocalFileSystem hbase.wal.provider=filesystem hbase.master.info.port=-1 \
        hbase.regionserver.info.port=-1 hbase.regionserver.handler.count=5 hbase.hregion.memstore.mslab.enabled=false \
        hbase.server.allocator.pool.enabled=false replication.sleep.before.failover=2000 \
        replication.source.maxretriesmultiplier=3; do
        echo "<property><name>${setting%%=*}</name><value>${setting#*=}</value></property>"
    done
    echo '</configuration>'
}

start_hbase()
{
    start_java master org.apache.hadoop.hbase.master.HMaster start
    start_java region org.apache.hadoop.hbase.regionserver.HRegionServer start
    wait_for "$PATIENCE" grep -q 'Master has completed initialization' master.log
    start_java job HBaseRecords "$(progress)"
}

@test "HBase and its replication lose no row and no session in the move, in troubles and on the way back" {
    start_with_zookeeper hbase HBaseRecords
    for package in java.nio sun.nio.ch java.lang java.lang.reflect java.io java.util jdk.internal.misc jdk.internal.ref; do
        JVM+=("--add-opens=java.base/$package=ALL-UNNAMED")
    done
    write_site >classes/hbase-site.xml
    touch job.log
    start_hbase
    nothing_is_lost
    job_works # These rows wait in the peer's queue during the move.

    move_to_replicas
    meets_troubles
    move_back
}
