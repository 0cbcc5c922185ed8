# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Sessions under heavy use: pipelined requests (also while leaders are killed), repeated reconnects, large reads, and
# more ephemeral nodes than fit in one log entry.

load ../lib/clients

@test "a pipelined read shows the writes sent before it, and none sent after it" {
    start_servers 3
    py fifo "$SERVERS" "${PIPELINED:-400}"
}

@test "a client that moves to another replica sees nothing older, and gets the events that it missed" {
    start_servers 3
    py hop "$SERVERS" "${HOPS:-50}"
}

@test "pipelined writes are applied in order and once while leaders are killed" {
    local client leader _
    start_servers 3
    in_background py pipeline "$SERVERS" "$T"
    client=$!
    wait_for 20 test -e "$T/begun"
    for _ in 1 2 3; do
        leader=$(leader)
        kill_replica "$leader"
        wait_for 20 has_leader_but "$leader"
        start_replica "$leader"
        wait_for 20 serves "$leader"
    done
    touch "$T/stop"
    wait "$client"
}

@test "a client that reads for longer than its session timeout keeps its session" {
    start_servers 1
    py sessions read_slowly "$SERVERS"
}

@test "a session ends at once, even if its client does not wait for the answer to its close" {
    start_servers 3
    py sessions leave "$SERVERS"
}

has_none_left() { [ -z "$(ctl "$1" ls /many)" ]; }

@test "a session with more ephemerals than fit in one entry leaves none, though the leader dies" {
    local leader
    start_servers 3
    py sessions close_with_many_ephemerals "$SERVERS"
    leader=$(leader)
    kill_replica "$leader"
    wait_for 20 has_leader_but "$leader"
    wait_for 30 has_none_left $((leader % 3 + 1))
}
