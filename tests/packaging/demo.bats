#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# `make up` and `make down`: the processes that they start and stop, and their output.

load ../lib/cluster

demo_ports() { free_ports 1 0 1 2 707 708 709 710 711 712; } # every port that up.sh uses

setup()
{
    [ -z "${QUORUMFS_SAN:-}" ] || skip "sanitizers are slow"
    unset SUDO_UID SUDO_GID
    unset RUN # Never use the developer's own ensemble.
    ensemble_setup
    export RUN="$T/with blank"
    PORT=$(demo_ports)
    export PORT
}

teardown()
{
    [ -n "${T:-}" ] || return 0 # The test was skipped.
    if [ -n "${RUN:-}" ]; then # Without RUN, down.sh would stop the demo in ./run.
        down >/dev/null || true
        [ -n "${BATS_TEST_COMPLETED:-}" ] || tail -n 5 "$RUN"/*/log "$RUN"/*.log 2>/dev/null || true
    fi
    ensemble_teardown
}

up() { "${ON_KERNEL[@]}" "$BATS_TEST_DIRNAME/../../packaging/demo/up.sh" 3>&- 8>&-; }
down() { "$BATS_TEST_DIRNAME/../../packaging/demo/down.sh" 3>&- 8>&-; }

@test "make up starts three replicas and two mounts and reports them; make down stops them and keeps the data" {
    needs_fuse
    prints "*$PORT, $((PORT + 1)), $((PORT + 2))*" up
    for i in 0 1 2; do
        quorumctl --server "127.0.0.1:$((PORT + i))" status
    done
    echo v1 >"$RUN/a/conf"
    wait_for 5 prints v1 cat "$RUN/b/conf"
    prints '*runs already*' up
    kill -9 "$(cat "$RUN/1/pid")"
    echo v2 >"$RUN/a/conf"
    wait_for 5 prints v2 cat "$RUN/b/conf"
    # make up restarts killed replicas, even one that died before its start time was recorded. The other replicas keep
    # running.
    pid=$(cat "$RUN/3/pid")
    kill -9 "$pid"
    : >"$RUN/3/started"
    wait_for 10 has_ended "$pid" # a remaining thread might hold the port
    second=$(cat "$RUN/2/pid")
    run -0 up
    [[ $output != *"runs already"* ]]
    [ "$(cat "$RUN/2/pid")" = "$second" ]
    quorumctl --server "127.0.0.1:$PORT" status
    pids=$(cat "$RUN"/[123]/pid "$RUN"/[ab].pid)
    run -0 down
    for pid in $pids; do
        has_ended "$pid"
    done
    not grep -F "$T" /proc/mounts
    prints '' find "$RUN" -name '*pid' -o -name started
    run -0 up
    [ "$(cat "$RUN/b/conf")" = v2 ]
}

@test "the commands that make up prints work as they stand" {
    needs_fuse
    run -0 up
    sed -n 's/^    //p' <<<"$output" >"$T/commands"
    [ "$(wc -l <"$T/commands")" -ge 5 ]
    while read -r command; do
        case $command in
        mkdir*) not sh -ec "$command" ;; # The second mkdir has to fail.
        *) sh -ec "$command" ;;
        esac
    done <"$T/commands"
    [ "$(cat "$RUN/a/conf")" = v2 ]
    [ -d "$RUN/b/lock" ]
}

# examples_hold FILE COUNT: runs the page's blocks of shell that use the demo, at least COUNT, in one shell. Each must
# print the block of text that follows it, in which `...` stands for more. A block without one must succeed silently.
examples_hold()
{
    local i count expected printed
    needs_fuse
    run -0 up
    mkdir -m 777 "$T/examples"
    ln -s "$RUN" "$T/examples/run"
    cd "$T/examples" || return 1
    count=$(sed "s/127.0.0.1:2182/127.0.0.1:$((PORT + 1))/g" "$1" | awk '
        /^```./ { kind = substr($0, 4); block = ""; next }
        /^```$/ && kind == "sh" && (is_used = block ~ /run\/(a|b|bin)/) {
            count++
            printf "{ %s} >output.%d 2>&1 || : >failed.%d\n", block, count, count >"commands"
            printf "" >"expected." count
        }
        /^```$/ && kind == "text" && is_used { printf "%s", block >"expected." count; is_used = 0 }
        { block = block $0 "\n" }
        END { print count }')
    [ "$count" -ge "$2" ]
    not grep ' # ' commands # zsh would pass a comment on as arguments.
    LC_ALL=C PATH=$PATH:/usr/share/zookeeper/bin timeout 200 "${ON_KERNEL[@]}" "${AS_USER[@]}" bash commands 3>&- 8>&-
    for ((i = 1; i <= count; i++)); do
        expected=$(tr -s '[:space:]' ' ' <"expected.$i" | sed 's/^ //; s/ $//; s/ *\.\.\. */*/g')
        printed=$(tr -s '[:space:]' ' ' <"output.$i" | sed 's/^ //; s/ $//')
        matches "$printed" "$expected"
        [[ -n $expected || ! -e failed.$i ]]
    done
}

# first_examples_hold [SED-SCRIPT]: runs the examples of the README, and the lock and the deploy of the tour.
first_examples_hold()
{
    local root=$BATS_TEST_DIRNAME/../..
    { sed "${1:-}" "$root/README.md" && sed -n '/^## A lock and a deploy/,$p' "$root/docs/using/tour.md"; } >"$T/page"
    examples_hold "$T/page" 4
}

@test "without permission to mount, make up keeps the replicas, and prints commands that work" {
    needs_root
    ON_KERNEL=(setpriv --bounding-set -sys_admin)
    prints 'Nothing is mounted*--cap-add SYS_ADMIN*' up
    { sed -n 's/^    //p' <<<"$output"; echo 'kill $!'; } >"$T/commands"
    prints '*v1*I have the lock*port 80' sh -e "$T/commands"
}

# bats test_tags=large
@test "after sudo make up, the calling user can run the examples of the README" {
    chmod 755 "$T"
    cp -r "$QUORUMFS_BIN" "$T/bin"
    AS_USER=(setpriv --reuid 4321 --regid 4321 --clear-groups)
    SUDO_UID=4321 SUDO_GID=4321 QUORUMFS_BIN=$T/bin first_examples_hold '/^kill -9/d' # The replicas are root's.
}

# bats test_tags=large
@test "sudo make up does not give away a directory that has other files" {
    needs_fuse
    mkdir -p "$RUN/other"
    SUDO_UID=4321 SUDO_GID=4321 up
    prints 0 stat -c %u "$RUN"
}

@test "each example of the README prints what the page says" {
    first_examples_hold
}

# bats test_tags=large
@test "the examples of the README hold with the system calls of RHEL 8" {
    ON_KERNEL=("$QUORUMFS_TESTS/mount/older_kernel" rhel8)
    first_examples_hold
}

# bats test_tags=large
@test "the examples of the README hold with the system calls of Linux 5.4" {
    ON_KERNEL=("$QUORUMFS_TESTS/mount/older_kernel" 5.4)
    first_examples_hold
}

# bats test_tags=large
@test "each line of the tour prints what the page says" {
    examples_hold "$BATS_TEST_DIRNAME/../../docs/using/tour.md" 6
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "make screenshot pictures a deploy on a demo of its own, and leaves nothing behind" {
    needs_fuse
    mkdir "$T/temporary"
    TMPDIR=$T/temporary timeout 400 "$BATS_TEST_DIRNAME/../screenshot.py" "$T/page.png" 3>&- 8>&-
    prints PNG dd if="$T/page.png" bs=1 skip=1 count=3 status=none
    prints '' find "$T/temporary" -name quorumd.conf
    not pgrep -f "$T/temporary.*/sock"
}

@test "make down stops a demo that was started with RUN" {
    mkdir -p "$T/clone/build"
    cp -r "$BATS_TEST_DIRNAME"/../../{Makefile,packaging} "$T/clone"
    run -0 up
    echo "$RUN" >"$T/clone/build/demos"
    run -0 env -u RUN -u MAKEFLAGS make -C "$T/clone" down
    not grep -F "$T" /proc/mounts
}

@test "two concurrent runs of make up start one ensemble" {
    needs_fuse
    up >"$T/first" 2>&1 &
    first=$!
    up >"$T/second" 2>&1
    wait "$first"
    cat "$T/first" "$T/second"
    [ "$(cat "$T/first" "$T/second" | grep -c "are ready")" -eq 1 ]
    [ "$(cat "$T/first" "$T/second" | grep -c "runs already")" -eq 1 ]
}

@test "make down does not kill a process that has reused a recorded pid" {
    in_background sleep 1000
    sleeper=$!
    mkdir -p "$RUN/1"
    echo "$sleeper" >"$RUN/1/pid"
    echo 1 >"$RUN/1/started"
    prints '*nothing runs*' down
    not has_ended "$sleeper"
    [ ! -e "$RUN/1/pid" ]
    rm -r "$RUN"
    run -0 down
}

@test "a start that fails says why, leaves nothing running, and can be repeated with other ports" {
    in_background python3 -c "
import socket, time
s = socket.create_server(('127.0.0.1', $PORT + 1))
open('$T/taken', 'w').close()
time.sleep(1000)"
    wait_for 10 test -e "$T/taken"
    fails 1 "*cannot listen on 127.0.0.1:$((PORT + 1))*" up
    [[ $output == *"replica 2 did not come up"* ]]
    prints '' find "$RUN" -name '*pid'
    not grep -F "$T" /proc/mounts
    not pgrep -f "$RUN"
    PORT=$(demo_ports) up
}

@test "a demo with data refuses other ports, and keeps its data if a start fails" {
    needs_fuse
    up
    echo v1 >"$RUN/a/conf"
    down
    PORT=$((PORT + 1)) refuses 1 "*needs PORT=$PORT;*" up
    QUORUMFS_BIN=$T/missing fails 1 '*did not come up*' up
    up
    prints v1 cat "$RUN/b/conf"
}

@test "an invalid port or folder gives a one-line error" {
    for wrong in 0 70000 abc 08 -1; do
        PORT=$wrong refuses 1 '*' up
    done
    RUN="$T/a,b" refuses 1 '*' up
    RUN=$T/$(printf %0100d 0) refuses 1 '*' up
    echo file >"$T/file"
    RUN="$T/file" run -1 up
}
