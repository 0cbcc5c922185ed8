# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# A master and a region server of HBase on a local directory, and a job that puts rows into a replicated table. All of
# them are stopped for the move, because a region server aborts when its session ends.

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

has_started() { [ "$(grep -c 'Master has completed initialization' master.log)" -gt "$1" ]; }

start_hbase()
{
    local starts
    starts=$(grep -sc 'Master has completed initialization' master.log) || starts=0
    start_java master org.apache.hadoop.hbase.master.HMaster start
    start_java region org.apache.hadoop.hbase.regionserver.HRegionServer start
    wait_for "$PATIENCE" has_started "$starts"
    start_java job HBaseRecords "$(progress)"
}

# The job shuts the servers down.
stop_hbase()
{
    local name
    touch stop
    for name in job region master; do
        wait_for "$PATIENCE" has_ended "${PROGRAMS[$name]}"
    done
}

@test "HBase and its replication lose no row in the move, a leader's death and behind a slow follower" {
    start_with_zookeeper hbase HBaseRecords
    for package in java.nio sun.nio.ch java.lang java.lang.reflect java.io java.util jdk.internal.misc jdk.internal.ref; do
        JVM+=("--add-opens=java.base/$package=ALL-UNNAMED")
    done
    write_site >classes/hbase-site.xml
    touch job.log
    start_hbase
    nothing_is_lost
    job_works # These rows wait in the peer's queue during the move.

    stop_hbase
    import_files
    open_client_ports
    start_hbase
    nothing_is_lost

    meets_troubles
}
