#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
#   jobs.sh [locks] [commands] [events] [deploys] [transactions] [worn] [saves] [readers] [writers]
#   jobs.sh idle
#   jobs.sh aged
#   OTHER_QUORUMFS=PROGRAM jobs.sh builds
#
# Measures the jobs of a coordination service on quorumfs, Apache ZooKeeper and etcd in one run; jobs.py describes the
# parts. Each system has three servers that sync every write, and only quorumfs encrypts between them. Needs root and
# `packaging/deps.sh bench`. Part of `make bench`.
#
# Defaults: ROUND=3 (seconds of a round of locks or reads), CONTENDERS=6, AGE=1000000 (for `aged`), PEERS='zookeeper etcd'.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
. tests/lib/zookeeper.bash
PATH=$QUORUMFS_BIN:/usr/local/lib/quorumfs-tests/etcd-3.5/usr/bin:$PATH
[[ $* != aged && $* != builds ]] || PEERS=

# describe SYSTEM ADDRESSES PID...: tells jobs.py about a system.
describe() { echo "$*" >>"$T/systems"; }

add_zookeeper()
{
    use_zookeeper_defaults
    start_zookeeper 3
    # A real ensemble has other clients. Without them, ZooKeeper can leave a request unanswered until its session ends.
    in_background "$QUORUMFS_TESTS/bench/bench_zookeeper" --server "$ZOOKEEPER" --bytes 10 --seconds 3600 heartbeat >/dev/null
    describe zookeeper "$ZOOKEEPER" "${ZOOKEEPER_PIDS[@]:1}"
}

add_etcd()
{
    local at i
    read -ra at <<<"$(free_ports 6)"
    at=("${at[@]/#/127.0.0.1:}")
    for i in 0 1 2; do
        in_background etcd --name "e$i" --data-dir "$T/etcd$i" --max-txn-ops 2000 \
            --{listen,advertise}-client-urls="http://${at[i]}" --{listen,initial-advertise}-peer-urls="http://${at[i + 3]}" \
            --initial-cluster "e0=http://${at[3]},e1=http://${at[4]},e2=http://${at[5]}" >"$T/etcd$i.log" 2>&1
    done
    wait_for 60 etcdctl --endpoints "${at[0]},${at[1]},${at[2]}" endpoint health
    describe etcd "${at[0]},${at[1]},${at[2]}" "${OTHERS[@]: -3}"
}

start_with 3 'zk_connections_max = 0'
for i in 1 2 3; do
    mount_tree "mount$i" "$i"
done
describe quorumfs "$SERVERS" "${PIDS[@]}" "${MOUNT_PIDS[@]}"
for peer in ${PEERS-zookeeper etcd}; do
    "add_$peer"
done
T=$T python3 -Bu tests/bench/jobs.py "$@"
