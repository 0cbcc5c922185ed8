#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Measures how much one client that writes as fast as it can delays another client, for docs/performance.md. The other
# client writes 100 bytes every 10 ms through another replica. Each load runs for SECONDS_EACH seconds (3) alone, and as
# long beside the other client, on three new replicas.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
: "${SECONDS_EACH:=3}"
ROW='%-28s %9s %9s %6s %9s %11s %11s\n'

light() { native set --server "$(servers "$FOLLOWER")" --folder /light --nodes 1 --pause 10 --seconds "$SECONDS_EACH"; }

heavy() { native --server "$(servers "$LEADER")" --seconds "$SECONDS_EACH" "$@"; }

# measure NAME NODES-PER-REQUEST OPTION...
measure()
{
    local idle busy alone beside pid
    start_over
    start_ensemble 3
    LEADER=$(leader)
    FOLLOWER=$((LEADER % 3 + 1))
    alone=$(heavy --folder /alone "${@:3}" | value ops_per_s)
    wait_for 60 has_applied "$FOLLOWER" "$(applied "$LEADER")"
    idle=$(light)
    heavy --folder /beside "${@:3}" --seconds $((SECONDS_EACH + 1)) >"$T/beside" &
    pid=$!
    wait_for 60 ctl "$LEADER" stat /beside/000000/000000 >/dev/null
    busy=$(light)
    wait "$pid"
    beside=$(value ops_per_s <"$T/beside")
    # shellcheck disable=SC2059
    printf "$ROW" "$1" "$(value p50_us <<<"$idle")" "$(value p50_us <<<"$busy")" \
        "$(ratio "$(value p50_us <<<"$busy")" "$(value p50_us <<<"$idle")")" "$(value p99_us <<<"$busy")" \
        $((alone * $2)) $((beside * $2))
}

echo "latency of the light client in us; nodes a second of the heavy client"
# shellcheck disable=SC2059
printf "$ROW" "heavy client" "p50 idle" "p50 busy" ratio "p99 busy" "heavy alone" "heavy beside"
measure "500 creates, 8 in flight" 500 create --nodes 1000000 --parts 500 --outstanding 8
measure "4,000 creates, 1 in flight" 4000 create --nodes 1000000 --parts 4000
measure "100 bytes, 256 in flight" 1 set --nodes 100 --outstanding 256
measure "1 MiB, 8 in flight" 1 set --nodes 8 --bytes 1048576 --outstanding 8
