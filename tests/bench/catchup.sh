#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/catchup.sh [ENTRIES]`: a replica that has missed ENTRIES entries (1,000,000), or has lost its disk,
# returns while clients write at full speed. Measures its time to catch up, the write rate meanwhile, and the leader's
# memory. The replica catches up once from the log (log_keep_mib = 256, the default) and once from a snapshot
# (log_keep_mib = 16). Part of `make bench`.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
ENTRIES=${1:-1000000}

now_ms() { date +%s%3N; }

# is_near I: replica 3 is at most 1,000 entries behind replica I.
is_near() { [ "$(applied 3)" -gt 0 ] && [ $(($(applied 3) + 1000)) -ge "$(applied "$1")" ]; }

# measure NAME FAULT: measures one catch-up of replica 3. Unless FAULT is `away`, the replica also loses its data.
measure()
{
    local name=$1 fault=$2 leader=1 target begin away_begin away before_mib after_mib took
    stop_replica 3
    leader=$(leader)
    away_begin=$(now_ms)
    begin=$(applied 1)
    target=$((begin + ENTRIES))
    wait_for 600 has_applied 1 "$target"
    away=$((($(applied 1) - begin) * 1000 / ($(now_ms) - away_begin)))
    before_mib=$(mib VmRSS "${PIDS[leader]}")
    [ "$fault" = "away" ] || rm -rf "$T/3/data"
    begin=$(applied "$leader")
    away_begin=$(now_ms)
    start_replica 3
    wait_for 600 is_near "$leader"
    took=$(($(now_ms) - away_begin))
    after_mib=$(mib VmHWM "${PIDS[leader]}")
    printf '%-26s %9s %8s %10s %10s %8s %8s\n' "$name" "$took" \
        "$(grep -c event=snapshot_installed "$T/3/log" || true)" "$away" \
        "$((($(applied "$leader") - begin) * 1000 / took))" "$before_mib" "$after_mib"
    : >"$T/3/log"
}

printf '%-26s %9s %8s %10s %10s %8s %8s   (%s entries)\n' "" "back ms" snapshot "before /s" \
    "beside /s" "RSS MiB" "HWM MiB" "$ENTRIES"
for keep in 256 16; do
    SETTINGS="log_keep_mib = $keep" write_configs 3
    start_replicas
    in_background "$QUORUMFS_TESTS/bench/bench_native" set --server "$(servers 1 2)" \
        --outstanding 256 --seconds 3600 --folder /set --nodes 1000 >/dev/null 2>&1
    measure "away, log_keep_mib = $keep" away
    measure "wiped, log_keep_mib = $keep" wiped
    start_over
done
