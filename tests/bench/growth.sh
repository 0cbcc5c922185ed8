#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
#   [OTHER_BIN=DIRECTORY] growth.sh
#
# Measures jobs whose cost must not grow faster than their work; the growth*.py describe them. With OTHER_BIN, it then
# measures the programs in that directory, but without growth_crowds.py. Needs root. Part of `make bench`.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash

HTTP=([1]=127.0.0.1:$(free_ports 1))
for job in lapses waits page sections depth; do
    start_ensemble 1
    OPTIONS='-o session_timeout=60' mount_tree mount
    T=$T REPLICA_PID=${PIDS[1]} MOUNT_PID=${MOUNT_PIDS[mount]} PAGE=${HTTP[1]} SERVER=127.0.0.1:${CLIENT_PORTS[1]} \
        PATH=$QUORUMFS_BIN:$PATH python3 -Bu tests/bench/growth_crowds.py "$job"
    start_over
done

for QUORUMFS_BIN in "$QUORUMFS_BIN" ${OTHER_BIN:+"$OTHER_BIN"}; do
    "$QUORUMFS_BIN/quorumctl" --version
    start_ensemble 1
    mount_tree mount
    export T REPLICA_PID=${PIDS[1]} MOUNT_PID=${MOUNT_PIDS[mount]} SUPERVISOR_PID=${HOLDERS[mount]}
    python3 -Bu tests/bench/growth_mount.py
    PATH=$QUORUMFS_BIN:$PATH SILENCE_S=0.02 python3 -Bu tests/bench/growth.py
    start_over
done
