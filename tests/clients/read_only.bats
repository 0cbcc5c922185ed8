# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Read-only clients of a replica without a majority (zk_read_only; ZooKeeper's readonlymode.enabled): kazoo, the C
# client and the Java client.

load ../lib/clients

READ_ONLY=true

said() { grep -qx "$1" "$T/said"; }

@test "clients that allow read-only mode read without a majority, and write again when it is back" {
    start_servers 3
    local first=${SERVERS%%,*}
    py_in_background read_only "$SERVERS" >"$T/said"
    wait_for 40 said ready
    [ "$(four_letters "$first" isro)" = rw ]
    kill_server 2
    kill_server 3
    wait_for 40 said reads
    [ "$(four_letters "$first" isro)" = ro ]
    [[ $(four_letters "$first" srvr) == *"Mode: read-only"* ]]
    timeout 30 "$QUORUMFS_TESTS/clients/mt_client" "$first" read
    zkcli "$first" -r get /app | grep -qx before
    restart_server 2
    wait_for 60 said changes
}
