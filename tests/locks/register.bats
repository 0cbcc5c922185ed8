#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl run --register: nodes that exist as long as a program runs.

load ../lib/cluster
load ../lib/shared
load ../lib/programs

setup()
{
    join_replicas
    ctl_any create --dir /svc
}

# is_there PATH DATA: true if PATH is an ephemeral node with this data.
is_there() { prints "$2" ctl_any get "$1" && [ "$(field owner ctl_any --json stat "$1")" -ne 0 ]; }

is_not_there() { ! ctl_any stat "$1"; }

# serve PATH=DATA OPTION...: starts a program under `quorumctl run --register` that runs until it is killed. $! is the
# pid of quorumctl.
serve()
{
    rm -f "$T/in"
    hold "$T/in" run --register "$@" --
}

@test "run: all nodes exist before the program starts, and are gone after it exits" {
    prints one=1 ctl_any run -r /svc/a=one=1 --register /svc/b -- quorumctl --server "$(servers)" get /svc/a
    run -7 ctl_any run -r /svc/a -r /svc/b -- sh -c 'exit 7'
    [ "$(ctl_any ls /svc)" = "" ]
}

@test "run: node and program are gone at once when the launcher, the keeper or the program is killed" {
    for victim in launcher keeper program; do
        serve /svc/a=x "$LONG_SESSION"
        launcher=$!
        is_there /svc/a x
        case $victim in
        launcher) kill -9 "$launcher" ;;
        keeper) kill -9 "$(keeper_of "$launcher")" ;;
        program) kill -9 "$(cat "$T/in")" ;;
        esac
        wait_for 5 is_not_there /svc/a
        is_gone "$(cat "$T/in")"
        case $victim in
        launcher | program) ends_with 137 "$launcher" ;;
        keeper) ends_with 125 "$launcher" ;;
        esac
    done
}

@test "run: a lost session is replaced while the program keeps running" {
    serve /svc/a=x
    launcher=$!
    session=$(field id ctl_any --json session ls)
    ctl_any session kill "$session"
    wait_for 5 is_there /svc/a x
    [ "$(field owner ctl_any --json stat /svc/a)" -ne "$session" ]
    kill -0 "$(cat "$T/in")"
    kill "$launcher"
    ends_with 143 "$launcher"
    wait_for 5 is_not_there /svc/a
}

@test "run: a keeper that was frozen beyond the timeout registers again" {
    serve /svc/a=x --session-timeout 1
    launcher=$!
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
    launcher=$!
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
    old=$!
    under run -r /svc/a=new "$LONG_SESSION" -- sh -c 'echo began >"$0"' "$T/began"
    new=$!
    wait_for 10 gives 'length == 2' ctl_any --json session ls
    [ ! -e "$T/began" ]
    kill -9 "$old"
    ends_with 0 "$new"
    [ -s "$T/began" ]
}

@test "run: the command exits with 125 if the node is persistent, is not released in time, or has no parent directory" {
    ctl_any create /svc/a
    refuses 125 'quorumctl: run /svc/a: the node exists (EXISTS)' ctl_any run -r /svc/b -r /svc/a -- touch "$T/ran"
    wait_for 5 is_not_there /svc/b
    refuses 125 'quorumctl: run /none/a: no such node (NO_NODE)' ctl_any run -r /none/a -- touch "$T/ran"
    serve /svc/c
    refuses 125 'quorumctl: run /svc/c: the node exists (EXISTS)' ctl_any run -r /svc/c --session-timeout 1 -- touch "$T/ran"
    [ ! -e "$T/ran" ]
}

@test "run: the command exits with 126 if the program cannot run, and with 127 if it is missing" {
    run -126 ctl_any run -r /svc/a -- /etc/passwd
    run -127 ctl_any run -r /svc/a -- "$T/none"
    wait_for 5 is_not_there /svc/a
}
