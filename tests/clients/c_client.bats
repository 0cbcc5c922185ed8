# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# ZooKeeper's C client: mt_client.c.

load ../lib/ensemble
load ../lib/zookeeper

setup()
{
    ensemble_setup
    MT_CLIENT=$QUORUMFS_TESTS/clients/mt_client
}

teardown() { ensemble_teardown; }

@test "all functions of the C client work on one replica" {
    start_servers 1
    timeout 60 "$MT_CLIENT" "$SERVERS"
}

@test "all functions of the C client work on three replicas" {
    start_servers 3
    timeout 60 "$MT_CLIENT" "$SERVERS"
}

has_line()
{
    grep -q "^$1 " "$T/client.out"
}

# Prints the replica whose port the client reported in the line that starts with $1.
server_of()
{
    local port i=0 address
    port=$(sed -n "s/^$1 //p" "$T/client.out")
    for address in ${SERVERS//,/ }; do
        i=$((i + 1))
        if [ "${address##*:}" = "$port" ]; then
            echo "$i"
        fi
    done
}

@test "the C client: session, ephemeral node and watch outlive the replica" {
    local client victim survivor
    start_servers 3
    in_background timeout 60 "$MT_CLIENT" "$SERVERS" survive >"$T/client.out"
    client=$!
    wait_for 20 has_line ready
    victim=$(server_of ready)
    kill_server "$victim"
    wait_for 30 has_line reconnected
    survivor=$(server_of reconnected)
    [ "$survivor" -ne "$victim" ]
    "$PYTHON" - "$(cut -d , -f "$survivor" <<<"$SERVERS")" <<'PYTHON'
import sys
from kazoo.client import KazooClient
zk = KazooClient(sys.argv[1])
zk.start()
zk.set('/survive', b'go on')
zk.stop()
PYTHON
    wait "$client"
    grep -qx survived "$T/client.out"
}
