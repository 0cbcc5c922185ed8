# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Runs the commands of zkcli.txt in ZooKeeper's own shell, and compares the answers with those in that file. Apache
# ZooKeeper gives the same answers (check with CLIENTS_AGAINST=zookeeper).

load ../lib/clients

# Each command is followed by `get /mark`. This answer of zkCli.sh then marks the end of the command's output.
MARK='Node does not exist: /mark'

commands()
{
    sed -n 's/^> \(.*\)/\1\nget \/mark/p' "$1"
    echo quit
}

# answers TRANSCRIPT SAID: formats the output like zkcli.txt, with each answer below its command, and with zxids and
# times masked. Watch events are moved to the end, because the watcher thread prints them at any time, even within a
# line. The event for the close is dropped, because it may come too late.
answers()
{
    # shellcheck disable=SC2016 # the dollars are awk's
    {
        sed -zE 's/\n(WATCHER::|WatchedEvent [^\n]*)\n//g' "$2"
        grep '^WatchedEvent' "$2" | grep -v state:Closed
    } | sed -E 's/(Zxid = 0x).*/\1X/; s/((c|m)time = ).*/\1T/; s/(ephemeralOwner = 0x)[1-9a-f].*/\1S/
            s/^(ZooKeeper CLI version: ).*/\1V/; s/^(WatchedEvent .*) zxid: .*/\1/; s/127\.0\.0\.1:[0-9]+/ADDRESS/g' |
        awk -v mark="$MARK" '
            FNR == NR {
                if (sub(/^> /, "")) {
                    command[++count] = $0
                }
                next
            }
            /^$/ { next }
            /^ip: / { address = $0 "\n"; next }
            $0 == mark { printf "%s", address; address = ""; at++; print "> " command[at + 1]; next }
            /^JLine support is disabled$/ { print "> " command[1]; begun = 1; next }
            begun { print }' "$1" - | sed '/^> $/d'
}

shell_answers()
{
    local transcript=$BATS_TEST_DIRNAME/zkcli.txt
    start_servers "$1"
    commands "$transcript" | zkcli "$SERVERS" >"$T/said" || true # zkcli exits with the status of its last command
    answers "$transcript" "$T/said" >"$T/answers"
    diff -u <(grep -v '^#' "$transcript") "$T/answers"
}

@test "zkCli.sh: every command gives the expected answer on one replica" {
    shell_answers 1
}

@test "zkCli.sh: every command gives the expected answer on three replicas" {
    shell_answers 3
}

@test "zkCli.sh: a command can be given as arguments" {
    start_servers 1
    zkcli "$SERVERS" create /a b
    run -0 zkcli "$SERVERS" get /a
    says $'\nb'
    run ! zkcli "$SERVERS" get /none
}
