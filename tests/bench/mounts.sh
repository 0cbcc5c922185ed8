#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/mounts.sh [MOUNTS]` measures what MOUNTS mounts cost three replicas. It also measures the time until all
# mounts learn of a change to a file that they have open, and the time until all continue after the leader dies. The
# mounts are simulated in one process (bench_mounts.c). They have a key, so their traffic is encrypted. Exits with
# status 1 if a session or a lock is lost. Part of `make bench`.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
LOAD=$QUORUMFS_TESTS/bench/bench_mounts
COUNT_MOUNTS=${1:-10000}

start_ensemble 3
add_key many

# of_each TOTAL: prints TOTAL divided by the number of mounts.
of_each() { awk -v total="$1" -v count="$COUNT_MOUNTS" 'BEGIN { printf "%.2f", total / count }'; }

before=$(rss_kib "${PIDS[@]}")
begin --server "$(all_addresses)" --key "$T/many.key" --mounts "$COUNT_MOUNTS"
wait_for 180 said open
ticks=$(cpu_ticks "${PIDS[@]}")
own_ticks=$(cpu_ticks "$LOAD_PID")
sleep 10
ticks=$(($(cpu_ticks "${PIDS[@]}") - ticks))
own_ticks=$(($(cpu_ticks "$LOAD_PID") - own_ticks))
memory=$(($(rss_kib "${PIDS[@]}") - before))
printf '%s mounts, all connected after %s ms\n' "$COUNT_MOUNTS" "$(said_of open connected_ms)"
printf 'each costs the replicas %s KiB and %s us of a processor in a second, idle (its client: %s KiB, %s us)\n' \
    "$(of_each $memory)" "$(of_each $((ticks * 1000)))" "$(of_each "$(rss_kib "$LOAD_PID")")" \
    "$(of_each $((own_ticks * 1000)))"
echo >&9
wait_for 180 said told
printf 'the last one knows of a change after %s ms (median of 21), at most %s ms\n' \
    "$(said_of told median_ms)" "$(said_of told max_ms)"
kill -9 "${PIDS[$(leader)]}"
status=0
go 2>/dev/null || status=$?
printf 'the leader dies: all go on after %s ms, %s connected anew, sessions lost %s, locks lost %s\n' \
    "$(said_of returned ms)" "$(said_of returned reconnected)" "$(said_of returned sessions_lost)" \
    "$(said_of returned locks_lost)"
exit $status
