# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# `make up` and `make down`: the processes that they start and stop, and their output.

load ../lib/ensemble

setup()
{
    [ -z "${QUORUMFS_SAN:-}" ] || skip "sanitizers are slow"
    unset RUN # the developer's
    ensemble_setup
    export RUN="$T/with blank"
    PORT=$(free_ports 1 0 1 2 707 708 709) # every port that up.sh uses
    export PORT
}

teardown()
{
    [ -z "${QUORUMFS_SAN:-}" ] || return 0
    if [ -n "${RUN:-}" ]; then # Without it down.sh ends what runs in ./run.
        down >/dev/null || true
        [ -n "${BATS_TEST_COMPLETED:-}" ] || tail -n 5 "$RUN"/*/log "$RUN"/*.log 2>/dev/null || true
    fi
    ensemble_teardown
}

up() { "$BATS_TEST_DIRNAME/../../packaging/demo/up.sh" 3>&- 8>&-; }
down() { "$BATS_TEST_DIRNAME/../../packaging/demo/down.sh" 3>&- 8>&-; }

# has_content FILE TEXT
has_content() { [ "$(cat "$1")" = "$2" ]; }

# has_no_thread PID: all threads of the process have exited.
has_no_thread() { ! cat /proc/"$1"/task/*/status 2>/dev/null | grep -q '^State:[[:space:]]*[^ZX[:space:]]'; }

# runs PID: the process exists and is not a zombie.
runs()
{
    local state
    state=$(sed 's/.*) //' "/proc/$1/stat" 2>/dev/null | cut -c 1)
    [ -n "$state" ] && [ "$state" != Z ]
}

@test "make up starts three replicas and two mounts and reports them; make down stops them and keeps the data" {
    run up
    echo "$output"
    [ "$status" -eq 0 ]
    [[ $output == *"$PORT, $((PORT + 1)), $((PORT + 2))"* ]]
    for i in 0 1 2; do
        "$QUORUMFS_BIN/quorumctl" --server "127.0.0.1:$((PORT + i))" status
    done
    echo v1 >"$RUN/a/conf"
    wait_for 5 has_content "$RUN/b/conf" v1
    run up
    echo "$output"
    [ "$status" -eq 0 ]
    [[ $output == *"runs already"* ]]
    kill -9 "$(cat "$RUN/1/pid")"
    echo v2 >"$RUN/a/conf"
    wait_for 5 has_content "$RUN/b/conf" v2
    # make up restarts killed replicas, also one that died before its start time was recorded. The others keep running.
    local second pids pid
    pid=$(cat "$RUN/3/pid")
    kill -9 "$pid"
    : >"$RUN/3/started"
    wait_for 10 has_no_thread "$pid" # a remaining thread might hold the port
    second=$(cat "$RUN/2/pid")
    run up
    [ "$status" -eq 0 ]
    [[ $output != *"runs already"* ]]
    [ "$(cat "$RUN/2/pid")" = "$second" ]
    "$QUORUMFS_BIN/quorumctl" --server "127.0.0.1:$PORT" status
    pids=$(cat "$RUN"/[123]/pid "$RUN"/[ab].pid)
    run down
    echo "$output"
    [ "$status" -eq 0 ]
    for pid in $pids; do
        run runs "$pid"
        [ "$status" -ne 0 ]
    done
    run grep -F "$T" /proc/mounts
    [ "$status" -ne 0 ]
    run find "$RUN" -name '*pid' -o -name started
    [ -z "$output" ]
    run up
    [ "$status" -eq 0 ]
    [ "$(cat "$RUN/b/conf")" = v2 ]
}

@test "the commands that make up prints work as they stand" {
    run up
    [ "$status" -eq 0 ]
    sed -n 's/^    //p' <<<"$output" >"$T/commands"
    [ "$(wc -l <"$T/commands")" -ge 5 ]
    sync_after() { sync "$RUN/b" && sync "$RUN/a"; }
    local command
    while read -r command; do
        case $command in
        mkdir*) run sh -ec "$command" && [ "$status" -ne 0 ] ;; # the second has to fail
        *) wait_for 5 sh -ec "$command" ;; # another replica may apply it a moment later
        esac
        sync_after
    done <"$T/commands"
    [ "$(cat "$RUN/a/conf")" = v2 ]
    [ -d "$RUN/b/lock" ]
}

@test "the tour of README works line by line" {
    run up
    [ "$status" -eq 0 ]
    mkdir -p "$T/tour/build"
    ln -s "$RUN" "$T/tour/run"
    ln -s "${QUORUMFS_BIN%/bin}" "$T/tour/build/release"
    # Before each command, sync both mounts so that they show the results of the earlier commands.
    echo "trap 'sync run/a run/b' DEBUG" >"$T/tour/commands"
    sed -n '/^## A tour/,/^## On/s/^    //p' "$BATS_TEST_DIRNAME/../../README.md" |
        sed -e "s/127.0.0.1:2182/127.0.0.1:$((PORT + 1))/" -e 's/& sleep 1;/\& sleep 4;/' \
            -e 's|-- cat \(run/b[^ ]*\)|-- sh -c "sync run/b; cat \1"|' >>"$T/tour/commands"
    [ "$(wc -l <"$T/tour/commands")" -gt 25 ]
    cd "$T/tour"
    PATH=$PATH:/usr/share/zookeeper/bin timeout 60 bash -ex commands 3>&- 8>&-
    [ "$(cat run/b/conf)" = v5 ]
    wait_for 5 test ! -e run/b/locks/job # the node is removed when its shell exits
}

@test "two concurrent runs of make up start one ensemble" {
    up >"$T/first" 2>&1 &
    local first=$!
    up >"$T/second" 2>&1
    wait "$first"
    cat "$T/first" "$T/second"
    [ "$(cat "$T/first" "$T/second" | grep -c "are ready")" -eq 1 ]
    [ "$(cat "$T/first" "$T/second" | grep -c "runs already")" -eq 1 ]
}

@test "make down does not kill a process that has reused a recorded pid" {
    sleep 1000 3>&- 8>&- &
    local sleeper=$!
    OTHERS+=("$sleeper")
    mkdir -p "$RUN/1"
    echo "$sleeper" >"$RUN/1/pid"
    echo 1 >"$RUN/1/started"
    run down
    echo "$output"
    [ "$status" -eq 0 ]
    [[ $output == *"nothing runs"* ]]
    runs "$sleeper"
    [ ! -e "$RUN/1/pid" ]
    rm -r "$RUN"
    run down
    [ "$status" -eq 0 ]
}

@test "a start that fails says why and leaves nothing running" {
    in_background python3 -c "
import socket, time
s = socket.create_server(('127.0.0.1', $PORT + 1))
open('$T/taken', 'w').close()
time.sleep(1000)"
    wait_for 10 test -e "$T/taken"
    run up
    echo "$output"
    [ "$status" -eq 1 ]
    [[ $output == *"cannot listen on 127.0.0.1:$((PORT + 1))"* ]]
    [[ $output == *"replica 2 did not come up"* ]]
    run find "$RUN" -name '*pid'
    [ -z "$output" ]
    run grep -F "$T" /proc/mounts
    [ "$status" -ne 0 ]
    run pgrep -f "$RUN"
    [ "$status" -ne 0 ]
}

@test "an invalid port or folder gives a one-line error" {
    local wrong
    for wrong in 0 70000 abc 08 -1; do
        PORT=$wrong run up
        echo "$output"
        [ "$status" -eq 1 ]
        [ "${#lines[@]}" -eq 1 ]
    done
    RUN="$T/a,b" run up
    [ "$status" -eq 1 ]
    [ "${#lines[@]}" -eq 1 ]
    RUN="$T/$(printf 'x%.0s' $(seq 1 100))" run up
    [ "$status" -eq 1 ]
    [ "${#lines[@]}" -eq 1 ]
    echo file >"$T/file"
    RUN="$T/file" run up
    echo "$output"
    [ "$status" -eq 1 ]
}
