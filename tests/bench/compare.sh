#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/compare.sh QUORUMD...`: compares builds of quorumd, to show what a change gains. Each build runs an
# ensemble of three. All ensembles get their load at the same time, so a virtual machine whose speed drifts slows them
# all alike. The result is the processor time for one request; rates and latencies are those of a shared machine. Prints
# medians, and the median change against the previous build in the same round.
#
# Defaults: ROUNDS=9, MS=1000 (length of a round), BYTES=1024, LOADS="set:1 set:64 set:256 create:64". Each load has the
# form REQUEST:NUMBER_IN_FLIGHT. LAST_SETTINGS has more lines for the configuration of the last build.
#
# With ALTERNATE=1 the builds take turns instead, each with the whole machine, and the change is that of the rate.
set -eu

if [ $# -eq 0 ]; then
    echo "usage: tests/bench/compare.sh QUORUMD..." >&2
    exit 2
fi
mapfile -t BUILDS < <(realpath -e "$@")
[ ${#BUILDS[@]} -eq $# ] || exit 2
cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
: "${ROUNDS:=9}" "${MS:=1000}" "${BYTES:=1024}"
read -ra LOADS <<<"${LOADS:-set:1 set:64 set:256 create:64}"
CHANGE_OF=cpu_us CHANGE_TITLE='of cpu'
[ -z "${ALTERNATE:-}" ] || CHANGE_OF=ops_per_s CHANGE_TITLE='of rate'

ADDRESSES=() SERVER_PIDS=() # by build

# start NUMBER: starts an ensemble of the build with this number, in its own directory.
start()
{
    local T=$T/$1 PIDS=()
    mkdir "$T"
    ln -s "$(realpath "$QUORUMFS_BIN/quorumctl")" "$T"
    ln -s "${BUILDS[$1]}" "$T/quorumd"
    local QUORUMFS_BIN=$T i
    local SETTINGS=${SETTINGS:-}
    [ "$1" -ne $((${#BUILDS[@]} - 1)) ] || SETTINGS+=$'\n'${LAST_SETTINGS:-}
    write_configs 3
    for i in 1 2 3; do
        start_replica "$i"
    done
    OTHERS+=("${PIDS[@]}")
    for i in 1 2 3; do
        wait_for 20 takes_changes "$i"
    done
    ADDRESSES[$1]=$(client_addresses)
    SERVER_PIDS[$1]=${PIDS[*]}
}

# change KEY NEW OLD: prints the median change of KEY, in percent, between corresponding lines of the two files.
change()
{
    paste <(all_values "$1" <"$2") <(all_values "$1" <"$3") |
        awk '{ printf "%.1f\n", ($2 > 0 ? $1 / $2 - 1 : 0) * 100 }' | median
}

report()
{
    local i new old
    for i in "${!BUILDS[@]}"; do
        old=${new:-$T/$1-$i} new=$T/$1-$i
        printf '%-11s %-16s %8s %+6.1f %% %10s %8s %8s\n' "$1" "${BUILDS[i]##*/}" \
            "$(median_of cpu_us <"$new")" "$(change "$CHANGE_OF" "$new" "$old")" \
            "$(median_of ops_per_s <"$new")" "$(median_of p50_us <"$new")" "$(median_of p99_us <"$new")"
    done
}

# load_all LOAD: runs one round on all builds.
load_all()
{
    local build pid pids=()
    for build in "${!BUILDS[@]}"; do
        run_load "${ADDRESSES[build]}" "${SERVER_PIDS[build]}" "$1" --ms "$MS" --bytes "$BYTES" >>"$T/$1-$build" &
        if [ -n "${ALTERNATE:-}" ]; then
            wait $!
        else
            pids+=($!)
        fi
    done
    for pid in "${pids[@]}"; do
        wait "$pid"
    done
}

for build in "${!BUILDS[@]}"; do
    start "$build"
done
printf '%-11s %-16s %8s %8s %10s %8s %8s\n' load build "cpu us" "$CHANGE_TITLE" "per second" "p50 us" "p99 us"
for load in "${LOADS[@]}"; do
    for ((round = 0; round < ROUNDS; round++)); do
        load_all "$load"
    done
    report "$load"
done
