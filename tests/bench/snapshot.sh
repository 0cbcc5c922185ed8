#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/snapshot.sh [NODES...]`: snapshots of trees with NODES nodes (100,000 and 1,000,000): their duration,
# their memory, and their effect on a writing client. Part of `make bench`.
set -eu

cd "$(dirname "$0")/../.."
# shellcheck source=tests/lib/ensemble.bash
. tests/lib/ensemble.bash
# shellcheck source=tests/lib/figures.bash
. tests/lib/figures.bash
exec 3>/dev/null
: "${QUORUMFS_TESTS:?}"
[ $# -gt 0 ] || set -- 100000 1000000

trap 'BATS_TEST_COMPLETED=1; ensemble_teardown' EXIT

# measure COMMAND...: seconds, and its greatest memory in MiB.
measure()
{
    python3 - "$@" <<'PYTHON'
import resource, subprocess, sys, time
begin = time.time()
subprocess.run(sys.argv[1:], check=True, stdout=subprocess.DEVNULL)
print(f'{time.time() - begin:.1f} {resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss / 1024:.0f}')
PYTHON
}

# row WHAT: from `measure` on stdin.
row()
{
    local seconds mib
    read -r seconds mib
    printf '%9s  %-42s %8s s %6s MiB\n' "$NODES" "$1" "$seconds" "$mib"
}

peak_mib() { awk '/^VmHWM/ { printf "%d", $2 / 1024 }' "/proc/${PIDS[1]}/status"; }

# sets SECONDS: p50 and p99 of single writes.
sets()
{
    "$QUORUMFS_TESTS/bench/bench_native" set --server "$(servers 1)" --outstanding 8 --seconds "$1" --folder /set \
        --nodes 1000 | tail -n 1
}

# Measures writes with and without snapshots being saved in a loop.
measure_writes()
{
    local alone beside saver
    alone=$(sets 10)
    (while ctl 1 snapshot save "$T/beside"; do :; done) >/dev/null 2>&1 &
    saver=$!
    beside=$(sets 10)
    kill "$saver"
    wait "$saver" || true
    printf '%9s  writes: p50 %s us, p99 %s us; while snapshots are saved %s and %s us\n' "$NODES" \
        "$(value p50_us <<<"$alone")" "$(value p99_us <<<"$alone")" "$(value p50_us <<<"$beside")" \
        "$(value p99_us <<<"$beside")"
}

restore_new()
{
    mkdir -p "$T/9"
    sed -e "s|$T/1|$T/9|g" "$T/1/conf" >"$T/9/conf"
    measure "$QUORUMFS_BIN/quorumd" --config "$T/9/conf" --restore "$T/snapshot"
}

for NODES; do
    ensemble_setup
    start_ensemble 1
    "$QUORUMFS_TESTS/bench/bench_native" fill --server "$(servers 1)" --outstanding 256 --folder /fill \
        --nodes "$NODES" >/dev/null
    before=$(peak_mib)
    measure "$QUORUMFS_BIN/quorumctl" --server "$(servers 1)" snapshot save "$T/snapshot" | row "snapshot save"
    echo "$NODES  of that replica: $before MiB before, $(peak_mib) MiB with it"
    restore_new | row "quorumd --restore"
    measure "$QUORUMFS_BIN/quorumctl" --server "$(servers 1)" restore "$T/snapshot" /fill /again | row "quorumctl restore"
    measure_writes
    BATS_TEST_COMPLETED=1 ensemble_teardown
done
trap - EXIT
