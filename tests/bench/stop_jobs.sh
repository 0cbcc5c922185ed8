#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Measures what the mount option stop_jobs costs: the rate of `mkdir` locks that one program takes and removes, and the
# CPU time of a mount that holds no lock, or one among many processes. Two mounts of three replicas take turns, one of
# them with the option. Needs root.
#
# Defaults: ROUNDS=10, ROUND=0.5 (seconds), CROWDS='2000 20000' (processes).
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash

start_ensemble 3
mount_tree plain 1
OPTIONS='-o stop_jobs' mount_tree guarded 1
mkdir "$T/plain/locks"
wait_for 20 setfattr -n user.znode.lifetime -v lock "$T/plain/locks"
sync "$T/guarded"
setsid -w python3 -Bu tests/bench/stop_jobs.py "$T/plain/locks/one" "$T/guarded/locks/other" \
    "${HOLDERS[plain]},${MOUNT_PIDS[plain]}" "${HOLDERS[guarded]},${MOUNT_PIDS[guarded]}"
