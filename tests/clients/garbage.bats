# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Bytes that no ZooKeeper client sends, while real clients run (garbage.py). SEED=n for other bytes.

load ../lib/ensemble
load ../lib/zookeeper

: "${SEED:=$RANDOM}"
: "${SECONDS_OF_GARBAGE:=8}"
MEMORY_KIB=400000 # far less than the answers to the client that never reads

setup() { ensemble_setup; }

teardown() { ensemble_teardown; }

@test "garbage on the port does not affect other clients" {
    start_servers 1
    local server=${PIDS[1]:-${ZOOKEEPER_PIDS[1]:-}}
    SERVER_PID=$server timeout 120 "$PYTHON" -W ignore "$BATS_TEST_DIRNAME/garbage.py" \
        "$SERVERS" "$SEED" "$SECONDS_OF_GARBAGE" "$MEMORY_KIB"
    kill -0 "$server"
}
