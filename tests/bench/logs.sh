#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/logs.sh [HOSTS...]` lets each of so many real mounts run `job >> logs/$HOSTNAME`, and read no log. It
# prints the bytes that the mounts receive from their replica, and those that they cache. Needs root. Part of `make bench`.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
OUTPUT_BYTES=20000
[ $# -gt 0 ] || set -- 20 40

sum() { awk '{ sum += $1 } END { printf "%d\n", sum }'; }
received() { ss -Hti dst "127.0.0.1:${CLIENT_PORTS[1]}" | tr : = | all_values bytes_received | sum; }
total() { cat "$T"/host*/.quorumfs/status | sed -n "s/^$1 //p" | sum; }
is_replayed() { [ "$(total replay_waiting)" -eq 0 ]; }

# append BYTES: each host appends to its log.
append()
{
    local host
    for host in "${MOUNTS[@]}"; do
        head -c "$1" /dev/zero >>"$T/$host/logs/$host"
    done
    sync "${MOUNTS[@]/#/$T/}"
    wait_for 60 is_replayed
    sleep 2 # duration: a mount fetches a file that it follows within a second
}

for hosts; do
    start_ensemble 1
    add_key all
    for ((i = 0; i < hosts; i++)); do
        mkdir "$T/host$i"
        "$QUORUMFS_BIN/quorumfs" -f -o "key=$T/all.key" "$(all_addresses)" "$T/host$i" 2>>"$T/mounts.log" &
        mount_comes "host$i" $!
        mkdir -p "$T/host$i/logs"
    done
    before=$(received)
    append 8
    append $OUTPUT_BYTES
    printf '%s hosts wrote %s KB, received %s KB and cache %s KB\n' "$hosts" $((hosts * OUTPUT_BYTES / 1000)) \
        $((($(received) - before) / 1000)) $(($(total content_bytes) / 1000))
    start_over
done
