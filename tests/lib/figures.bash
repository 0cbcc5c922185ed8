# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# What the scripts of tests/bench share: figures from lines of key=value, what processes cost, and a load that goes on
# when it is told. Behind ../lib/ensemble.

# all_values KEY: prints its values from lines of key=value on stdin.
all_values()
{
    tr ' ' '\n' | sed -n "s/^$1=//p"
}

value()
{
    all_values "$1" | tail -n 1
}

# The median of the numbers on stdin.
median()
{
    sort -g | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'
}

median_of()
{
    all_values "$1" | median
}

# leader_first ADDRESSES LEADER: the same addresses, with the leader's (counted from 1) first.
leader_first()
{
    local all
    IFS=, read -ra all <<<"$1"
    local first=${all[$2 - 1]}
    unset "all[$2 - 1]"
    (IFS=, && echo "$first,${all[*]}")
}

# The addresses of our replicas for ZooKeeper clients, with the leader's first.
client_addresses()
{
    local all
    all=$(printf '127.0.0.1:%d,' "${CLIENT_PORTS[@]:1}")
    leader_first "${all%,}" "$(leader)"
}

# run_load ADDRESSES "PIDS" REQUEST:IN-FLIGHT OPTION...: prints the line of bench_zookeeper. 64 in flight are 8
# sessions with 8 each, spread over all servers; a single session goes to the first address.
run_load()
{
    local sessions
    sessions=$(awk -v count="${3#*:}" 'BEGIN { print int(sqrt(count)) }')
    "$QUORUMFS_TESTS/bench/bench_zookeeper" --server "$1" --pids "${2// /,}" --nodes 1000 --folders 128 \
        --sessions "$sessions" --in-flight $((${3#*:} / sessions)) "${@:4}" "${3%:*}" | grep '^what='
}

ratio()
{
    awk -v a="$1" -v b="$2" 'BEGIN { if (b > 0) printf "%.1f", a / b; else printf "-" }'
}

# rss_kib PIDS...: their memory.
rss_kib()
{
    local pid sum=0
    for pid in "$@"; do
        sum=$((sum + $(awk '/^VmRSS/ { print $2 }' "/proc/$pid/status")))
    done
    echo $sum
}

# Seconds of processor time, in hundredths.
cpu_ticks()
{
    local pid sum=0
    for pid in "$@"; do
        sum=$((sum + $(awk '{ print $14 + $15 }' "/proc/$pid/stat")))
    done
    echo $sum
}

# begin ARGUMENTS...: a load that waits for a line from us; what it says is in $T/said.
begin()
{
    rm -f "$T/go"
    mkfifo "$T/go"
    : >"$T/said"
    "$LOAD" "$@" <"$T/go" >"$T/said" 3>&- 8>&- &
    LOAD_PID=$!
    OTHERS+=($!)
    exec 9>"$T/go"
}

go()
{
    echo >&9
    exec 9>&-
    wait "$LOAD_PID"
}

said()
{
    grep -q "^$1 " "$T/said"
}
