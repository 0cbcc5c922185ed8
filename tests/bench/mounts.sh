#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/mounts.sh [MOUNTS]`: measures the cost of MOUNTS mounts for three replicas, the time until all know of a
# change to a file that they have open, and the time until all continue after the leader's death. The mounts have a key,
# and so encrypt; they are in one process (bench_mounts.c). Status 1 if a session or a lock is lost. Part of `make
# bench`.
set -eu

cd "$(dirname "$0")/../.."
# shellcheck source=tests/lib/ensemble.bash
. tests/lib/ensemble.bash
# shellcheck source=tests/lib/figures.bash
. tests/lib/figures.bash
exec 3>/dev/null
: "${QUORUMFS_TESTS:?}"
LOAD=$QUORUMFS_TESTS/bench/bench_mounts
COUNT_MOUNTS=${1:-10000}

ensemble_setup
trap 'BATS_TEST_COMPLETED=1; ensemble_teardown' EXIT
start_ensemble 3
wait_for 20 ctl 1 key ls >/dev/null
ctl 1 key add many >"$T/key"

# of_each TOTAL: prints the share of one mount.
of_each() { awk -v total="$1" -v count="$COUNT_MOUNTS" 'BEGIN { printf "%.2f", total / count }'; }

before=$(rss_kib "${PIDS[@]}")
begin --server "$(printf '127.0.0.1:%d,' "${CLIENT_PORTS[@]:1}" | sed 's/,$//')" --key "$T/key" --mounts "$COUNT_MOUNTS"
wait_for 180 said open
ticks=$(cpu_ticks "${PIDS[@]}")
own_ticks=$(cpu_ticks "$LOAD_PID")
sleep 10
ticks=$(($(cpu_ticks "${PIDS[@]}") - ticks))
own_ticks=$(($(cpu_ticks "$LOAD_PID") - own_ticks))
memory=$(($(rss_kib "${PIDS[@]}") - before))
printf '%s mounts, all connected after %s ms\n' "$COUNT_MOUNTS" "$(grep ^open "$T/said" | value connected_ms)"
printf 'each costs the replicas %s KiB and %s us of a processor in a second, idle (its client: %s KiB, %s us)\n' \
    "$(of_each $memory)" "$(of_each $((ticks * 1000)))" "$(of_each "$(rss_kib "$LOAD_PID")")" \
    "$(of_each $((own_ticks * 1000)))"
echo >&9
wait_for 180 said told
printf 'the last one knows of a change after %s ms (median of 21), at most %s ms\n' \
    "$(grep ^told "$T/said" | value median_ms)" "$(grep ^told "$T/said" | value max_ms)"
kill -9 "${PIDS[$(leader)]}"
status=0
go 2>/dev/null || status=$?
printf 'the leader dies: all go on after %s ms, %s connected anew, sessions lost %s, locks lost %s\n' \
    "$(grep ^returned "$T/said" | value ms)" "$(grep ^returned "$T/said" | value reconnected)" \
    "$(grep ^returned "$T/said" | value sessions_lost)" "$(grep ^returned "$T/said" | value locks_lost)"
exit $status
