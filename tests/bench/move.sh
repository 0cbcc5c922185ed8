#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/move.sh [NODES...]` measures the time and peak memory of quorumctl for importing and exporting NODES nodes
# (100,000 and 1,000,000). It first uses files, and compares with Apache ZooKeeper loading the same snapshot. It then
# uses a running server, but only for up to RUNNING=100000 nodes, because the server answers a client's requests one at
# a time. There is only one replica, to leave the processors to the import. Part of `make bench`; needs the package
# zookeeper.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
. tests/lib/zookeeper.bash
: "${RUNNING:=100000}"
[ $# -gt 0 ] || set -- 100000 1000000

ZOOKEEPER_OPTIONS=(-Xmx4g -Dzookeeper.jmx.log4j.disable=true -Dorg.slf4j.simpleLogger.defaultLogLevel=warn
    -Dzookeeper.DigestAuthenticationProvider.superDigest="$SUPER_DIGEST")

row() { printf '%-44s %9s %8s %12s\n' "$@"; }

# move NAME ARGUMENTS...: runs quorumctl and prints its time and memory in a row labelled NAME.
move()
{
    local figures
    if ! figures=$(cost "$QUORUMFS_BIN/quorumctl" --server "unix:$T/1/sock" "${@:2}" 2>"$T/move.log"); then
        tail -n 5 "$T/move.log" >&2
        return 1
    fi
    # shellcheck disable=SC2086
    row "$1" $figures
}

# start_peer LABEL FOLDER: starts ZooKeeper on the files in FOLDER, or with an empty tree if FOLDER is "", and sets
# ZOOKEEPER. Prints the startup time and memory, unless LABEL is "".
start_peer()
{
    local begin
    zookeeper_config 1 1 "$(free_ports 1)"
    [ -z "$2" ] || cp -r "$2/version-2" "$T/zookeeper1/data/"
    ZOOKEEPER=127.0.0.1:$(sed -n 's/^clientPort=//p' "$T/zookeeper1/zoo.cfg")
    begin=$(date +%s%1N)
    start_zookeeper_server 1
    wait_for 300 zookeeper_serves "$ZOOKEEPER"
    begin=$(($(date +%s%1N) - begin))
    [ -z "$1" ] || row "$1" "$((begin / 10)).$((begin % 10))" \
        "$(ratio "$(cpu_ticks "${ZOOKEEPER_PIDS[1]}")" 100)" "$(mib VmHWM "${ZOOKEEPER_PIDS[1]}")"
}

# Measures the final pass of `import --follow`, which rechecks each node after the last client has left the source.
# Clients have to wait for this pass. The only client is a session that this function opens.
last_look()
{
    local client follow begin
    mkfifo "$T/hold"
    "$PYTHON" -W ignore -c 'import sys; from kazoo.client import KazooClient
zk = KazooClient(sys.argv[1]); zk.start(60); print("ready", flush=True); sys.stdin.read(); zk.stop()' \
        "$ZOOKEEPER" <"$T/hold" >"$T/client" &
    client=$!
    exec 9>"$T/hold"
    wait_for 60 grep -q ready "$T/client"
    "$QUORUMFS_BIN/quorumctl" --server "unix:$T/1/sock" import --follow --merge --auth digest:super:secret \
        "zk://$ZOOKEEPER/" >"$T/follow" 2>&1 9>&- &
    follow=$!
    OTHERS+=("$client" "$follow")
    # Wait until the first pass has copied the changes so far.
    wait_for 3600 grep -q 'the source has' "$T/follow"
    begin=$(date +%s%1N)
    exec 9>&-
    wait "$client"
    wait "$follow"
    begin=$(($(date +%s%1N) - begin))
    row "--follow, behind the last client" "$((begin / 10)).$((begin % 10))" "" ""
    rm "$T/hold"
}

new_replica()
{
    [ ! -d "$T/1" ] || { stop_replica 1; rm -r "$T/1"; }
    start_ensemble 1
}

for nodes in "$@"; do
    row "$nodes nodes of 100 bytes" seconds "cpu s" "peak MiB"
    "$PYTHON" tests/bench/snapshot.py "$T/files" "$nodes"
    new_replica
    move "import --files" import --stale --files "$T/files" /
    move "export --files" export --files "$T/back" /
    start_peer "ZooKeeper loads what was exported" "$T/back"
    new_replica
    if [ "$nodes" -gt "$RUNNING" ]; then
        end_process "${ZOOKEEPER_PIDS[1]}"
        rm -r "$T/files" "$T/back"
        continue
    fi
    move "import from that server" import --auth digest:super:secret "zk://$ZOOKEEPER/"
    ctl 1 set /wide changed
    last_look
    end_process "${ZOOKEEPER_PIDS[1]}"
    start_peer "" ""
    move "export to a running server" export --auth digest:super:secret "zk://$ZOOKEEPER/"
    end_process "${ZOOKEEPER_PIDS[1]}"
    rm -r "$T/files" "$T/back"
    echo
done
