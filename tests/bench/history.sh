#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
#   history.sh [writes|versions|restores|puts]
#
# Measures the cost of a history, compared with the same load in a directory without one. For docs/performance.md.
#   writes     three replicas; alternates between the directories for ROUNDS rounds (7) of SECONDS_EACH seconds (2)
#   versions   one replica that keeps VERSIONS versions (1,000,000); measures memory, startup, reads, and the longest
#              turns of its event loop
#   restores   one replica; the time, longest turn and peak memory of large transactions of put and restore
#   puts       one replica; the round trips of put for 1,000 small files
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
. tests/lib/turns.bash
: "${ROUNDS:=7}" "${SECONDS_EACH:=2}" "${VERSIONS:=1000000}"

# sets FOLDER IN_FLIGHT SECONDS: writes to nodes in FOLDER and prints the writes per second.
sets()
{
    native set --server "$(servers 1)" --folder "$1" --nodes 1000 --outstanding "$2" --seconds "$3" | value ops_per_s
}

# ms COMMAND...: runs the command five times and prints the median time in milliseconds.
ms()
{
    local i begin
    for i in 1 2 3 4 5; do
        begin=${EPOCHREALTIME/./}
        "$@" >/dev/null
        echo $(((${EPOCHREALTIME/./} - begin) / 1000))
    done | median
}

writes()
{
    local flight folder i
    start_ensemble 3
    ctl 1 create --dir /with >/dev/null
    ctl 1 history --keep 30d /with >/dev/null
    for flight in 1 64; do
        for ((i = 0; i < ROUNDS; i++)); do
            for folder in without with; do
                sets /$folder $flight "$SECONDS_EACH" >>"$T/$folder-$flight"
            done
        done
        echo "sets a second, $flight in flight: $(median <"$T/without-$flight") without a history," \
            "$(median <"$T/with-$flight") with one"
    done
}

# fill FOLDER: rewrites 1,000 files until the replica has applied VERSIONS more entries.
fill()
{
    local until=$(($(applied 1) + VERSIONS))
    until has_applied 1 $until; do
        sets "$1" 256 1 >/dev/null
    done
}

restart()
{
    local begin
    stop_replica 1
    begin=${EPOCHREALTIME/./}
    start_replica 1
    until ctl 1 stat / >/dev/null 2>&1; do :; done
    echo "$1: start $(((${EPOCHREALTIME/./} - begin) / 1000)) ms, then $(mib VmRSS "${PIDS[1]}") MiB"
}

is_empty() { ctl 1 --json history /with | grep -q '"bytes": *0\b'; }

longest()
{
    turns_begin
    "${@:2}" >/dev/null
    echo "longest turn, $1: $(longest_turn) ms"
}

forget()
{
    ctl 1 history --forget /with
    wait_for 300 is_empty
}

versions()
{
    local file=/with/000000/000007 middle
    BATS_FILE_TMPDIR=$T write_turns_library
    PREFIX=with_turns
    start_ensemble 1
    fill /without
    echo "without a history: $(mib VmRSS "${PIDS[1]}") MiB under load"
    restart "without a history"
    ctl 1 create --dir /with >/dev/null
    ctl 1 history --keep 30d --bytes 10G /with >/dev/null
    middle=$(($(applied 1) + VERSIONS / 2))
    fill /with
    echo "$VERSIONS versions: $(mib VmRSS "${PIDS[1]}") MiB under load, $(du -sm "$T/1" | cut -f 1) MiB on disk"
    restart "$VERSIONS versions"
    echo "quorumctl: stat $(ms ctl 1 stat $file) ms, log of a file $(ms ctl 1 log $file) ms," \
        "ls -l of 1,000 files $(ms ctl 1 ls -l /with/000000) ms, then $(ms ctl 1 ls -l --at $middle /with/000000) ms"
    longest "all versions expire" forget
    longest "reading after that" ctl 1 log $file
    ctl 1 create /with/large >/dev/null
    head -c 64M /dev/urandom | ctl 1 set /with/large - >/dev/null
    longest "64 MiB are emptied" ctl 1 set /with/large ''
    longest "64 MiB expire" forget
}

# costs TITLE COMMAND...: runs the command on a replica that has just started.
costs()
{
    local begin
    restart '' >/dev/null
    turns_begin
    begin=${EPOCHREALTIME/./}
    "${@:2}" >/dev/null
    echo "$1: $(((${EPOCHREALTIME/./} - begin) / 1000)) ms, longest turn $(longest_turn) ms," \
        "at most $(mib VmHWM "${PIDS[1]}") MiB"
}

# make_files COUNT BYTES: fills $T/files with new random files.
make_files()
{
    rm -rf "$T/files"
    mkdir "$T/files"
    head -c $(($1 * $2)) /dev/urandom | split -a 5 -b "$2" - "$T/files/"
}

start_with_history()
{
    start_ensemble 1
    ctl 1 create --dir /with >/dev/null
    ctl 1 history --keep 30d --bytes 10G /with >/dev/null
}

restores()
{
    local shape count bytes first
    BATS_FILE_TMPDIR=$T write_turns_library
    PREFIX=with_turns
    start_with_history
    for shape in 4:62914560 20000:100 20000:12582; do
        count=${shape%:*} bytes=${shape#*:}
        make_files "$count" "$bytes"
        costs "$count files of $bytes bytes, put" ctl 1 put -r "$T/files" /with/files
        first=$(applied 1)
        make_files "$count" $((bytes + 1))
        ctl 1 put -r "$T/files" /with/files >/dev/null
        costs "  restored over others" ctl 1 restore --at "$first" /with
        ctl 1 rm -r /with/files
        costs "  restored after rm -r" ctl 1 restore --at "$first" /with
        ctl 1 rm -r /with/files
    done
}

put_round_trips()
{
    rm -f "$T/proxy"
    python3 tests/bench/round_trips.py "$T/proxy" "$T/1/sock" \
        "$QUORUMFS_BIN/quorumctl" --server "unix:$T/proxy" put -r --delete "$T/files" /with/files
}

puts()
{
    local round dir file
    start_with_history
    for round in new changed; do
        for dir in "$T"/files/{0..9}/{0..9}; do
            mkdir -p "$dir"
            for file in "$dir"/{0..9}; do
                printf '%-500s' "$round" >"$file"
            done
        done
        echo "1,000 $round files of 500 bytes in 100 directories: $(put_round_trips) round trips"
    done
}

"${1:-writes}"
