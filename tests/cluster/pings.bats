#!/usr/bin/env bats
# shellcheck shell=bash disable=SC2030,SC2031,SC2034,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Many sessions send pings at a fixed rate, however fast the replica answers. No turn of its event loop may take 20 ms
# of processor time. SESSIONS=9000 PING_SECONDS=10 for the long form.

load ../lib/shared
load ../lib/turns

SETTINGS='zk_connections_max = 0'
PREFIX=with_turns

: "${SESSIONS:=1000}" "${PINGS:=80000}" "${PING_SECONDS:=1}"

setup_file()
{
    [ -z "${QUORUMFS_SAN:-}" ] || skip "sanitizers take time of their own"
    write_turns_library
    share_ensemble 1
}

# Measures from the moment when all sessions are connected.
ping()
{
    coproc LOAD { "$QUORUMFS_TESTS/bench/bench_pings" "${CLIENT_PORTS[1]}" "$SESSIONS" "$PINGS" "$PING_SECONDS"; }
    local from=${LOAD[0]}
    exec {from}<&"$from"
    read -r -u "$from"
    turns_begin
    echo >&"${LOAD[1]}"
    read -r -u "$from" figures
    echo "# $figures" >&3
    wait "$LOAD_PID"
}

@test "turns stay short while sessions send 80,000 pings a second" {
    turns_stay_short ping
}
