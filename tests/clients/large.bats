# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Requests above 1 MiB (jute_maxbuffer), as Solr sends them with large configsets, and transactions of many parts, as
# HBase sends them.

load ../lib/clients

@test "nodes of several MiB can be created, set and read, also in a transaction" {
    SETTINGS='jute_maxbuffer = 4M' start_servers 3
    py large "$SERVERS"
    # An import handles large nodes too, even when it is repeated.
    for _ in 1 2; do
        ctl 1 --json import --merge "zk://$SERVERS/config" /copy >"$T/json"
    done
    [ "$(jq -c '[.changed, .unchanged, .complete]' "$T/json")" = '[0,2,true]' ]
    ctl 1 get /config | cmp - <(ctl 1 get /copy)
}
