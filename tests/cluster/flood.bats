#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Floods: clients that send at full speed and never read, and a replica that receives nothing. The memory that replicas
# use for them is bounded by common/base/limits.h. The figures are printed as TAP comments.
#
# bats file_tags=large

load ../lib/cluster

setup()
{
    ensemble_setup
    [ -z "${QUORUMFS_SAN:-}" ] || skip "sanitizers need memory of their own"
    start_ensemble 3
}

# For a longer run: FLOOD_SECONDS=30 bats tests/cluster/flood.bats
FLOOD_SECONDS=${FLOOD_SECONDS:-1}

# Prints a limit of common/base/limits.h, in MiB.
limit_mib()
{
    sed -n "s/^#define $1  *(\([0-9]*\)u \* MIB).*/\1/p" "$BATS_TEST_DIRNAME/../../common/base/limits.h"
}

# Prints the memory that a replica may use for its own work: the Raft core, two overlays (one in use, one being written)
# and two peers. The sum is doubled for RocksDB and malloc.
own_mib()
{
    echo $((2 * ($(limit_mib UNCOMMITTED_BYTES_MAX) + $(limit_mib RAFT_TAIL_BYTES_MAX) + \
        2 * $(limit_mib OVERLAY_BYTES_MAX) + \
        2 * ($(limit_mib INFLIGHT_BYTES_MAX) + $(limit_mib SEND_QUEUE_BYTES_MAX)))))
}

# peaks_below MIB LABEL: the peak memory of each running replica is at most MIB.
peaks_below()
{
    local i peak
    for i in "${!PIDS[@]}"; do
        peak=$(($(memory_kib "${PIDS[i]}" VmHWM) / 1024))
        echo "# $2: replica $i needed at most $peak MiB, limit $1" >&3
        [ "$peak" -gt 0 ]
        [ "$peak" -le "$1" ]
    done
}

# flood LEAST I ARGUMENT...: floods replica I until at least LEAST requests were sent, because fewer would prove
# nothing. On a busy machine this takes several rounds.
flood()
{
    local said sent=0 try
    for try in {1..20}; do
        said=$("$QUORUMFS_TESTS/cluster/flood" "unix:$T/$2/sock" "${@:3}" "$FLOOD_SECONDS")
        echo "$try: $said"
        said=${said#requests=}
        sent=$((sent + ${said%% *}))
        [ "$sent" -lt "$1" ] || return 0
    done
    return 1
}

answers_soon()
{
    local i
    for i in 1 2 3; do
        ctl "$i" --timeout 5 stat /node >/dev/null
        kill -0 "${PIDS[i]}"
    done
}

make_node()
{
    ctl 1 create /node
    head -c "$1" /dev/zero | ctl 1 set /node -
}

@test "memory stays bounded when a hundred clients request large nodes and never read" {
    make_node 1048576
    flood 1000 1 read /node 0 50 &
    flood 1000 2 read /node 0 50
    wait $!
    # Allow for the unread answers of each client.
    peaks_below $(($(own_mib) + 50 * 2)) "never read"
    answers_soon
    ctl_any set /node x
}

@test "memory stays bounded when a hundred clients write small nodes at full speed and never read" {
    make_node 1
    flood 1000 1 write /node 100 50 &
    flood 1000 2 write /node 100 50
    wait $!
    peaks_below "$(own_mib)" "small writes"
    answers_soon
    # This write queues behind all admitted writes, hence the long timeout.
    ctl_any --timeout 40 set /node x
}

@test "memory stays bounded when a follower is frozen under full load and then catches up" {
    find_roles
    ctl "$OTHER" create --dir /set
    in_background "$QUORUMFS_TESTS/bench/bench_native" set --server "$(servers "$OTHER")" --folder /set \
        --nodes 100 --bytes 16384 --outstanding 128 --seconds 600 >"$T/bench.log" 2>&1
    bench=$!
    moves_on "$LEADER" 300
    kill -STOP "${PIDS[FOLLOWER]}"
    for ((i = 0; i < FLOOD_SECONDS; i++)); do
        moves_on "$LEADER" 2000
    done
    kill "$bench"
    kill -CONT "${PIDS[FOLLOWER]}"
    catches_up "$FOLLOWER" "$LEADER"
    peaks_below "$(own_mib)" "frozen follower"
}

@test "memory stays bounded when clients write large nodes at full speed and never read" {
    make_node 1
    flood 4 1 write /node 1048576 2 &
    flood 4 2 write /node 1048576 2
    wait $!
    peaks_below $(($(own_mib) + 2 * $(limit_mib SEND_QUEUE_BYTES_MAX))) "large writes"
    answers_soon
    ctl_any --timeout 40 set /node x
}

@test "watchers that never read share one limit of memory, and a watcher that reads gets all events" {
    local before
    make_node 1
    before=$(memory_kib "${PIDS[1]}" VmHWM)
    # Each watcher stays below its own limit. Together they would take 480 MiB.
    python3 -S "$BATS_TEST_DIRNAME/turns.py" "127.0.0.1:${CLIENT_PORTS[1]}" deaf_watchers 40
    has_logged 1 "memory for unsent messages is full"
    [ $(($(memory_kib "${PIDS[1]}" VmHWM) - before)) -le $((4 * $(limit_mib SEND_QUEUES_BYTES_MAX) * 1024)) ]
    answers_soon
}
