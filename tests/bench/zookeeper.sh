#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/zookeeper.sh [SECONDS]`: compares three replicas with three servers of Debian's Apache ZooKeeper and
# with a baseline (floor_write.c). Each load gets new ensembles, and alternates between them. All sync every write. Beside the
# loads, another client of each ensemble writes ten bytes a second, as some client of a real ensemble always does. Then
# measures the cost of 10,000 sessions, of 10,000 and 100,000 watches, `get` in a tree of a million nodes, and a leader's
# death with 1,000 clients. Part of `make bench`.
# Without the package zookeeper it measures only quorumfs and the baseline.
#
# Each load runs for SECONDS (3) seconds, split into ROUNDS (5) rounds. SIZES="1024 100" sets the sizes of the values.
# LOADS="set:1 set:64 ..." sets the loads, as REQUEST:NUMBER_IN_FLIGHT, or none. QUICK=1 uses a tenth of the sessions
# and nodes. ONLY_LOADS=1 stops after the loads. LARGE_TREE=1 measures only that tree.
# `tests/bench/zookeeper.sh writes` measures only `set` and `create` of 1 KiB, for
# 4 seconds each.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
. tests/lib/zookeeper.bash
LOAD=$QUORUMFS_TESTS/bench/bench_zookeeper
TIME=${1:-3}
if [ "$TIME" = writes ]; then
    TIME=4 SIZES=1024 LOADS=$(echo {set,create}:{1,64,256}) ONLY_LOADS=1
fi
ROUNDS=${ROUNDS:-5}
read -ra LOADS <<<"${LOADS-$(echo {set,get,create}:{1,64,256})}"
MANY=$((10000 / (${QUICK:+9} + 1)))
BACK=$((MANY / 10))

use_zookeeper_defaults

declare -A ADDRESSES=() SERVER_PIDS=() # by system

start_both()
{
    local i
    start_with 3 'zk_connections_max = 0'
    ADDRESSES[quorumfs]=$(client_addresses)
    SERVER_PIDS[quorumfs]=${PIDS[*]}
    THEIRS=
    [ -e /usr/share/java/zookeeper.jar ] || return 0
    start_zookeeper 3
    for i in 1 2 3; do
        if four_letters "$(cut -d , -f "$i" <<<"$ZOOKEEPER")" srvr | grep -q '^Mode: leader'; then
            THEIR_LEADER=$i
        fi
    done
    THEIRS=$(leader_first "$ZOOKEEPER" "$THEIR_LEADER")
    ADDRESSES[zookeeper]=$THEIRS
    SERVER_PIDS[zookeeper]=${ZOOKEEPER_PIDS[*]:1}
}

start_floor()
{
    local ports
    read -ra ports <<<"$(free_ports 3)"
    in_background "$QUORUMFS_TESTS/bench/floor_write" "$T" "${ports[@]}" >"$T/floor"
    wait_for 60 grep -q '. .* .' "$T/floor"
    ADDRESSES[floor]=127.0.0.1:${ports[0]},127.0.0.1:${ports[1]},127.0.0.1:${ports[2]}
    SERVER_PIDS[floor]=$(<"$T/floor")
}

# measure SYSTEM LOAD BYTES MS: runs the load on that system for MS milliseconds, with values of BYTES bytes.
measure()
{
    run_load "${ADDRESSES[$1]}" "${SERVER_PIDS[$1]}" "$2" --bytes "$3" --ms "$4"
}

# multiple KEY A B: prints how many times as large the median of KEY is in the file A as in the file B.
multiple() { awk -v a="$(median_of "$1" <"$2")" -v b="$(median_of "$1" <"$3")" 'BEGIN { printf "%.2f", a / b }'; }

row() { printf '%-11s %6s %-10s %10s %8s %8s %8s %8s %8s %8s\n' "$@"; }

# compare LOAD BYTES: prints the medians of each system, and those of quorumfs as multiples of them.
compare()
{
    local load=$1 bytes=$2 systems=(quorumfs ${THEIRS:+zookeeper}) system round
    [[ $load == get:* ]] || systems+=(floor)
    for ((round = 0; round < ROUNDS; round++)); do
        for system in "${systems[@]}"; do
            measure "$system" "$load" "$bytes" $((TIME * 1000 / ROUNDS)) >>"$T/$system-$load-$bytes"
        done
    done
    for system in "${systems[@]}"; do
        local lines=$T/$system-$load-$bytes ours=$T/quorumfs-$load-$bytes
        row "$load" "$bytes" "$system" "$(median_of ops_per_s <"$lines")" "$(median_of p50_us <"$lines")" \
            "$(median_of p99_us <"$lines")" "$(median_of cpu_us <"$lines")" \
            "$(multiple ops_per_s "$ours" "$lines")" "$(multiple p99_us "$ours" "$lines")" "$(multiple cpu_us "$ours" "$lines")"
    done
}

# warm_up REQUEST BYTES: loads ZooKeeper for 50 seconds, because a cold JVM is half as fast. Prints its rate in each step,
# so that the reader sees whether it has settled. Most of its code serves all requests, so most steps are `set`, which does
# not grow the tree. Then quorumfs gets both loads, so that its tree is no smaller.
warm_up()
{
    local request rates=
    for request in set set set set set set set "$1" "$1" "$1"; do
        # A load runs a quarter longer than it is measured.
        rates+=" $request $(measure zookeeper "$request:256" "$2" 4000 | value ops_per_s)"
    done
    echo "# zookeeper warms up, per second:$rates"
    for request in set "$1"; do
        measure quorumfs "$request:256" "$2" 4000 >/dev/null
    done
}

# Each load gets new ensembles, so that none meets the tree of an earlier one.
compare_all()
{
    local load bytes
    row load bytes system "per second" "p50 us" "p99 us" "cpu us" "x rate" "x p99" "x cpu"
    for bytes in ${SIZES:-1024 100}; do
        for load in "${LOADS[@]}"; do
            start_both
            start_floor
            on_both heartbeat
            [ -z "$THEIRS" ] || warm_up "${load%:*}" "$bytes"
            compare "$load" "$bytes"
            start_over
        done
    done
}

# on_both FUNCTION ARGUMENT...: calls FUNCTION for each system, with `name`, `servers`, `pids` and `leader_pid` set.
on_both()
{
    local system name servers pids leader_pid
    for system in quorumfs ${THEIRS:+zookeeper}; do
        servers=${ADDRESSES[$system]}
        read -ra pids <<<"${SERVER_PIDS[$system]}"
        if [ "$system" = quorumfs ]; then
            name=ours leader_pid=${PIDS[$(leader)]}
        else
            name=theirs leader_pid=${ZOOKEEPER_PIDS[THEIR_LEADER]}
        fi
        "$@"
    done
}

# Measures the cost of sessions that only ping.
idle()
{
    local before after ticks
    before=$(rss_kib "${pids[@]}")
    begin --server "$servers" --sessions "$MANY" --timeout-ms 10000 --seconds 12 idle
    wait_for 120 said opened
    ticks=$(cpu_ticks "${pids[@]}")
    sleep 10
    ticks=$(($(cpu_ticks "${pids[@]}") - ticks))
    after=$(rss_kib "${pids[@]}")
    wait "$LOAD_PID"
    printf '%-10s %s sessions pinging every 3.3 s: opened in %s ms, %s KiB more (%s before), %s%% of a processor, expired %s\n' \
        "$name" "$MANY" "$(said_of opened ms)" $((after - before)) "$before" \
        "$(awk -v t=$ticks 'BEGIN { print t / 10 }')" "$(said_of idle expired)"
}

# watch NODES: every session watches each of the nodes.
watch()
{
    local before
    before=$(rss_kib "${pids[@]}")
    begin --server "$servers" --sessions "$MANY" --nodes "$1" watch
    wait_for 180 said watching
    before=$(($(rss_kib "${pids[@]}") - before))
    go
    printf '%-10s %s watches on %s node(s): set in %s ms, %s KiB with the sessions, all fired within %s ms\n' \
        "$name" $((MANY * $1)) "$1" "$(said_of watching ms)" "$before" "$(said_of fired ms)"
}

heartbeat() { in_background "$LOAD" --server "$servers" --bytes 10 --seconds 3600 heartbeat >/dev/null; }

# The first pass fills the cache of rows. Both go to one server, because each server has its own cache.
large_tree()
{
    local nodes=$((MANY * 100)) pass line
    "$LOAD" --server "$servers" --nodes "$nodes" --bytes 100 fill >/dev/null
    for pass in first second; do
        line=$(run_load "${servers%%,*}" "${pids[*]}" pass:64 --nodes "$nodes" --bytes 100)
        printf '%-10s get of %s nodes, %s pass: %s a second at %s us of processor time\n' "$name" "$nodes" $pass \
            "$(value ops_per_s <<<"$line")" "$(value cpu_us <<<"$line")"
    done
}

come_back()
{
    begin --server "$servers" --sessions "$BACK" --timeout-ms 10000 return
    wait_for 60 said opened
    kill -9 "$leader_pid"
    go
    printf '%-10s %s sessions when the leader dies: all back after %s ms, expired %s\n' "$name" "$BACK" \
        "$(said_of returned ms)" "$(said_of returned expired)"
}

if [ -n "${LARGE_TREE:-}" ]; then
    start_both
    on_both large_tree
    exit
fi
compare_all
[ -z "${ONLY_LOADS:-}" ] || exit 0
echo
start_both
if [ -n "$THEIRS" ]; then
    servers=$THEIRS heartbeat
    heartbeat_pid=$!
    warm_up get 100
    kill "$heartbeat_pid"
fi
on_both idle
on_both watch 1
on_both watch 10
on_both large_tree
on_both come_back
