# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Mounts while replicas die: nothing acknowledged is lost, nothing is done twice, nothing hangs.

load ../lib/shared

: "${RACES:=2}" # in full 200
: "${COUNTS:=10}" # in full 300

setup()
{
    join_replicas
    A=$T/a
    B=$T/b
}

# One round: 50 processes on both mounts try to create $A/lock. Prints how many succeeded.
race()
{
    local i m pids=""
    : >"$T/won"
    for i in $(seq 1 50); do
        m=$A
        [ $((i % 2)) -eq 0 ] && m=$B
        (mkdir "$m/lock" 2>/dev/null && echo "$i" >>"$T/won") 3>&- 8>&- &
        pids="$pids $!"
    done
    # shellcheck disable=SC2086
    wait $pids || true
    wc -l <"$T/won"
}

@test "mkdir by 50 processes on both mounts: exactly one succeeds, in every round" {
    mount_tree a 1 2 3
    mount_tree b 2 3 1
    for round in $(seq 1 "$RACES"); do
        winners=$(race)
        echo "round $round: $winners"
        [ "$winners" -eq 1 ]
        rmdir "$B/lock"
    done
}

@test "mkdir by 50 processes while the leader is killed: exactly one succeeds" {
    mount_tree a 1 2 3
    mount_tree b 2 3 1
    for round in $(seq 1 $(((RACES + 1) / 2))); do
        old=$(leader)
        (
            sleep "0.0$((round % 9))"
            kill -9 "${PIDS[$old]}"
        ) 3>&- 8>&- &
        killer=$!
        winners=$(race)
        wait "$killer"
        echo "round $round, leader $old killed: $winners"
        [ "$winners" -eq 1 ]
        [ -d "$A/lock" ]
        rmdir "$B/lock"
        wait_for 10 has_ended "${PIDS[$old]}"
        start_replica "$old"
        wait_for 20 serves "$old"
    done
}

# Kills and restarts the leader (0) or the replica of mount A (1) or B (2).
kill_in_turn()
{
    local victim
    case $1 in
    0) victim=$(leader) ;;
    1) victim=$(awk '$1 == "replica" { print $2 }' "$A/.quorumfs/status") ;;
    2) victim=$(awk '$1 == "replica" { print $2 }' "$B/.quorumfs/status") ;;
    esac
    kill_replica "$victim"
    echo killed
    start_replica "$victim"
    wait_for 20 serves "$victim"
    echo well
}

# In full: LOST=1000, about three minutes.
@test "a mkdir whose answer is lost still succeeds for its caller, whichever replica is killed" {
    mount_tree a 1 2 3
    mount_tree b 2 3 1
    local turn=0 line made
    coproc MAKERS { exec python3 "$BATS_TEST_DIRNAME/makers.py" "${LOST:-30}" "$A" "$B" 3>&- 8>&-; }
    made=$MAKERS_PID
    OTHERS+=("$made")
    exec 6<&"${MAKERS[0]}" 7>&"${MAKERS[1]}"
    while read -r line <&6; do
        if [ "$line" = kill ]; then
            kill_in_turn $((turn++ % 3)) >&7
        else
            echo "# $line" >&3
        fi
    done
    exec 6<&- 7>&-
    wait "$made"
    [ "$turn" -gt 2 ]
}

# count_up MOUNT N: adds N to the number in the file `state`, each time holding the lock.
count_up()
{
    local m=$1 i number
    for ((i = 0; i < $2; i++)); do
        until mkdir "$m/lock" 2>/dev/null; do
            read -r -t 0.01 -u "$IDLE" || true
        done
        read -r number <"$m/state"
        echo "$((number + 1))" >"$T/next-$BASHPID"
        cp "$T/next-$BASHPID" "$m/state"
        rmdir "$m/lock"
    done
}

@test "a counter under a mkdir lock on both mounts loses no increment, also when leaders die" {
    mount_tree a 1 2 3
    mount_tree b 2 3 1
    echo 0 >"$A/state"
    local pids="" m old
    for m in "$A" "$B" "$A" "$B"; do
        count_up "$m" "$COUNTS" 3>&- 8>&- &
        pids="$pids $!"
    done
    for round in 1 2; do
        sleep 0.7
        old=$(leader)
        kill_replica "$old"
        wait_for 10 has_leader_but "$old"
        sleep 0.3
        start_replica "$old"
        wait_for 20 serves "$old"
    done
    # shellcheck disable=SC2086
    wait $pids
    sync "$A"
    sync "$B"
    [ "$(cat "$A/state")" -eq $((4 * COUNTS)) ]
    [ "$(cat "$B/state")" -eq $((4 * COUNTS)) ]
}

milliseconds() { echo $((${EPOCHREALTIME//[!0-9]/} / 1000)); }

# write_loop NAME MOUNT: writes files and appends log lines; records each acknowledged write and its time in ms.
write_loop()
{
    local name=$1 m=$2 i=0 begin
    while [ ! -e "$T/stop" ]; do
        i=$((i + 1))
        begin=$(milliseconds)
        # cp reports errors of close, which a redirection does not.
        echo "$name-$i" >"$T/$name.line"
        if cp "$T/$name.line" "$m/$name-$i" 2>>"$T/$name.err" &&
            dd if="$T/$name.line" of="$m/$name.log" oflag=append conv=notrunc,fsync \
                status=none 2>>"$T/$name.err"; then
            echo "$i $(($(milliseconds) - begin))" >>"$T/$name.acked"
        fi
        read -r -t 0.01 -u "$IDLE" || true
    done
}

check_acked()
{
    local name=$1 m=$2 i line
    [ "$(sort "$m/$name.log" | uniq -d | wc -l)" -eq 0 ]
    [ -z "$(sed "s/\(.*\) .*/$name-\1/" "$T/$name.acked" | sort | comm -23 - <(sort "$m/$name.log"))" ]
    while read -r i _; do
        read -r line <"$m/$name-$i"
        [ "$line" = "$name-$i" ]
    done <"$T/$name.acked"
}

@test "when the leader is killed, writes on both mounts resume within 1 s and none is lost or repeated" {
    mount_tree a 1 2 3
    mount_tree b 2 3 1
    touch "$A/x.log" "$A/y.log"
    write_loop x "$A" 3>&- 8>&- &
    local x=$! y old
    write_loop y "$B" 3>&- 8>&- &
    y=$!
    for round in 1 2 3; do
        sleep 0.5
        old=$(leader)
        kill_replica "$old"
        wait_for 10 has_leader_but "$old"
        sleep 0.5
        start_replica "$old"
        wait_for 20 serves "$old"
    done
    touch "$T/stop"
    wait "$x" "$y"
    echo "slowest: $(sort -n -k 2 "$T/x.acked" | tail -n 1), $(sort -n -k 2 "$T/y.acked" | tail -n 1)"
    [ "$(awk -v most=$((1000 + BUSY_MS)) '$2 > most' "$T/x.acked" "$T/y.acked" | wc -l)" -eq 0 ]
    [ ! -s "$T/x.err" ]
    [ ! -s "$T/y.err" ]
    sync "$A"
    sync "$B"
    check_acked x "$B"
    check_acked y "$A"
    ctl "$old" sync
    ctl "$old" get /x-1
}

# has_acked NAME COUNT: more than COUNT writes of this writer were acknowledged.
has_acked()
{
    [ "$(wc -l <"$T/$1.acked")" -gt "$2" ]
}

@test "all three replicas are killed at once and restarted: the mount continues and loses no acknowledged write" {
    mount_tree a 1 2 3
    touch "$A/x.log"
    write_loop x "$A" 3>&- 8>&- &
    local x=$! count
    wait_for 30 has_acked x 20
    end_replicas
    for i in 1 2 3; do
        start_replica "$i"
    done
    for i in 1 2 3; do
        wait_for 20 serves "$i"
    done
    count=$(wc -l <"$T/x.acked")
    wait_for 30 has_acked x "$((count + 5))"
    touch "$T/stop"
    wait "$x"
    check_acked x "$A"
    mount_tree b 3 1 2
    sync "$B"
    check_acked x "$B"
}

# ms COMMAND...: runs the command, sets $took to its duration in ms, and returns its status.
ms()
{
    local begin status=0
    begin=$(date +%s%N)
    "$@" >"$T/out" 2>&1 || status=$?
    took=$((($(date +%s%N) - begin) / 1000000))
    echo "$* : status $status, $took ms"
    return $status
}

# The last command did not wait for `timeo`, which is 3 s.
at_once() { [ "$took" -lt 2900 ]; }

# Replaces `!`, whose status bats ignores.
fails()
{
    if "$@"; then
        return 1
    fi
}

write_x() { sh -c "echo '$1' > '$A/f'"; }

# bats test_tags=timed
@test "without a majority reads work at once and writes fail with EROFS, first after timeo and then at once" {
    OPTIONS="-o timeo=3" mount_tree a 3 1 2
    echo before >"$A/f"
    mkdir "$A/d"
    ls "$A" >/dev/null
    kill_replica 1
    kill_replica 2
    ms cat "$A/f"
    at_once
    [ "$(cat "$T/out")" = before ]
    fails write_x lost
    fails ms mkdir "$A/new"
    grep -q "Read-only file system" "$T/out"
    at_once
    fails ms write_x lost
    at_once
    ms ls -l "$A"
    at_once
    ms df "$A"
    at_once
    [ "$(cat "$A/f")" = before ]
    start_replica 1
    wait_for 20 write_x after
    [ "$(cat "$A/f")" = after ]
    [ ! -e "$A/new" ]
    kill_replica 1
    kill_replica 3
    ms df "$A"
    at_once
    # Without any replica the mount answers from its cache or fails in time; it never hangs.
    ms ls -l "$A" || true
    [ "$took" -lt 5000 ]
}

# bats test_tags=timed
@test "without replicas cached reads work at once on any kernel, writes get EROFS, lookups wait in parallel" {
    local kernel i waiting=()
    ctl 1 create --dir /d # A mount that has made a directory knows all its names, and would not ask.
    ctl 3 sync
    for kernel in "" 6.1; do
        QUORUMFS_KERNEL=$kernel OPTIONS="-o timeo=3" mount_tree "a$kernel" 3 1 2
        A=$T/a$kernel
        echo before >"$A/d/f"
        ln -sf f "$A/d/link"
        fails ls -l "$A/d/none"
        ls -l "$A/d" >/dev/null
        cat "$A/d/link" >/dev/null
        kill -STOP "${PIDS[@]}"
        # Lookups of uncached names wait, but not for each other.
        SECONDS=0
        for i in 1 2 3 4; do
            stat "$A/d/other$i" 2>>"$T/errors" 3>&- 8>&- &
            waiting[i]=$!
        done
        for i in "${waiting[@]}"; do
            fails wait "$i"
        done
        [ "$SECONDS" -lt 9 ]
        for i in "stat $A/d/f" "cat $A/d/f" "cat $A/d/link" "ls -l $A/d"; do
            echo "$i"
            ms $i
            at_once
        done
        fails ms stat "$A/d/none"
        at_once
        grep -q "No such file" "$T/out"
        fails ms sh -c "echo lost >$A/d/f"
        at_once
        grep -q "Read-only file system" "$T/out"
        kill -CONT "${PIDS[@]}"
        wait_for 20 sh -c "echo after >$A/d/f"
    done
}

@test "without a leader fsync and close of written data fail in time, and signals end the wait" {
    OPTIONS="-o timeo=5" mount_tree a 3 1 2
    echo before >"$A/f"
    exec 4<>"$A/f"
    kill_replica 1
    kill_replica 2
    python3 - "$A" <<'PYTHON'
import os, signal, subprocess, sys, time
def expect_failure(what, seconds):
    begin = time.monotonic()
    try:
        what()
    except OSError as error:
        print(error, time.monotonic() - begin)
        assert error.errno in (30, 110), error
    else:
        raise SystemExit('done without a leader')
    assert time.monotonic() - begin < seconds
fd = 4
os.write(fd, b'lost')
# A signal ends the waiting process, and the mount keeps working.
child = subprocess.Popen(['sync', f'{sys.argv[1]}/f'])
time.sleep(0.3)
child.send_signal(signal.SIGKILL)
begin = time.monotonic()
child.wait()
assert time.monotonic() - begin < 4, 'not ended by a signal'
expect_failure(lambda: os.fsync(fd), 15)
expect_failure(lambda: (os.write(fd, b'x'), os.close(fd)), 15)
expect_failure(lambda: os.open(f'{sys.argv[1]}/f', os.O_WRONLY), 15)
with open(f'{sys.argv[1]}/f') as f:
    assert f.read() == 'before\n'
PYTHON
    exec 4>&-
    kill -0 "${MOUNT_PIDS[a]}"
    start_replica 1
    write_g() { echo after >"$A/g" && [ "$(cat "$A/g")" = after ]; }
    wait_for 20 write_g
    # A write that timed out may have been applied, but never in part.
    [ "$(cat "$A/f")" = before ] || [ "$(cat "$A/f")" = lostre ]
}

@test "a mkdir that fails with ETIMEDOUT has left no directory when there is a leader again" {
    local old follower other
    old=$(leader)
    follower=$((old % 3 + 1))
    other=$((follower % 3 + 1))
    OPTIONS="-o timeo=1" mount_tree a "$follower"
    ls "$A"
    kill -STOP "${PIDS[old]}" "${PIDS[other]}"
    fails ms mkdir "$A/late"
    kill -CONT "${PIDS[old]}" "${PIDS[other]}"
    cat "$T/out" >&2
    # EROFS if the mount's replica had already noticed the loss of the leader.
    grep -qE "Connection timed out|Read-only file system" "$T/out"
    # The mount keeps working, and orders new requests after the abandoned one.
    wait_for 20 mkdir "$A/now"
    [ ! -e "$A/late" ]
    ! ctl "$follower" stat /late
}

@test "hard: a write waits for a leader as long as it takes, unless a signal ends it" {
    OPTIONS="-o hard,timeo=1" mount_tree a 3 1 2
    echo before >"$A/f"
    kill_replica 1
    kill_replica 2
    mkdir "$A/waits" 3>&- 8>&- &
    local waits=$!
    fails timeout -s INT -k 5 0.5 mkdir "$A/given-up"
    sleep 2
    kill -0 "$waits"
    start_replica 1
    wait "$waits"
    [ -d "$A/waits" ]
    [ ! -e "$A/given-up" ]
}
