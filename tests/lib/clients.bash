# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# ZooKeeper's clients for the files in tests/clients: `load ../lib/clients`. Each test gets a folder and starts its own
# servers, whose addresses are in SERVERS.

bats_require_minimum_version 1.5.0
load ../lib/ensemble
load ../lib/zookeeper

setup() { ensemble_setup; }
teardown() { ensemble_teardown; }

# address I: prints the client address of replica I.
address() { echo "127.0.0.1:${CLIENT_PORTS[$1]}"; }

# restart_with SCRIPT: restarts replica 1 after sed has run the script on its configuration.
restart_with()
{
    stop_replica 1
    sed -i "$1" "$T/1/conf"
    start_replica 1
    wait_for 10 serves 1
}

# says TEXT...: the output of the last `run` contains these texts, in this order.
says()
{
    # shellcheck disable=SC2154 # run sets it
    local text rest=$output
    for text; do
        if [[ $rest != *"$text"* ]]; then
            echo "no \"$text\" in: $output"
            return 1
        fi
        rest=${rest#*"$text"}
    done
}

# check_reports TEXT...: quorumd --check refuses the configuration of replica 1 with these texts.
check_reports()
{
    run -2 "$QUORUMFS_BIN/quorumd" --check --config "$T/1/conf"
    says "$@"
}

# py NAME ARGUMENT...: runs NAME.py of the test's folder.
py() { timeout 600 "$PYTHON" -W ignore "$BATS_TEST_DIRNAME/$1.py" "${@:2}"; }

# py_in_background NAME ARGUMENT...: like py; $! is the pid of the interpreter.
py_in_background() { in_background "$PYTHON" -W ignore "$BATS_TEST_DIRNAME/$1.py" "${@:2}"; }

# zk [USER:PASSWORD] STATEMENTS: runs Python statements with a new kazoo client `zk` of SERVERS (statements.py). All
# calls of a test share one interpreter, because importing kazoo takes longer than most statements.
zk()
{
    local statements=${*: -1} result
    if [ -z "${KAZOO_PID:-}" ]; then
        coproc KAZOO { exec "$PYTHON" -W ignore "$BATS_TEST_DIRNAME/statements.py" 3>&- 8>&-; }
        OTHERS+=("$KAZOO_PID")
    fi
    printf '%s\t%s\t%s\n' "$SERVERS" "${2:+$1}" "${statements//$'\n'/$'\r'}" >&"${KAZOO[1]}"
    read -r -t 120 -u "${KAZOO[0]}" result && [ "$result" = ok ]
}

# zkcli ADDRESSES [ARGUMENT...]: runs the program behind zkCli.sh, with the JVM options in ZKCLI_OPTIONS. The first run
# leaves an archive of its classes in the build folder, which halves the start time of later runs.
zkcli()
{
    local archive=$QUORUMFS_TESTS/clients/zkcli.jsa jars=$ZOOKEEPER_JARS use status=0
    printf -v use :/usr/share/java/netty-%s.jar buffer codec common handler resolver transport
    jars+=$use
    use=-XX:SharedArchiveFile=$archive
    [ -e "$archive" ] || use=-XX:ArchiveClassesAtExit=$archive.$$
    timeout 60 "${JAVA[@]}" "$use" -Xlog:disable -Dorg.slf4j.simpleLogger.defaultLogLevel=off "${ZKCLI_OPTIONS[@]}" \
        -cp "$jars" org.apache.zookeeper.ZooKeeperMain -server "$@" 2>&1 || status=$?
    # A JVM that was killed may have left half an archive.
    [ ! -e "$archive.$$" ] || [ "$status" -ge 124 ] || mv "$archive.$$" "$archive"
    return "$status"
}
