#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Measures what a client that writes as fast as it can and a light client cost each other, for docs/performance.md. The
# light client writes 100 bytes through another replica, once a second or every 10 ms. Each load runs for SECONDS_EACH
# seconds (2) alone, and as long beside each light client, on three new replicas. The figures are medians of ROUNDS (5)
# such rounds. Then measures small writes beside each kind of upload, with 2 Mbit/s between the replicas; that needs root.
# ONLY=small, large or uploads runs one part.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
: "${SECONDS_EACH:=2}" "${ROUNDS:=5}"
. tests/lib/netns.bash
ROW='%-28s %9s %9s %9s %9s %9s %6s %9s %9s\n'

# light PAUSE-MS SECONDS
light() { native set --server "$(servers "$FOLLOWER")" --folder /light --nodes 1 --pause "$1" --seconds "$2"; }

heavy() { native --server "$(servers "$LEADER")" --seconds $((SECONDS_EACH + 1)) "$@"; }

# beside PAUSE-MS OPTION...: runs the load on new replicas, beside a light client. With a pause of 0, the light client
# runs before the load. The results are in $T/heavy and $T/light.
beside()
{
    local pid
    start_over
    start_ensemble 3
    LEADER=$(leader)
    FOLLOWER=$((LEADER % 3 + 1))
    [ "$1" != 0 ] || light 10 1 >"$T/light"
    heavy --folder /heavy "${@:2}" >"$T/heavy" &
    pid=$!
    wait_for 60 ctl "$LEADER" stat /heavy/000000/000000 >/dev/null
    [ "$1" = 0 ] || light "$1" "$SECONDS_EACH" >"$T/light"
    wait "$pid"
}

# figure FILE KEY: prints the median of KEY in the results that the rounds have collected in FILE.
figure() { median_of "$2" <<<"${RESULTS[$1]}"; }

percent() { echo "$((100 * $(figure "heavy$1" ops_per_s) / $(figure heavy0 ops_per_s))) %"; }

# measure NAME NODES-PER-REQUEST OPTION...
measure()
{
    local -A RESULTS=()
    local round pause alone idle busy
    for ((round = 0; round < ROUNDS; round++)); do
        for pause in 0 1000 10; do
            beside "$pause" "${@:3}"
            RESULTS[heavy$pause]+=$(<"$T/heavy")$'\n'
            RESULTS[light$pause]+=$(<"$T/light")$'\n'
        done
    done
    alone=$(figure heavy0 ops_per_s) idle=$(figure light0 p50_us) busy=$(figure light10 p50_us)
    # shellcheck disable=SC2059
    printf "$ROW" "$1" $((alone * $2)) "$(percent 1000)" "$(percent 10)" "$idle" "$busy" "$(ratio "$busy" "$idle")" \
        "$(figure light10 p99_us)" $((1000000 / alone))
}

heading()
{
    echo "nodes a second of the heavy client, alone and beside the light one; latency of the light client in us"
    # shellcheck disable=SC2059
    printf "$ROW" "heavy client" alone "1 a sec" "per 10 ms" "p50 idle" "p50 busy" ratio "p99 busy" "a command"
    # shellcheck disable=SC2059
    printf "$ROW" goal "" "90 %" "70 %" "" "" 3.0 "" ""
}

small() { measure "100 bytes, 256 in flight" 1 set --nodes 100 --outstanding 256; }

large()
{
    measure "500 creates, 8 in flight" 500 create --nodes 1000000 --parts 500 --outstanding 8
    measure "4,000 creates, 1 in flight" 4000 create --nodes 1000000 --parts 4000
    measure "1 MiB, 8 in flight" 1 set --nodes 8 --bytes 1048576 --outstanding 8
}

now_ms() { echo $((${EPOCHREALTIME/./} / 1000)); }

# beside_upload NAME COMMAND...
beside_upload()
{
    local pid began start
    start=$(now_ms)
    "${@:2}" >/dev/null &
    pid=$!
    while kill -0 "$pid" 2>/dev/null; do
        began=$(now_ms)
        echo x >"$T/b/small"
        echo $(($(now_ms) - began))
        sleep 0.2
    done >"$T/times"
    wait "$pid"
    printf '%-28s %9s %9s %9s\n' "$1" $(($(now_ms) - start)) "$(median <"$T/times")" "$(sort -n "$T/times" | tail -n 1)"
}

uploads()
{
    local follower PREFIX
    start_over
    start_netns_ensemble 3
    follower=$(($(leader) % 3 + 1))
    mount_tree a "$follower"
    mount_tree b "$follower"
    echo x >"$T/b/small"
    head -c 1M /dev/urandom >"$T/data"
    mkdir "$T/folder"
    split -b 50K "$T/data" "$T/folder/"
    ctl "$follower" put -r "$T/folder" /saved >/dev/null
    ctl "$follower" snapshot save "$T/snapshot" >/dev/null
    throttle 2mbit 1 2 3
    echo "ms for 1 MiB at 2 Mbit/s; median and longest time of a small write beside it (goal: 1000)"
    beside_upload "a new file in a mount" dd if="$T/data" of="$T/a/large" bs=1M conv=fsync status=none
    beside_upload "a change in place" dd if="$T/data" of="$T/a/large" bs=1M conv=fsync,notrunc status=none
    beside_upload "put of a file" ctl "$follower" put "$T/data" /put
    beside_upload "put of files of 50 KiB" ctl "$follower" put -r "$T/folder" /folder
    beside_upload "restore of these" ctl "$follower" restore "$T/snapshot" /saved /restored
}

[ "${ONLY:-}" = uploads ] || heading
for part in ${ONLY:-small large uploads}; do
    "$part"
done
