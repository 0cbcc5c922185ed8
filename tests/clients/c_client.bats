# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# ZooKeeper's C client: mt_client.c.

load ../lib/clients

MT_CLIENT=$QUORUMFS_TESTS/clients/mt_client

@test "all functions of the C client work on one replica" {
    start_servers 1
    timeout 400 "$MT_CLIENT" "$SERVERS"
}

@test "all functions of the C client work on three replicas" {
    start_servers 3
    timeout 400 "$MT_CLIENT" "$SERVERS"
}

# server_of WORD: prints the position in SERVERS of the port that the client has reported after this word.
server_of()
{
    local port
    port=$(sed -n "s/^$1 //p" "$T/client.out")
    tr , '\n' <<<"$SERVERS" | grep -n ":$port\$" | cut -d : -f 1
}

@test "the C client: session, ephemeral node and watch outlive the replica" {
    start_servers 3
    in_background timeout 400 "$MT_CLIENT" "$SERVERS" survive >"$T/client.out"
    client=$!
    wait_for 300 grep -q '^ready ' "$T/client.out" # The client sets 8,000 watches, and fails by itself if answers stop.
    kill_server "$(server_of ready)"
    wait_for 30 grep -q '^reconnected ' "$T/client.out"
    [ "$(server_of reconnected)" -ne "$(server_of ready)" ]
    SERVERS=$(cut -d , -f "$(server_of reconnected)" <<<"$SERVERS") zk 'zk.set("/survive", b"go on")'
    wait "$client"
    grep -qx survived "$T/client.out"
}
