#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/gap.sh` measures how long no server answers during a move from ZooKeeper, beside a restart of ZooKeeper on
# the same files: from the server's stop until its address serves again. The tree has NODES=100000 nodes, and
# SESSIONS=5000 of them are ephemeral. One server of each kind runs. BEFORE may name the programs of another build, which then takes
# turns with this one. Prints each of ROUNDS=5. Part of `make bench`; needs the package zookeeper.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
. tests/lib/zookeeper.bash
: "${NODES:=100000}" "${SESSIONS:=5000}" "${ROUNDS:=5}"
use_zookeeper_defaults

listen_at() { sed -i "s/^listen = .*/listen = $1/" "$T/1/conf"; }

start_peer()
{
    start_zookeeper_server 1
    wait_for 300 zookeeper_serves "$ADDRESS"
}

# gap LABEL COMMAND: stops ZooKeeper, and prints the time until the command has brought a server back.
gap()
{
    local begin
    begin=$(date +%s%3N)
    end_process "${ZOOKEEPER_PIDS[1]}"
    "$2"
    printf '%-28s %8d ms\n' "$1" $(($(date +%s%3N) - begin))
}

move()
{
    ctl 1 import --files "$T/zookeeper1/data" / >"$T/import.log" 2>&1
    listen_at "$ADDRESS"
    stop_replica 1
    start_replica 1
    wait_for 60 zookeeper_serves "$ADDRESS"
}

# prepare: starts ZooKeeper on fresh files, and an empty replica without a client port.
prepare()
{
    rm -rf "$T/1"
    write_configs 1
    ADDRESS=127.0.0.1:${CLIENT_PORTS[1]}
    listen_at none
    start_replicas
    zookeeper_config 1 1 "${CLIENT_PORTS[1]}"
    cp -r "$T/files/version-2" "$T/zookeeper1/data/"
    start_peer
}

"$PYTHON" tests/bench/snapshot.py "$T/files" "$NODES" "$SESSIONS"
for ((round = 0; round < ROUNDS; round++)); do
    prepare
    gap "ZooKeeper restarts" start_peer
    gap "the move" move
    grep -q "^$SESSIONS sessions" "$T/import.log"
    stop_replica 1
    if [ -n "${BEFORE:-}" ]; then
        QUORUMFS_BIN=$BEFORE prepare
        QUORUMFS_BIN=$BEFORE gap "the move with BEFORE" move
        stop_replica 1
    fi
done
