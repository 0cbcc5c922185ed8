# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# ZooKeeper's own shell: the commands of zkcli.txt, whose answers must be those written there, as
# Apache ZooKeeper gives them (CLIENTS_AGAINST=zookeeper).

load ../lib/clients

# A line that zkCli.sh prints for `get /mark` shows where the answer of a command ends.
MARK='Node does not exist: /mark'

commands()
{
    sed -n 's/^> \(.*\)/\1\nget \/mark/p' "$1"
    echo quit
}

# answers TRANSCRIPT SAID: formats the output like zkcli.txt, with each answer below its command and zxids and times
# masked. The watcher thread prints at any time, even within a line, so its events move to the end. Its event for the
# close is dropped, because it may come too late.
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
    commands "$transcript" | zkcli "$SERVERS" >"$T/said" || true # its status is that of the last command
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
