#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # inner shells expand these
#
# --health of quorumctl run and elect: quorumctl(1), "PROGRAMS UNDER A SESSION".

load ../lib/cluster
load ../lib/shared
load ../lib/programs

setup()
{
    join_replicas
    ctl_any create --dir /svc
    cd "$T" || return
    touch probes runs
}

# register NAME [ARGUMENT]...: lists /svc/NAME while the file NAME.ok exists. The file `blip` fails one probe.
register()
{
    under run -r "/svc/$1=x" --health-interval 0.1 \
        --health "echo >>probes; if [ -e blip ]; then rm blip; exit 1; fi; [ -e $1.ok ] || { echo \"no \$\$\"; exit 3; }" "${@:2}" 2>>err
}

lists() { prints "$1" ctl_any ls /svc; }
has_probed() { (($(wc -l <probes) >= $1)); }
await_probes() { wait_for 20 has_probed $(($(wc -l <probes) + 4)); }
has_sessions() { (($(ctl_any session ls | wc -l) > $1)); }
says() { wait_for 30 grep -e "$1" err; }
said_once() { prints 1 grep -c -e "$1" err; }

# candidate NAME ON-TERM [OPTION]...: is healthy unless NAME.sick exists. Its program notes its start in `runs`, and has a
# worker that ignores SIGTERM if NAME.stubborn exists. Both hold a local lock, so an overlap shows as "two".
candidate()
{
    under elect --health "echo >>probes; [ ! -e $1.sick ]" --health-interval 0.1 "${@:3}" /e -- sh -c '
        exec 9>local.lock
        flock -n 9 || printf "two " >>runs
        [ ! -e "$0.stubborn" ] || trap "" TERM
        sleep 1000 &
        trap "$1" TERM
        echo "$$" >"$0.pid"
        printf "%s " "$0" >>runs
        while :; do wait; done' "$1" "$2" 2>>err
}

ran() { [ "$(<runs)" = "$* " ]; }

# start_pair ON-TERM [OPTION]...: a leads and is healthy, and b waits. $! is the launcher of b.
start_pair()
{
    candidate a "$@"
    wait_for 10 ran a
    candidate b exit
    wait_for 10 waiters 2
    await_probes
}

@test "run: the node exists only while the probe passes, one failure does not count, and the program runs on" {
    register a -- sh -c 'echo "$$" >>pid; exec sleep 1000'
    launcher=$!
    await_probes
    lists ''
    said_once 'not healthy yet: the health check exited with status 3: no [0-9]'
    touch a.ok
    wait_for 10 lists a
    touch blip
    await_probes
    prints 1 field cversion ctl_any --json stat /svc
    rm a.ok
    wait_for 10 lists ''
    await_probes
    said_once 'unhealthy: '
    touch a.ok
    wait_for 10 lists a
    kill -USR1 "$(<pid)"
    ends_with 138 "$launcher"
    wait_for 10 lists ''
}

@test "run: no error is final or holds up another node, and each is logged once" {
    ctl_any create /svc/a
    touch a.ok
    register a -r /late/b -r /svc/c "$LONG_SESSION"
    launcher=$!
    wait_for 10 ctl_any stat /svc/c
    await_probes
    said_once '/svc/a: .*EXISTS'
    said_once '/late/b: .*create its directory.*NO_NODE'
    ctl_any create --dir /late
    ctl_any rm /svc/a
    wait_for 10 ctl_any stat /late/b
    wait_for 10 prints x ctl_any get /svc/a
    ctl_any rm /svc/a
    wait_for 10 prints x ctl_any get /svc/a
    session=$(field owner ctl_any --json stat /svc/a)
    ctl_any session kill "$session"
    wait_for 10 gives ".owner > 0 and .owner != $session" ctl_any --json stat /svc/c
    kill "$launcher"
    ends_with 0 "$launcher"
    wait_for 10 lists ''
}

@test "elect: an unhealthy leader ends before the next one starts, and stays a candidate" {
    mkfifo saved
    start_pair 'touch asked; read -r _ <saved; exit'
    touch a.sick
    wait_for 10 test -e asked
    waiters 2
    echo >saved
    wait_for 10 ran a b
    said_once 'unhealthy: the health check exited with status 1; terminating the program'
    await_probes
    mv a.sick b.sick
    wait_for 10 ran a b a
}

@test "options that do not fit --health are refused" {
    fails 2 '*--health-interval requires --health*' ctl_any run -r /svc/a --health-interval 1 -- true
    fails 2 '*--retry requires --health*' ctl_any elect --retry 1 /e -- true
    fails 2 '*--health takes a command*' ctl_any run -r /svc/a --health ' '
    fails 2 '*quotes around*' ctl_any run -r /svc/a --health curl localhost
    fails 2 '*missing program*' ctl_any run -r /svc/a --health true --
    fails 2 '*missing program*' ctl_any elect --health true /e
    run -2 ctl_any elect --health true --retry 0 /e -- true
    run -2 ctl_any run -r /svc/a --health true --health-interval 0
}

# bats file_tags=large

# All processes of this probe hold a lock and ignore SIGTERM, and one has left its parent and its session.
HUNG='trap "" TERM; exec 9>probe.lock; flock -n 9 || touch piled; (setsid sleep 1000 &); echo >>probes'

@test "probes that hang, flood or leave processes behind do not pile up" {
    for rest in 'sleep 1000' 'kill -STOP $$' 'head -c 3000000 /dev/zero; cat'; do
        under run -r /svc/a --health "$HUNG; $rest" --health-interval 0.1 --command-timeout 0.3 2>>err
        await_probes
        [[ $rest != head* ]] || wait_for 20 lists a
        kill $!
        ends_with 0 $!
        flock -n probe.lock true
    done
    [ ! -e piled ]
    says 'timed out after 300 ms'
}

@test "no probe outlives a killed launcher, keeper or program, nor the first two together" {
    for command in 'run -r /svc/a' 'elect /e'; do
        for victim in launcher keeper program both; do
            rm -f pid probes
            # shellcheck disable=SC2086 # several words
            hold pid $command --health "$HUNG; sleep 1000" --health-interval 30 --
            keeper=$(keeper_of $!)
            wait_for 10 test -s probes
            case $victim in
            launcher) kill -9 $! ;;
            keeper) kill -9 "$keeper" ;;
            program) kill -9 "$(<pid)" ;;
            both) kill -STOP $! && kill -9 "$keeper" $! ;;
            esac
            flock -w 10 probe.lock true
        done
    done
}

@test "run: after an outage, only a service that is still healthy is listed, and the other never was" {
    touch a.ok b.ok
    register c "$LONG_SESSION" # Its lease outlasts the outage.
    wait_for 10 has_sessions 1
    kill_replica 2
    kill_replica 3
    touch c.ok
    register a --timeout 1 -- sh -c 'touch started; exec sleep 1000'
    register b
    wait_for 10 test -e started
    for name in a b c; do says "/svc/$name: .*NO_LEADER"; done
    rm b.ok c.ok
    for name in b c; do says "/svc/$name: unhealthy"; done
    said_once '/svc/a: .*NO_LEADER'
    revive 2 3
    wait_for 30 lists a
    wait_for 30 has_sessions 3
    await_probes
    prints 1 field cversion ctl_any --json stat /svc
}

@test "run: the node follows a changed link, and leaves its old place" {
    ctl_any create --dir /other
    mkdir links
    ln -s ../svc links/to
    ctl_any put -r links /links
    under run -r /links/to/a --health true --health-interval 0.1
    wait_for 10 lists a
    ln -sfn ../other links/to
    ctl_any put -r links /links
    wait_for 10 ctl_any stat /other/a
    lists ''
}

@test "elect: a new leader has the time of --retry, and a single candidate starts again" {
    touch a.sick
    start_timer
    candidate a exit --retry 3
    wait_for 20 grep 'a a' runs
    (($(timer_ms) >= 3000))
}

@test "elect: a leader that survives SIGQUIT is still probed" {
    set -m # Otherwise a command in the background ignores SIGQUIT.
    under elect --health 'echo >>probes; [ ! -e sick ]' --health-interval 0.1 /e -- \
        sh -c 'trap "touch dumped" QUIT; touch started; while :; do sleep 1000 & wait; done' 2>>err
    set +m
    wait_for 10 test -e started
    await_probes
    kill -QUIT $!
    wait_for 10 test -e dumped
    touch sick
    says 'unhealthy: '
}

@test "elect: a stopped program hands over, and its candidate goes on" {
    start_pair exit
    kill -STOP "$(<a.pid)"
    touch a.sick
    wait_for 10 ran a b
    wait_for 10 waiters 2
}

@test "elect: an unhealthy leader and its workers have 20 s together" {
    touch a.stubborn
    start_pair 'sleep 15; exit' "$LONG_SESSION" # duration: most of the 20 s
    start_timer
    touch a.sick
    wait_for 45 ran a b
    (($(timer_ms) >= 20000))
    (($(timer_ms) < 35000)) # which is the program's 15 s, and 20 s more for its workers
}

@test "elect: an unhealthy leader that ignores SIGTERM is killed when its lease ends" {
    touch a.stubborn
    start_pair '' --session-timeout 6
    touch a.sick
    says terminating
    kill -STOP "${PIDS[@]}"
    run flock -w 12 local.lock true
    kill -CONT "${PIDS[@]}"
    [ "$status" = 0 ]
    not grep frozen err
}

@test "elect: a leader rejoins the queue after an outage that outlasts --timeout" {
    hold pid elect --timeout 3 --session-timeout 4 /e -- 2>err
    rm pid
    kill_replica 2
    kill_replica 3
    says 'joining the queue again'
    sleep 9 # duration: the close of the session, --timeout, and the cancel
    revive 2 3
    wait_for 30 test -s pid
}

@test "elect: it names no leader in an outage, and afterwards the next one need not wait for the previous session" {
    start_pair exit "$LONG_SESSION"
    kill_replica 2
    kill_replica 3
    touch a.sick
    says 'joining the queue again'
    fails 125 '*elect /e: *' ctl 1 --timeout 2 elect /e
    pause 3 # duration: longer than the keeper tries to close its session
    revive 2 3
    wait_for 30 ran a b
    wait_for 10 waiters 2
}

# backend HEALTH-LINE COMMAND [ADDRESS]: systemd makes COMMAND of the line.
backend()
{
    printf '%s\n' 'HEALTH=false' "$1" '# HEALTH=false' >settings
    under run --backend settings -r "/svc/a=${3:-192.0.2.1:80}" --health "$2" 2>>err
}

# runs_as TEXT HEALTH-LINE COMMAND: the probe writes this text to `said`.
runs_as()
{
    backend "${@:2}"
    wait_for 10 lists a
    end_process $!
    wait_for 10 lists ''
    [ "$(<said)" = "$1" ]
}

@test "run --backend: a single backslash outside quotes reaches the shell, and the others mean what they mean to systemd" {
    runs_as 'a\|b' "HEALTH=printf %s 'a\\|b' >said" "printf %s 'a|b' >said"
    runs_as 'a\rb\n' " HEALTH = printf %s 'a\\\\rb\\n' \\"$'\n >said\r' "printf %s 'a\\rbn'  >said"
    runs_as '$\|' "HEALTH=\"printf %s '\\\$\\|' >said\"" "printf %s '\$\\|' >said"
    runs_as drop-in 'HEALTH=echo \file >said' 'echo drop-in >said'
    not grep 'drop it' err
}

@test "run --backend: an address that the proxies drop is registered with a warning" {
    local address
    for address in web1:8000 192.0.2.1 0.0.0.0:80 '[::]:80' 192.0.2.1:080 ::1:80; do
        : >err
        backend HEALTH=true true "$address"
        says 'registered, but the proxies drop it: ADDRESS must be an IP address'
        end_process $!
    done
    backend HEALTH=true true '[2001:DB8::1]:80'
    says 'healthy; registered$'
}
