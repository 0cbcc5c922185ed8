#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/snapshot.sh [NODES...]`: snapshots and scrubs of trees with NODES nodes (100,000 and 1,000,000): their duration,
# their memory, and their effect on a writing client. Part of `make bench`.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
[ $# -gt 0 ] || set -- 100000 1000000

# measure NAME COMMAND...: runs the command and prints its duration in seconds and its peak memory.
measure()
{
    local seconds mib
    read -r seconds _ mib <<<"$(cost "${@:2}" 2>"$T/measure.log" || cat "$T/measure.log" >&2)"
    printf '%9s  %-42s %8s s %6s MiB\n' "$NODES" "$1" "$seconds" "$mib"
}

# sets SECONDS: runs a write load and prints its figures, including the p50 and p99 latency.
sets() { native set --server "$(servers 1)" --outstanding 8 --seconds "$1" --folder /set --nodes 1000; }

# measure_writes WORD...: measures writes with and without this command of quorumctl in a loop.
measure_writes()
{
    local alone beside saver
    alone=$(sets 10)
    (while ctl 1 "$@"; do :; done) >/dev/null 2>&1 &
    saver=$!
    beside=$(sets 10)
    kill "$saver"
    wait "$saver" || true
    printf '%9s  writes: p50 %s us, p99 %s us; beside %s %s and %s us\n' "$NODES" \
        "$(value p50_us <<<"$alone")" "$(value p99_us <<<"$alone")" "$1" "$(value p50_us <<<"$beside")" \
        "$(value p99_us <<<"$beside")"
}

for NODES; do
    start_ensemble 1
    native fill --server "$(servers 1)" --outstanding 256 --folder /fill --nodes "$NODES" >/dev/null
    before=$(mib VmHWM "${PIDS[1]}")
    measure "snapshot save" "$QUORUMFS_BIN/quorumctl" --server "$(servers 1)" snapshot save "$T/snapshot"
    echo "$NODES  of that replica: $before MiB before, $(mib VmHWM "${PIDS[1]}") MiB with it"
    measure verify "$QUORUMFS_BIN/quorumctl" --server "$(servers 1)" verify
    measure_writes verify
    mkdir "$T/9"
    sed -e "s|$T/1|$T/9|g" "$T/1/conf" >"$T/9/conf"
    measure "quorumd --restore" "$QUORUMFS_BIN/quorumd" --config "$T/9/conf" --restore "$T/snapshot"
    measure "quorumctl restore" "$QUORUMFS_BIN/quorumctl" --server "$(servers 1)" restore "$T/snapshot" /fill /again
    measure_writes snapshot save "$T/beside"
    start_over
done
