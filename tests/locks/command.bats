#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl lock: holders, waiters, and the fate of the lock when a process is killed.

load ../lib/cluster
load ../lib/shared
load ../lib/programs

setup()
{
    # LeakSanitizer's check at exit hangs if the process is stopped and continued meanwhile.
    export ASAN_OPTIONS=detect_leaks=0
    join_replicas
}

lock() { ctl_any lock "$@"; }

# ---- exit codes: one test for each row of the man page ----

@test "lock: the program gets the environment, input and output, and its exit status is returned" {
    lock /l -- true
    run -7 lock /l -- sh -c 'exit 7'
    run -1 lock /l -- false
    [ "$(echo input | lock /l -- cat)" = input ]
    [ "$(lock /l -- sh -c 'echo "$QUORUMFS_LOCK"')" = /l ]
    [ "$(ctl_any get /l)" = "" ]
}

@test "lock: wrong usage exits with 2" {
    run -2 --separate-stderr lock /l true
    [ "${#stderr_lines[@]}" -eq 2 ]
}

@test "lock: the command exits with 122 and one line if the lock is not acquired in time" {
    hold "$T/in" lock /l --
    refuses 122 'quorumctl: lock /l: locked by another owner (LOCKED)' lock --nowait /l -- touch "$T/ran"
    run -122 lock -w 0 /l -- touch "$T/ran"
    refuses 122 'quorumctl: lock /l: timed out after 1 s' lock -w 1 /l -- touch "$T/ran"
    [ ! -e "$T/ran" ]
    wait_for 5 waiters 1
}

@test "lock: the command exits with 123 when the lock was lost" {
    hold "$T/in" lock /l --
    launcher=$!
    ctl_any session kill "$(field id ctl_any --json session ls)"
    ends_with 123 "$launcher"
    is_gone "$(cat "$T/in")"
}

@test "lock: the command exits with 125 when it fails before the program runs" {
    fails 125 '*NO_NODE*' lock /none/l -- touch "$T/ran"
    run -125 quorumctl --server "unix:$T/none" --timeout 1 lock /l -- touch "$T/ran"
    [ ! -e "$T/ran" ]
}

@test "lock: the command exits with 126 if the program cannot run, and with 127 if it is missing" {
    run -126 lock /l -- /etc/passwd
    run -127 lock /l -- "$T/none"
    run -127 lock /l -- no-such-program-anywhere
    lock --nowait /l -- true
    lock --wait 0 /l -- true
}

@test "lock: the command exits with 128+N if a signal ends the program or the wait" {
    run -137 lock /l -- sh -c 'kill -9 $$'
    run -143 lock /l -- sh -c 'kill $$'
    hold "$T/in" lock /l --
    for signal in INT:130 TERM:143 HUP:129 QUIT:131; do
        code=${signal#*:}
        under lock /l -- touch "$T/ran"
        wait_for 5 waiters 2
        kill -s "${signal%:*}" $!
        ends_with "$code" $!
        wait_for 5 waiters 1
    done
    [ ! -e "$T/ran" ]
}

# ---- order of holders ----

@test "lock: waiters get the lock one at a time, in order of arrival" {
    launchers=()
    hold "$T/in" lock /l --
    holder=$!
    for ((i = 1; i <= 6; i++)); do
        under lock /l -- sh -c 'echo "$QUORUMFS_FENCE $0" >>"$1"' "$i" "$T/order"
        launchers+=($!)
        wait_for 5 waiters $((i + 1))
    done
    kill "$holder"
    wait "${launchers[@]}"
    [ "$(awk '{ print $2 }' "$T/order" | tr '\n' ' ')" = "1 2 3 4 5 6 " ]
    grows "$T/order"
}

@test "lock --shared: readers hold the lock together, but never with a writer" {
    hold "$T/in1" lock -s /l --
    first=$!
    hold "$T/in2" lock --shared /l --
    second=$!
    run -122 lock --nowait /l -- true
    kill "$first" "$second"
    ends_with 143 "$first"
    lock -w 8 /l -- true
    hold "$T/in3" lock /l --
    run -122 lock -s --nowait /l -- true
}

@test "lock --slots: at most N holders run at once, and all N slots are used" {
    launchers=()
    turn='echo "in $QUORUMFS_FENCE" >>"$0"; until [ -e "$1" ]; do sleep 0.1; done; echo out >>"$0"'
    for i in 1 2 3 4 5 6 7 8; do
        under lock -n 3 /sem -- sh -c "$turn" "$T/turns" "$T/end"
        launchers+=($!)
    done
    wait_for 10 has_lines "$T/turns" 3
    wait_for 10 waiters 8
    run -122 lock -n 3 --nowait /sem -- true
    : >"$T/end"
    wait "${launchers[@]}"
    [ "$(max_inside "$T/turns")" -eq 3 ]
    [ "$(grep -c ^in "$T/turns")" -eq 8 ]
    # A lock with --slots does not conflict with the flock of the same node.
    hold "$T/in" lock /sem --
    lock -n 1 --nowait /sem -- true
}

@test "lock: removing the node while others wait does not admit two holders" {
    hold "$T/in" lock /l --
    old=$!
    turn='echo "in" >>"$0"; until [ -e "$1" ]; do sleep 0.05; done; echo out >>"$0"'
    under lock /l -- sh -c "$turn" "$T/turns" "$T/end"
    waiter=$!
    wait_for 5 waiters 2
    ctl_any rm /l
    under lock /l -- sh -c "$turn" "$T/turns" "$T/end"
    new=$!
    wait_for 5 test -s "$T/turns"
    kill "$old"
    wait_for 10 gives '.locks | length == 2' ctl_any --json locks /l # The waiter has moved to the new node.
    : >"$T/end"
    wait "$waiter" "$new"
    [ "$(max_inside "$T/turns")" -eq 1 ]
    [ "$(grep -c ^in "$T/turns")" -eq 2 ]
}

@test "lock: waiters keep their order when the node is renamed" {
    hold "$T/in" lock /l --
    old=$!
    turn='echo "$0" >>"$1"; until [ -e "$2" ]; do sleep 0.02; done' launchers=()
    for i in 1 2 3; do
        under lock /l -- sh -c "$turn" "$i" "$T/order" "$T/end"
        launchers+=($!)
        wait_for 5 waiters $((i + 1))
    done
    ctl_any mv /l /old
    under lock /old -- touch "$T/passed"
    wait_for 5 waiters 5
    kill "$old"
    # The waiter on /old is last in the old queue. Once it has run, all earlier waiters have moved to the new queue.
    wait_for 10 test -e "$T/passed"
    under lock /l -- sh -c "$turn" 4 "$T/order" "$T/end"
    launchers+=($!)
    wait_for 5 waiters 4
    : >"$T/end"
    wait "${launchers[@]}"
    [ "$(tr '\n' ' ' <"$T/order")" = "1 2 3 4 " ]
}

# ---- signals ----

# `make test` runs only the main cases above.
# bats file_tags=large

@test "lock: signals reach the program, which decides" {
    under lock /l -- bash -c 'trap "echo usr1 >>\"\$0\"" USR1; trap "exit 9" TERM
        echo ready >"$0"; sleep 1000 & while :; do wait; done' "$T/said"
    launcher=$!
    wait_for 5 test -s "$T/said"
    kill -USR1 "$launcher"
    wait_for 5 grep -q usr1 "$T/said"
    kill "$launcher"
    ends_with 9 "$launcher"
}

@test "lock: a signal that was ignored stays ignored" {
    in_background nohup quorumctl --server "$(servers)" lock /l -- \
        sh -c 'echo $$ >"$0"; exec sleep 1000' "$T/in"
    launcher=$!
    wait_for 5 test -s "$T/in"
    kill -HUP "$launcher"
    kill -HUP "$(cat "$T/in")"
    kill "$launcher"
    ends_with 143 "$launcher"
}

@test "lock: the program has the terminal: input, ^C, ^Z and fg" {
    python3 -IS - "$QUORUMFS_BIN/quorumctl" "$(servers)" <<'PYTHON'
import os, pty, select, sys, time

pid, terminal = pty.fork()
if pid == 0:
    os.environ['PS1'] = 'prompt> '
    os.execvp('bash', ['bash', '--norc', '--noprofile', '-i'])

seen = b''
def expect(text, seconds=10):
    global seen
    end = time.monotonic() + seconds
    while text not in seen:
        assert select.select([terminal], [], [], max(0, end - time.monotonic()))[0], (text, seen)
        seen += os.read(terminal, 4096)
    seen = seen[seen.index(text) + len(text):]

def send(text):
    os.write(terminal, text)

lock = f'{sys.argv[1]} --server {sys.argv[2]} lock /l -- '.encode()
expect(b'prompt> ')
send(b'stty -echo; ' + lock + b'''sh -c 'echo be"gu"n; exec cat'\n''')
expect(b'begun')
send(b'one line\n')
expect(b'one line')
send(b'\x1a')
expect(b'Stopped')
send(b'echo and-"so"-on\n')
expect(b'and-so-on')
send(b'fg\n')
send(b'another line\n')
expect(b'another line')
send(b'\x03')
expect(b'prompt> ')
send(b'echo "code"=$?\n')
expect(b'code=130')
send(lock + b'''sh -c 'trap "exit 5" INT; echo a"gai"n; while :; do read line; done'\n''')
expect(b'again')
send(b'\x03')
expect(b'prompt> ')
send(b'echo "code"=$?\n')
expect(b'code=5')
send(b'exit\n')
os.waitpid(pid, 0)
PYTHON
}

@test "lock: ^Z stops nothing if there is no shell to resume the job" {
    python3 -IS - "$QUORUMFS_BIN/quorumctl" "$(servers)" <<'PYTHON'
import os, pty, signal, sys

signal.alarm(20)
command = [sys.argv[1], '--server', sys.argv[2], 'lock', '/l', '--', 'sh', '-c', 'stty -echo; echo begun; exec cat']
pid, terminal = pty.fork()
if pid == 0:
    os.execv(command[0], command)
lines = os.fdopen(terminal, 'r+b', buffering=0)
assert lines.readline() == b'begun\r\n'
lines.write(b'\x1a')
lines.write(b'a line\n')
assert lines.readline().strip() == b'a line'
lines.write(b'\x04')
assert os.waitpid(pid, 0)[1] == 0
PYTHON
}

# ---- killed processes ----

# begin_family FILE: starts a holder whose program has one child in its process group and one outside it. FILE gets
# their pids, the program's last. $! is the launcher.
begin_family()
{
    : >"$1"
    under lock "$LONG_SESSION" /l -- sh -c 'file=$0
        sh -c "echo \$\$ >>$file; exec sleep 1000" &
        setsid sh -c "echo \$\$ >>$file; exec sleep 1000" &
        while [ "$(wc -l <"$file")" -lt 2 ]; do sleep 0.02; done
        echo $$ >>"$file"
        : >"$file.ready"
        wait' "$1"
    wait_for 10 test -e "$1.ready"
}

# check_next FILE: the next holder gets the lock before the session could expire, and all pids in FILE are dead by then.
check_next()
{
    prints '' lock -w 20 /l -- sh -c \
        'while read -r pid; do if kill -0 "$pid" 2>/dev/null; then echo "$pid lives"; fi; done <"$0"' "$1"
}

@test "lock: when the launcher is killed, the lock passes on as soon as all of the program's processes are gone" {
    begin_family "$T/family"
    # Select this test's processes that a search for "quorumctl" finds. The keeper must not be among them.
    pids=$(pgrep -f quorumctl | grep -x -e "$!" -e "$(keeper_of $!)")
    kill -9 $pids
    check_next "$T/family"
}

@test "lock: when the keeper is killed, the lock passes on as soon as all of the program's processes are gone" {
    begin_family "$T/family"
    launcher=$!
    kill -9 "$(keeper_of "$launcher")"
    check_next "$T/family"
    ends_with 125 "$launcher"
}

@test "lock: when the program is killed, the lock passes on as soon as its children are gone" {
    begin_family "$T/family"
    launcher=$!
    kill -9 "$(tail -n 1 "$T/family")"
    check_next "$T/family"
    ends_with 137 "$launcher"
}

# A wrapper passes SIGTERM on and exits. Its server saves once the file $0.go exists.
WRAPPER='(trap "until [ -e $0.go ]; do sleep 0.1; done; echo saved >$0.state; exit" TERM; echo $BASHPID >$0; while :; do sleep 0.1; done) &
    [ "$1" = dies ] || trap "exit 9" TERM HUP; echo $$ >$0.wrapper; wait' # poll

start_wrapper()
{
    rm -f "$T"/family*
    under "${@:2}" -- bash -c "$WRAPPER" "$T/family" "$1"
    launcher=$!
    wait_for 5 test -s "$T/family" -a -s "$T/family.wrapper"
}

@test "lock: after a signal to end, the lock stays until the program's workers have saved their state" {
    for wrapper in exits:9 dies:143; do
        start_wrapper "${wrapper%:*}" lock /l
        kill "$launcher"
        wait_for 5 is_gone "$(<"$T/family.wrapper")"
        run -122 lock --nowait /l -- true
        touch "$T/family.go"
        prints saved lock -w 20 /l -- cat "$T/family.state"
        ends_with "${wrapper#*:}" "$launcher"
    done
}

# bats test_tags=large
@test "lock: a worker that does not end is killed after 20 s, and before the next holder starts" {
    start_wrapper exits lock /l 2>"$T/said"
    local begin=$SECONDS
    kill "$launcher"
    ends_with 9 "$launcher"
    [ $((SECONDS - begin)) -ge 19 ]
    grep "waiting for the program.s workers" "$T/said"
    check_next "$T/family"
}

# bats test_tags=large
@test "lock: such a worker is killed at once if the lock is lost, and elect then does not start over" {
    for command in lock elect; do
        start_wrapper exits "$command" "$LONG_SESSION" "/$command"
        kill "$launcher"
        wait_for 5 is_gone "$(<"$T/family.wrapper")"
        ctl_any session kill "$(ctl_any session ls | awk '$4 == 1 { print $1 }')"
        ends_with 123 "$launcher"
        is_gone "$(<"$T/family")"
    done
}

# bats test_tags=large
@test "lock: SIGHUP is no request to end, and run leaves the workers alone" {
    under lock /l -- bash -c 'trap "" HUP; sleep 1000 & trap "exit 9" HUP; echo $! >"$0"; wait' "$T/worker"
    launcher=$!
    wait_for 5 test -s "$T/worker"
    kill -HUP "$launcher"
    ends_with 9 "$launcher"
    kill "$(<"$T/worker")"
    start_wrapper exits run --register /service
    kill "$launcher"
    ends_with 9 "$launcher"
    touch "$T/family.go"
    wait_for 5 test -s "$T/family.state"
}

@test "lock: a waiter whose launcher or keeper is killed leaves the queue" {
    hold "$T/in" lock /l --
    holder=$!
    under lock /l -- touch "$T/ran"
    wait_for 5 waiters 2
    kill -9 $!
    wait_for 1 waiters 1
    under lock /l -- touch "$T/ran"
    launcher=$!
    wait_for 5 waiters 2
    kill -9 "$(keeper_of "$launcher")"
    ends_with 125 "$launcher"
    wait_for 1 waiters 1
    kill "$holder"
    lock -w 8 /l -- true
    [ ! -e "$T/ran" ]
}

@test "lock: a waiter that gives up just as its replica dies leaves the queue" {
    lead=$(leader)
    other=$((lead % 3 + 1))
    hold "$T/in" lock /l --
    under lock --server "unix:$T/$other/sock,unix:$T/$lead/sock" "$LONG_SESSION" /l -- true
    launcher=$!
    wait_for 5 waiters 2
    keeper=$(keeper_of "$launcher")
    kill -STOP "$keeper"
    kill_replica "$other"
    kill "$keeper"
    kill -CONT "$keeper"
    ends_with 143 "$launcher"
    wait_for 5 waiters 1
}

@test "lock: when the leader is killed, the holder keeps the lock and the waiter later gets it once" {
    hold "$T/in" lock /l --
    holder=$!
    under lock /l -- sh -c 'echo "$QUORUMFS_FENCE" >>"$0"' "$T/got"
    waiter=$!
    wait_for 5 waiters 2
    old=$(leader)
    kill_replica "$old"
    wait_for 10 has_leader_but "$old"
    run -122 lock --nowait /l -- true
    kill -0 "$(cat "$T/in")"
    [ ! -e "$T/got" ]
    # The keeper process must release the lock even if it was connected to the killed replica.
    kill "$holder"
    ends_with 143 "$holder"
    ends_with 0 "$waiter"
    [ "$(wc -l <"$T/got")" -eq 1 ]
}

@test "lock: if the program ends while there is no leader, the lock is released after the election" {
    under lock "$LONG_SESSION" /l -- sh -c 'echo $$ >"$0"; until [ -e "$1" ]; do sleep 0.02; done' "$T/in" "$T/end"
    launcher=$!
    wait_for 5 test -s "$T/in"
    old=$(leader)
    kill_replica "$old"
    : >"$T/end"
    lock -w 20 /l -- true
    ends_with 0 "$launcher"
}

# ---- the lease ----

@test "lock: the program of a keeper frozen beyond the timeout is dead before the next holder starts" {
    under lock --session-timeout 4 /l -- "${BEATS[@]}" "$T/beats"
    launcher=$!
    wait_for 5 test -s "$T/beats"
    keeper=$(keeper_of "$launcher")
    kill -STOP "$keeper"
    lock -w 20 /l -- date +%s%N >"$T/next"
    kill -CONT "$keeper" 2>/dev/null || true
    ends_with 123 "$launcher"
    [ "$(tail -n 1 "$T/beats")" -lt "$(cat "$T/next")" ]
}

@test "lock: all processes of a holder that is cut off stand still before the next holder starts, and are then killed" {
    # The holder knows only one replica, which is then frozen. The worker has left the program's session.
    start_ctl 1 lock --session-timeout 4 /l -- sh -c 'trap ": >\"$0\"" TERM; setsid "$@" & wait' "$T/term" "${BEATS[@]}" "$T/beats"
    launcher=$!
    wait_for 5 test -s "$T/beats"
    worker=$(pgrep -P "$(program_of "$launcher")")
    kill -STOP "${PIDS[1]}"
    quorumctl --server "$(servers 2)" lock -w 20 /l -- date +%s%N >"$T/next"
    kill -CONT "$worker" "${PIDS[1]}"
    ends_with 123 "$launcher"
    is_gone "$worker"
    [ "$(tail -n 1 "$T/beats")" -lt "$(cat "$T/next")" ]
    [ ! -e "$T/term" ]
}

is_paused() { grep -q 'tracing stop' "/proc/$1/status"; }

# bats test_tags=large
@test "lock: an outage pauses the program, which then goes on or is ended by a signal" {
    under lock --session-timeout 4 /l -- sh -c 'echo $$ >"$0"; until [ -e "$1" ]; do sleep 0.02; done; exit 7' "$T/in" "$T/end"
    launcher=$!
    hold "$T/other" lock --session-timeout 4 /other --
    other=$!
    wait_for 5 test -s "$T/in"
    kill_replica 2
    kill_replica 3
    wait_for 20 is_paused "$(<"$T/in")"
    wait_for 20 is_paused "$(<"$T/other")"
    : >"$T/end"
    kill "$other"
    ends_with 123 "$other"
    sleep 2 # duration: beyond the times of the keeper's and the launcher's kill
    is_paused "$(<"$T/in")"
    start_replica 2
    ends_with 7 "$launcher"
}

@test "lock: if launcher and keeper are frozen, the fence rises, and the program is killed when they resume" {
    # Nothing can kill the program before its lock expires. The fencing token exists for this case.
    under lock --session-timeout 3 /l -- sh -c 'echo "$QUORUMFS_FENCE" >"$0"; exec sleep 1000' "$T/in"
    launcher=$!
    wait_for 5 test -s "$T/in"
    keeper=$(keeper_of "$launcher")
    program=$(program_of "$launcher")
    kill -STOP "$launcher" "$keeper"
    lock -w 20 /l -- sh -c 'echo "$QUORUMFS_FENCE"' >"$T/next"
    [ "$(cat "$T/next")" -gt "$(cat "$T/in")" ]
    kill -CONT "$keeper" "$launcher"
    ends_with 123 "$launcher"
    is_gone "$program"
}

@test "lock: without answers, a program that cannot be paused gets TERM when the lease ends and KILL before the session expires" {
    start_ctl 1 lock --session-timeout 8 /l -- bash -c \
        'trap ": >\"\$1\"" TERM; echo $$ >"$0"; exec 9<> <(:); while :; do read -r -t 1 -u 9; done' "$T/in" "$T/term"
    launcher=$!
    wait_for 5 test -s "$T/in"
    in_background strace -o /dev/null -p "$(<"$T/in")"
    wait_for 5 grep -q '^TracerPid:.[1-9]' "/proc/$(<"$T/in")/status"
    kill -STOP "${PIDS[1]}"
    quorumctl --server "$(servers 2)" lock -w 30 /l -- test -e "$T/term" -a ! -e "/proc/$(<"$T/in")"
    ends_with 123 "$launcher"
    kill -CONT "${PIDS[1]}"
}

@test "lock: if one replica is silent, the holder moves to another and keeps the lock" {
    hold "$T/in" lock /l --
    launcher=$!
    kill -STOP "${PIDS[1]}"
    wait_for 10 waiters 1 2
    kill -0 "$(cat "$T/in")"
    kill -CONT "${PIDS[1]}"
    kill "$launcher"
    ends_with 143 "$launcher"
}

# ---- all at once ----

@test "lock: a counter is exact while launchers, keepers, programs and the leader are killed" {
    echo 0 >"$T/counter"
    : >"$T/log"
    turn='n=$(($(cat "$0") + 1)); echo "$n" >"$0.new"; mv "$0.new" "$0"
        echo "$QUORUMFS_FENCE $n" >>"$1"'
    for round in 1 2 3 4; do
        launchers=()
        for i in 1 2 3 4; do
            under lock /l -- sh -c "$turn" "$T/counter" "$T/log"
            launchers+=($!)
        done
        launcher=${launchers[RANDOM % 4]}
        case $((round % 4)) in
        0) victim=$launcher ;;
        1) victim=$(keeper_of "$launcher") || true ;;
        2) victim=$(program_of "$launcher") || true ;;
        3)
            victim=
            i=$(leader)
            kill_replica "$i"
            start_replica "$i"
            ;;
        esac
        [ -z "$victim" ] || kill -9 "$victim" 2>/dev/null || true
        for launcher in "${launchers[@]}"; do
            wait "$launcher" || true
        done
    done
    # Every number was written once, in the order of the fencing tokens. A killed holder may not have logged its number.
    awk '$1 <= fence || $2 <= n { bad = 1 } { fence = $1; n = $2 } END { exit bad || NR < 10 }' "$T/log"
    [ "$(cat "$T/counter")" -ge "$(tail -n 1 "$T/log" | cut -d ' ' -f 2)" ]
}
