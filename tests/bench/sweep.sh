#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/sweep.sh` measures how throughput and p99 change with the size of the tree, the number of sessions, the
# size of values and the number of replicas. It alternates between quorumfs and Apache ZooKeeper, or measures only
# quorumfs if the package zookeeper is missing. It writes a table for each series into FOLDER (build/sweep), and
# plot.py draws their charts there. Takes about six minutes on two processors. Part of `make bench`.
#
# ONLY="nodes replicas" selects series. NODES and REPLICAS select sizes. QUICK=1 uses small numbers for a trial run.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
. tests/lib/zookeeper.bash
TIME=1
WARM_UP_S=10 # for each kind of request; a cold JVM is half as fast
: "${REPLICAS:=1 3 5}"
: "${NODES:=1000 100000 1000000}"
SESSIONS="1 100 10000"
if [ -n "${QUICK:-}" ]; then
    WARM_UP_S=1 NODES="1000 20000" SESSIONS="1 100" REPLICAS="1 3"
fi
: "${FOLDER:=build/sweep}"

# ZooKeeper runs as installed: Java's optimising compiler is on, and every write is synced. Only two limits are raised:
# the heap, for millions of nodes, and the packet size, for values of 1 MiB.
JAVA=(java)
ZOOKEEPER_OPTIONS=(-Xmx8g -Djute.maxbuffer=4194304 -Dzookeeper.jmx.log4j.disable=true
    -Dorg.slf4j.simpleLogger.defaultLogLevel=warn)

# ask ADDRESSES ARGUMENTS...: runs bench_zookeeper and prints its last line. Does nothing if ADDRESSES is empty.
ask()
{
    [ -z "$1" ] || "$QUORUMFS_TESTS/bench/bench_zookeeper" --server "$1" --seconds "$TIME" "${@:2}" | tail -n 1
}

# start N: replaces the servers with N new quorumfs replicas and N new ZooKeeper servers. Sets OURS and THEIRS to their
# addresses.
start()
{
    local what
    start_over
    start_with "$1" 'zk_connections_max = 0' 'jute_maxbuffer = 4M'
    OURS=$SERVERS
    THEIRS=
    [ -e /usr/share/java/zookeeper.jar ] || return 0
    start_zookeeper "$1"
    THEIRS=$ZOOKEEPER
    for what in set get; do
        TIME=$WARM_UP_S ask "$THEIRS" --sessions 16 --in-flight 16 $what >/dev/null
    done
}

# Prints a row, and appends it to the table.
row() { (IFS=$'\t' && echo "$*") | tee -a "$FOLDER/$SERIES.tsv"; }

# compare X OPTIONS...: measures set and get on quorumfs and then on ZooKeeper, and prints rows labelled X.
compare()
{
    local what ours theirs
    for what in set get; do
        ours=$(ask "$OURS" "${@:2}" $what)
        theirs=$(ask "$THEIRS" "${@:2}" $what)
        row "$1" $what "$(value ops_per_s <<<"$ours")" "$(value ops_per_s <<<"$theirs")" \
            "$(value p99_us <<<"$ours")" "$(value p99_us <<<"$theirs")"
    done
}

# ---- the series ----

nodes()
{
    local count what ours theirs
    start 1
    for count in $NODES; do
        ask "$OURS" --nodes "$count" fill
        ask "$THEIRS" --nodes "$count" fill
        compare "$count" --nodes "$count" --sessions 8 --in-flight 8
        row "$count" memory "$(mib VmRSS "${PIDS[1]}")" "${THEIRS:+$(mib VmRSS "${ZOOKEEPER_PIDS[1]}")}"
        ours=$(ask "$OURS" --nodes "$count" list)
        theirs=$(ask "$THEIRS" --nodes "$count" list)
        for what in first again changed; do
            row "$count" "list $what" "$(value ${what}_ms <<<"$ours")" "$(value ${what}_ms <<<"$theirs")"
        done
    done
}

sessions()
{
    local count
    start 3
    for count in $SESSIONS; do
        compare "$count" --sessions "$count"
    done
}

values()
{
    local bytes
    start 3
    for bytes in 100 1024 10240 102400 1048576; do
        compare "$bytes" --bytes "$bytes" --nodes 16 --sessions 4 --in-flight 2
    done
}

replicas()
{
    local count
    for count in $REPLICAS; do
        start "$count"
        compare "$count" --sessions 8 --in-flight 8
    done
}

mkdir -p "$FOLDER"
for SERIES in ${ONLY:-nodes sessions values replicas}; do
    echo "$SERIES: what, quorumfs and ZooKeeper per second, p99 of both in us ($SECONDS s)"
    rm -f "$FOLDER/$SERIES.tsv"
    $SERIES
done
python3 tests/bench/plot.py "$FOLDER"
