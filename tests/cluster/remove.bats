#!/usr/bin/env bats
# shellcheck shell=bash disable=SC2030,SC2031,SC2034,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl rm -r.

load ../lib/ensemble

setup() { ensemble_setup; }
teardown() { ensemble_teardown; }

# fill COUNT: files in directories of 1,000 below /fill
fill() { "$QUORUMFS_TESTS/bench/bench_native" fill --server "$(servers)" --nodes "$1" --outstanding 256; }

has_level() { [ "$(ctl 1 --json status | jq .feature_level)" -ge "$1" ]; }

start_one()
{
    start_ensemble 1
    wait_for 10 has_level "${1:-12}"
}

has_lines() { [ "$(wc -l <"$1")" -ge "$2" ]; }

@test "a few entries remove a thousand files, and watches and quotas see each one" {
    local before
    start_one
    fill 1000
    ctl 1 quota --nodes 2000 /
    before=$(applied 1)
    in_background "$QUORUMFS_BIN/quorumctl" --server "$(servers)" watch -r --since "$before" /fill >"$T/events"
    run -0 ctl 1 --json rm -r /fill
    [ "$(jq .removed <<<"$output")" = 1002 ]
    [ $(($(applied 1) - before)) -lt 12 ]
    wait_for 10 has_lines "$T/events" 1002
    [ "$(awk '$2 == "removed" { print $3 }' "$T/events" | sort -u | wc -l)" = 1002 ]
    [[ $(tail -n 1 "$T/events") == *" removed /fill "* ]]
    [ "$(ctl 1 --json quota / | jq .nodes)" = 0 ]
}

@test "a terminal shows the progress" {
    start_one
    fill 300
    script -qec "'$QUORUMFS_BIN/quorumctl' --server '$(servers)' rm -r /fill" /dev/null </dev/null >"$T/terminal"
    grep -q "removing: 250 nodes" "$T/terminal"
    [[ $(<"$T/terminal") == *$'\r\e[K' ]]
}

@test "rm -r stops at a node that the caller may not remove, and names it" {
    start_one
    ctl 1 create --dir --mode 777 /open
    ctl 1 create --dir --mode 755 /open/closed
    ctl 1 create $'/open/closed/a\eb' text
    run -1 "$QUORUMFS_BIN/quorumctl" --server "127.0.0.1:${CLIENT_PORTS[1]}" rm -r /open
    [ "$output" = 'quorumctl: rm /open/closed/a\x1bb: permission denied (ACCESS)' ]
}

@test "a key empties its directory, but removes neither that directory nor anything outside" {
    start_one
    fill 10
    ctl 1 create /other text
    ctl 1 key add web --path /fill >"$T/web.key"
    ctl 1 key add reader --path /fill --read-only >"$T/reader.key"
    with_key() { "$QUORUMFS_BIN/quorumctl" --server "127.0.0.1:${CLIENT_PORTS[1]}" --key "$T/$1.key" "${@:2}"; }
    run -1 with_key reader rm -r /fill
    [[ $output == *"(KEY_READ_ONLY)" ]]
    run -1 with_key web rm -r /
    [ "$(ctl 1 ls "/fill/$(ctl 1 ls /fill)" | wc -l)" = 10 ]
    run -1 with_key web rm -r /fill
    [ "$output" = "quorumctl: rm /fill: permission denied (ACCESS)" ]
    [ "$(ctl 1 ls /fill)" = "" ]
    [ "$(ctl 1 get /other)" = text ]
}

@test "until all replicas are upgraded, each node takes an entry" {
    local before
    SETTINGS='feature_level = 11' start_one 11
    fill 100
    before=$(applied 1)
    run -0 ctl 1 --json rm -r /fill
    [ "$(jq .removed <<<"$output")" = 102 ]
    [ $(($(applied 1) - before)) -ge 102 ]
    [ "$(ctl 1 ls /)" = "" ]
}
