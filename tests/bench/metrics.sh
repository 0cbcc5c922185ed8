#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/metrics.sh [SECONDS]`: the share of three replicas' processor time that goes to metrics: reading the
# clock, counting, and answering Prometheus. It samples stacks with perf, because builds with and without metrics differ
# less than two runs of one build.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
SECONDS_EACH=${1:-8}
FUNCTIONS='histogram_add|replica_clock_us|replica_read_begins|replica_read_ends|answer_metrics|time_series_take'

PORT=$(free_ports 1)
# shellcheck disable=SC2034 # write_configs uses it
HTTP=(x "127.0.0.1:$PORT")
umask 0
start_ensemble 3
ctl 1 create --dir /bench >/dev/null

for what in set get; do
    native $what --server "127.0.0.1:${CLIENT_PORTS[1]}" --nodes 10 --folder /bench \
        --outstanding 64 --seconds $((SECONDS_EACH + 2)) >/dev/null &
    load=$!
    perf record -q -F 999 --call-graph dwarf,2048 -o "$T/perf" -p "$(IFS=,; echo "${PIDS[*]}")" -- \
        sleep "$SECONDS_EACH" 2>/dev/null &
    look=$!
    curl -s -o /dev/null "http://127.0.0.1:$PORT/metrics"
    wait "$look" "$load"
    perf script --no-inline -i "$T/perf" -F comm,ip,sym 2>/dev/null | awk -v what=$what -v names="$FUNCTIONS" -v RS= '
        { all++ } $0 ~ "(^|[ \n])(" names ")(\n|$)" { ours++ }
        END { printf "%s: %.2f %% of %d samples\n", what, 100 * ours / all, all }'
done
