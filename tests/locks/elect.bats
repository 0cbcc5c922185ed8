#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl elect: one candidate leads, the others wait, and any client can query the leader.

load ../lib/cluster
load ../lib/shared
load ../lib/programs

# candidate N OPTION...: starts a candidate that, once elected, appends `FENCE N` to $T/leaders and leads until it is
# killed. $! is the pid of quorumctl.
candidate()
{
    local n=$1
    shift
    under elect "$@" /e -- sh -c 'echo "$QUORUMFS_FENCE $0" >>"$1"; exec sleep 1000' "$n" "$T/leaders"
}

# leads N: candidate N is the most recent leader.
leads() { [ "$(tail -n 1 "$T/leaders" | cut -d ' ' -f 2)" = "$1" ]; }

# is_leader LAUNCHER: `quorumctl elect` names this process as the leader.
is_leader()
{
    [ "$(ctl_any elect /e)" = "$HOSTNAME $1 $(tail -n 1 "$T/leaders" | cut -d ' ' -f 1)" ]
}

# catches_no_term PID: the process is gone, or has no handler for SIGTERM.
catches_no_term() { ! ((16#0$(ps -o caught= -p "$1") & 1 << 14)); }

nobody_leads() { run -1 --separate-stderr ctl_any elect /e && [ -z "$output" ]; }

@test "elect: without a program it prints the leader, or exits with 1 if there is none" {
    wait_for 5 nobody_leads
    gives '.leader == null' ctl_any --json elect /e
    candidate 1
    wait_for 10 leads 1
    is_leader $!
    [ "$(field leader ctl_any --json elect /e)" = "$(ctl_any elect /e)" ]
}

@test "elect: candidates lead in order of arrival, and each exits with the status of its program" {
    launchers=()
    candidate 0
    first=$!
    wait_for 10 leads 0
    for i in 1 2 3 4; do
        under elect /e -- sh -c 'echo "$QUORUMFS_FENCE $0" >>"$1"; exit "$0"' "$i" "$T/leaders"
        launchers+=($!)
        wait_for 10 waiters $((i + 1))
    done
    kill "$first"
    ends_with 143 "$first"
    for i in 1 2 3 4; do
        ends_with "$i" "${launchers[i - 1]}"
    done
    [ "$(awk '{ print $2 }' "$T/leaders" | tr '\n' ' ')" = "0 1 2 3 4 " ]
    grows "$T/leaders"
    wait_for 5 nobody_leads
}

@test "elect: the next candidate leads at once when the leader's launcher, keeper or program is killed" {
    n=0
    candidate 0 "$LONG_SESSION"
    launcher=$!
    wait_for 10 leads 0
    for victim in launcher keeper program; do
        n=$((n + 1))
        candidate "$n" "$LONG_SESSION"
        next=$!
        wait_for 10 waiters 2
        case $victim in
        launcher) kill -9 "$launcher" ;;
        keeper) kill -9 "$(keeper_of "$launcher")" ;;
        program) kill -9 "$(program_of "$launcher")" ;;
        esac
        wait_for 5 leads "$n"
        is_leader "$next"
        launcher=$next
    done
    grows "$T/leaders"
}

@test "elect: a leader that loses the leadership becomes a candidate again" {
    candidate 1
    launcher=$!
    wait_for 10 leads 1
    candidate 2
    other=$!
    wait_for 10 waiters 2
    ctl_any session kill "$(field owner ctl_any --json stat /e/leader)"
    wait_for 5 leads 2
    is_leader "$other"
    wait_for 10 waiters 2
    kill "$other"
    ends_with 143 "$other"
    wait_for 5 leads 1
    is_leader "$launcher"
    grows "$T/leaders"
}

@test "elect: a request to end counts while the session of a lost leadership is being closed" {
    candidate 1 --session-timeout 4 2>"$T/err"
    launcher=$!
    wait_for 10 leads 1
    keeper=$(keeper_of "$launcher")
    kill -STOP "${PIDS[@]}"
    wait_for 20 grep -q 'joining the queue again' "$T/err"
    wait_for 5 catches_no_term "$keeper"
    kill "$launcher"
    kill -CONT "${PIDS[@]}"
    wait_for 10 is_gone "$launcher"
    status=0
    wait "$launcher" || status=$?
    [[ $status == 123 || $status == 143 ]] # 143: the next keeper has got the signal
}

@test "elect: the program of a frozen keeper is dead before another candidate leads" {
    under elect --session-timeout 4 /e -- "${BEATS[@]}" "$T/beats"
    launcher=$!
    wait_for 10 test -s "$T/beats"
    candidate 2
    wait_for 10 waiters 2
    keeper=$(keeper_of "$launcher")
    kill -STOP "$keeper"
    wait_for 20 test -s "$T/leaders"
    cp "$T/beats" "$T/beats.then"
    kill -CONT "$keeper" 2>/dev/null || true
    # The old leader queues again behind the new one, and its program does not run meanwhile.
    wait_for 10 waiters 2
    cmp "$T/beats" "$T/beats.then"
}

@test "elect: the elected program keeps leading when the ensemble's leader is killed" {
    candidate 1
    launcher=$!
    wait_for 10 leads 1
    old=$(leader)
    kill_replica "$old"
    wait_for 10 has_leader_but "$old"
    is_leader "$launcher"
    kill "$launcher"
    ends_with 143 "$launcher"
    wait_for 5 nobody_leads
}

@test "elect: exits with 125 if the parent directory is missing, with 126 or 127 if the program cannot run" {
    fails 125 '*NO_NODE*' ctl_any elect /none/e -- true
    run -126 ctl_any elect /e -- /etc/passwd
    run -127 ctl_any elect /e -- "$T/none"
    wait_for 5 nobody_leads
}
