# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Sends the same requests to Apache ZooKeeper and to quorumfs, and compares every answer and event (differential.py).
# SEED=n and OPS=n select another sequence. KEEP=folder saves the transcripts in that folder.

load ../lib/clients

SERVER_JARS=$ZOOKEEPER_JARS_39

: "${SEED:=1}" # fixed, so that make check is repeatable; set SEED to search for new differences
: "${OPS:=800}"
ENFORCE_QUOTA=true # zkcli.bats covers the case without enforcement

# Records the answers of Apache ZooKeeper.
setup_file()
{
    ensemble_setup
    export PEER=$T/peer.json
    start_zookeeper 1
    py differential record "$ZOOKEEPER" "$SEED" "$OPS" >"$PEER"
    kill "${ZOOKEEPER_PIDS[1]}"
}

teardown_file() { ensemble_teardown; }

teardown()
{
    if [ -n "${KEEP:-}" ]; then
        cp "$PEER" "$T"/*.json "$KEEP"
    fi
    ensemble_teardown
}

# same_on N DIFFERENCES...: N replicas answer like ZooKeeper, except for the differences in these files.
same_on()
{
    echo "SEED=$SEED OPS=$OPS"
    (cd "$BATS_TEST_DIRNAME" && cat "${@:2}") >"$T/differences"
    start_servers "$1"
    py differential record "$SERVERS" "$SEED" "$OPS" >"$T/ours.json"
    py differential compare "$PEER" "$T/ours.json" "$T/differences"
}

@test "every answer and event matches Apache ZooKeeper, except for the intended differences" {
    same_on 1 differences.txt
}

# Each session is on a replica of its own.
@test "every answer and event matches Apache ZooKeeper on three replicas" {
    RECONFIG=false same_on 3 differences.txt differences_of_three.txt
}

# The comparison must find and name each change of a transcript. Values that may differ between two runs are masked, or
# the tests above would fail.
@test "the comparison finds each planted difference, and none between equal transcripts" {
    py plant "$PEER" "$BATS_TEST_DIRNAME/differences.txt"
    # An allowed difference that never occurs is an error.
    printf '# no reason\nA ask * => create2 no such thing\n' >"$T/allowed"
    run -1 py differential compare "$PEER" "$PEER" "$T/allowed"
    says "allowed but never seen"
}
