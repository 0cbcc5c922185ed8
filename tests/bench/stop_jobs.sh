#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Measures what it costs that a lock makes a job: the handovers of an flock between six programs on three mounts, the rate of
# `mkdir` locks that one program takes and removes, and the CPU time of a mount that holds a lock among many processes. Locks
# that make a job take turns with locks that make none. Needs root.
#
# Defaults: ROUNDS=10, ROUND=0.5 (seconds), CROWDS='2000 20000' (processes).
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash

start_ensemble 3
mount_tree plain 1
mount_tree guarded 2
mount_tree third 3
mkdir "$T/plain/nodes" "$T/plain/locks"
setfattr -n user.znode.lifetime -v job "$T/plain/nodes"
wait_for 20 setfattr -n user.znode.lifetime -v lock "$T/plain/locks"
touch "$T/plain/empty"
truncate -s 100 "$T/plain/data"
sync "$T/guarded" "$T/third"
export T
setsid -w python3 -Bu tests/bench/stop_jobs.py "$T/plain/nodes/one" "$T/guarded/locks/other" \
    "${HOLDERS[plain]},${MOUNT_PIDS[plain]}" "${HOLDERS[guarded]},${MOUNT_PIDS[guarded]}"
