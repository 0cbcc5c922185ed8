# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Sends the same requests to Apache ZooKeeper and to quorumfs, and compares every answer and event (differential.py).
# SEED=n OPS=n for another sequence; with KEEP=folder the transcripts stay there.

load ../lib/ensemble
load ../lib/zookeeper

SERVER_JARS=$ZOOKEEPER_JARS_39

: "${SEED:=1}" # fixed, so that make check is repeatable; set SEED to search for new differences
: "${OPS:=800}"
ENFORCE_QUOTA=true # without it zkcli.bats
FOLDER=$BATS_TEST_DIRNAME

# Records the answers of Apache ZooKeeper.
setup_file()
{
    ensemble_setup
    export PEER=$T/peer.json
    start_zookeeper 1
    record "$ZOOKEEPER" "$PEER"
    kill "${ZOOKEEPER_PIDS[1]}"
}

teardown_file() { ensemble_teardown; }

setup() { ensemble_setup; }

teardown()
{
    if [ -n "${KEEP:-}" ]; then
        cp "$PEER" "$T"/*.json "$KEEP"
    fi
    ensemble_teardown
}

# record ADDRESSES FILE
record()
{
    "$PYTHON" "$FOLDER/differential.py" record "$1" "$SEED" "$OPS" >"$2"
}

compare()
{
    "$PYTHON" "$FOLDER/differential.py" compare "$@"
}

# same_on N DIFFERENCES...: N replicas answer like ZooKeeper, except for the differences in these files.
same_on()
{
    echo "SEED=$SEED OPS=$OPS"
    (cd "$FOLDER" && cat "${@:2}") >"$T/differences"
    start_servers "$1"
    record "$SERVERS" "$T/ours.json"
    compare "$PEER" "$T/ours.json" "$T/differences"
}

@test "every answer and event matches Apache ZooKeeper, except for the intended differences" {
    same_on 1 differences.txt
}

# Each session is on a replica of its own.
@test "every answer and event matches Apache ZooKeeper on three replicas" {
    # shellcheck disable=SC2034 # start_servers reads it
    local RECONFIG=false
    same_on 3 differences.txt differences_of_three.txt
}

# The comparison must find and name each change of a transcript. Values that may differ between two runs are masked, or
# the tests above would fail.
@test "the comparison finds each planted difference, and none between equal transcripts" {
    local plant
    compare "$PEER" "$PEER"
    tail -n 600 "$PEER" >"$T/part.json"
    for plant in version error child swap lost more zxid closed; do
        "$PYTHON" "$FOLDER/plant.py" "$plant" "$T/part.json" >"$T/planted.json"
        run compare "$T/part.json" "$T/planted.json"
        echo "$plant: $output"
        [ "$status" -eq 1 ]
        [[ $output == *" 1 differences, 0 allowed" ]]
    done
    # No allowed difference hides a wrong answer to an application.
    "$PYTHON" "$FOLDER/plant.py" applications "$PEER" >"$T/planted.json"
    run compare "$PEER" "$T/planted.json" "$FOLDER/differences.txt"
    echo "applications: $output"
    [ "$status" -eq 1 ]
    [[ $output == *" 6 differences, 0 allowed" ]]
    # An allowed difference that never occurs is an error.
    printf '# no reason\nA ask * => create2 no such thing\n' >"$T/allowed"
    run compare "$PEER" "$PEER" "$T/allowed"
    [ "$status" -eq 1 ]
    [[ $output == *"allowed but never seen"* ]]
}
