#!/usr/bin/env bats
# shellcheck shell=bash disable=SC2016,SC2030,SC2031,SC2034,SC2153,SC2154,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl run --register: nodes that live with a program.

load ../lib/shared
load ../lib/programs

setup()
{
    join_replicas
    ctl_any create --dir /svc
}

# is_there PATH DATA: an ephemeral node with this data.
is_there()
{
    [ "$(ctl_any get "$1")" = "$2" ] && [ "$(ctl_any --json stat "$1" | jq .owner)" -ne 0 ]
}

is_not_there() { ! ctl_any stat "$1"; }

# serve PATH=DATA OPTION...: a program that is registered and runs until it is killed; $! is the launcher.
serve()
{
    local registration=$1
    shift
    rm -f "$T/in"
    under run --register "$registration" "$@" -- sh -c 'echo $$ >"$0"; exec sleep 1000' "$T/in"
    wait_for 15 test -s "$T/in"
}

@test "run: all nodes exist before the program starts, and are gone after it exits" {
    local status=0
    ctl_any run -r /svc/a=one=1 --register /svc/b -- "$QUORUMFS_BIN/quorumctl" --server "$(servers)" \
        get /svc/a >"$T/out"
    [ "$(cat "$T/out")" = one=1 ]
    ctl_any run -r /svc/a -r /svc/b -- sh -c 'exit 7' || status=$?
    [ "$status" -eq 7 ]
    [ "$(ctl_any ls /svc)" = "" ]
}

@test "run: node and program are gone at once when the launcher, the keeper or the program is killed" {
    local victim launcher killed
    for victim in launcher keeper program; do
        serve /svc/a=x
        launcher=$!
        is_there /svc/a x
        killed=$(now)
        case $victim in
        launcher) kill -9 "$launcher" ;;
        keeper) kill -9 "$(keeper_of "$launcher")" ;;
        program) kill -9 "$(cat "$T/in")" ;;
        esac
        wait_for 5 is_not_there /svc/a
        is_within "$AT_ONCE_MS" "$killed" "$(now)"
        is_gone "$(cat "$T/in")"
        case $victim in
        launcher | program) ends_with 137 "$launcher" ;;
        keeper) ends_with 125 "$launcher" ;;
        esac
    done
}

@test "run: a lost session is replaced while the program keeps running" {
    serve /svc/a=x
    local launcher=$! session
    session=$(ctl_any --json session ls | jq '.[0].id')
    ctl_any session kill "$session"
    wait_for 5 is_there /svc/a x
    [ "$(ctl_any --json stat /svc/a | jq .owner)" -ne "$session" ]
    kill -0 "$(cat "$T/in")"
    kill "$launcher"
    ends_with 143 "$launcher"
    wait_for 5 is_not_there /svc/a
}

@test "run: a keeper that was frozen beyond the timeout registers again" {
    serve /svc/a=x --session-timeout 1
    local launcher=$! keeper
    keeper=$(keeper_of "$launcher")
    kill -STOP "$keeper"
    wait_for 10 is_not_there /svc/a
    kill -CONT "$keeper"
    wait_for 5 is_there /svc/a x
    kill -0 "$(cat "$T/in")"
    kill "$launcher"
    ends_with 143 "$launcher"
}

@test "run: the node survives the death of the leader, and is removed when the program exits" {
    serve /svc/a=x
    local launcher=$! old
    old=$(leader)
    kill_replica "$old"
    wait_for 10 has_leader_but "$old"
    is_there /svc/a x
    kill "$launcher"
    ends_with 143 "$launcher"
    wait_for 5 is_not_there /svc/a
}

@test "run: waits until another session's node is gone" {
    serve /svc/a=old
    local old=$!
    under run -r /svc/a=new -- sh -c 'echo began >"$0"' "$T/began"
    local new=$!
    wait_for 10 waits_for_it "$old" "$new"
    [ ! -e "$T/began" ]
    kill -9 "$old"
    ends_with 0 "$new"
    [ -s "$T/began" ]
}

# True if both commands have a session.
waits_for_it() { [ "$(ctl_any --json session ls | jq length)" -eq 2 ]; }

@test "run: 125 if the node is persistent, is not released in time, or has no parent directory" {
    local status=0
    ctl_any create /svc/a
    ctl_any run -r /svc/b -r /svc/a -- touch "$T/ran" 2>"$T/err" || status=$?
    [ "$status" -eq 125 ]
    [ "$(cat "$T/err")" = "quorumctl: run /svc/a: the node exists (EXISTS)" ]
    wait_for 5 is_not_there /svc/b
    status=0
    ctl_any run -r /none/a -- touch "$T/ran" 2>"$T/err" || status=$?
    [ "$status" -eq 125 ]
    [ "$(cat "$T/err")" = "quorumctl: run /none/a: no such node (NO_NODE)" ]
    serve /svc/c
    status=0
    ctl_any run -r /svc/c --session-timeout 1 -- touch "$T/ran" 2>"$T/err" || status=$?
    [ "$status" -eq 125 ]
    [ "$(cat "$T/err")" = "quorumctl: run /svc/c: the node exists (EXISTS)" ]
    [ ! -e "$T/ran" ]
}

@test "run: 126 and 127 for a program that cannot be run and one that is not there" {
    local status=0
    ctl_any run -r /svc/a -- /etc/passwd || status=$?
    [ "$status" -eq 126 ]
    status=0
    ctl_any run -r /svc/a -- "$T/none" || status=$?
    [ "$status" -eq 127 ]
    wait_for 5 is_not_there /svc/a
}
