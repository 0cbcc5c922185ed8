# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Bytes that no ZooKeeper client sends, while real clients run (garbage.py). SEED=n for other bytes.

load ../lib/clients

@test "garbage on the port does not affect other clients" {
    start_servers 1
    py garbage "$SERVERS" "${SEED:-$RANDOM}" "${SECONDS_OF_GARBAGE:-5}" "${PIDS[1]:-${ZOOKEEPER_PIDS[1]}}"
}
