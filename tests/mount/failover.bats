# SPDX-License-Identifier: Apache-2.0
#
# Mounts while replicas die: nothing acknowledged is lost, nothing is done twice, nothing hangs.

load ../lib/mounts

: "${RACES:=2}" "${COUNTS:=10}" "${LOST:=30}" # A long run uses 200, 300 and 1000.

setup()
{
    join_replicas
    export_folders
}

# race [PID]: 50 processes on both mounts try to create `lock`, while the replica PID is killed. Exactly one succeeds.
race()
{
    python "$@" <<'PYTHON'
gate, opener = os.pipe()
def make(mount):
    os.read(gate, 1)
    os._exit(error_of(os.mkdir, f'{mount}/lock'))
pids = [fork(make, mount) for mount in [A, B] * 25]
os.write(opener, bytes(50))
for replica in ARGS:
    time.sleep(os.urandom(1)[0] / 50000)  # duration: chooses the step at which the replica dies
    os.kill(int(replica), 9)
errors = [os.waitpid(pid, 0)[1] >> 8 for pid in pids]
assert errors.count(0) == 1, errors
PYTHON
    sync "$A"
    [ -d "$A/lock" ]
    rmdir "$B/lock"
}

@test "mkdir by 50 processes on both mounts: exactly one succeeds, in every round" {
    mount_both
    for ((round = 0; round < RACES; round++)); do
        race
    done
}

@test "mkdir by 50 processes while the leader is killed: exactly one succeeds" {
    mount_both
    for ((round = 0; round < RACES; round += 2)); do
        old=$(leader)
        race "${PIDS[old]}"
        wait_for 10 has_ended "${PIDS[old]}"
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
    1) victim=$(figure "$A" replica) ;;
    2) victim=$(figure "$B" replica) ;;
    esac
    kill_replica "$victim"
    echo killed
    start_replica "$victim"
    wait_for 20 serves "$victim"
    echo well
}

@test "a mkdir whose answer is lost still succeeds for its caller, whichever replica is killed" {
    mount_both
    local turn=0 line made
    coproc MAKERS { exec python3 -S "$BATS_TEST_DIRNAME/makers.py" "$LOST" 3>&- 8>&-; }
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

@test "a counter under a mkdir lock on both mounts loses no increment, also when leaders die" {
    mount_both
    echo 0 >"$A/state"
    start_python "$COUNTS" <<'PYTHON'
def count_up(mount):
    for _ in range(int(ARGS[0])):
        while error_of(os.mkdir, f'{mount}/lock'):
            time.sleep(0.01)  # poll
        write(f'{mount}/state', str(int(read(f'{mount}/state')) + 1))
        time.sleep(0.03)  # duration: the count lasts longer than the first change of the leader.
        os.rmdir(f'{mount}/lock')
join(*[fork(count_up, mount) for mount in (A, B, A, B)])
PYTHON
    local counters=$!
    has_counted() { [ "$(<"$A/state")" -ge "$1" ]; }
    for round in 1 2; do
        wait_for 60 has_counted $((round * COUNTS / 2))
        change_leader
    done
    wait "$counters"
    sync "$A" "$B"
    has "$A/state" $((4 * COUNTS))
    has "$B/state" $((4 * COUNTS))
}

# start_writer NAME MOUNT: writes files and appends lines to NAME.log until $T/stop exists. $T/NAME.acked gets the
# number and the milliseconds of each acknowledged write, $T/NAME.err each error.
start_writer()
{
    start_python "$@" >"$T/$1.acked" 2>"$T/$1.err" <<'PYTHON'
name, mount = ARGS
number = 0
while not os.path.exists(f'{T}/stop'):
    number, begin = number + 1, time.monotonic()
    try:
        write(f'{mount}/{name}-{number}', f'{name}-{number}\n')
        with open(f'{mount}/{name}.log', 'ab', buffering=0) as log:
            log.write(f'{name}-{number}\n'.encode())
            os.fsync(log)
        print(number, int((time.monotonic() - begin) * 1000), flush=True)
    except OSError as error:
        print(error, file=sys.stderr)
    time.sleep(0.04)  # pace
PYTHON
}

# check_acked NAME MOUNT: checks that the mount has each acknowledged write of writer NAME, and no line twice.
check_acked()
{
    sync "$2"
    prints '' uniq -d < <(sort "$2/$1.log")
    has_lines "$T/$1.acked" 1
    while read -r number _; do
        has "$2/$1-$number" "$1-$number"
        contains "$2/$1.log" "$1-$number"$'\n'
    done <"$T/$1.acked"
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "when the leader is killed, writes on both mounts resume within 1 s and none is lost or repeated" {
    mount_both
    start_writer x "$A"
    start_writer y "$B"
    for round in 1 2 3; do
        for name in x y; do
            wait_for 30 has_lines "$T/$name.acked" $(($(wc -l <"$T/$name.acked") + 3))
        done
        old=$(leader)
        change_leader
    done
    : >"$T/stop"
    wait_all "${OTHERS[@]}"
    prints '' awk -v most=$((1000 + BUSY_MS)) '$2 > most' "$T"/[xy].acked
    prints '' cat "$T"/[xy].err
    check_acked x "$B"
    check_acked y "$A"
    ctl "$old" sync
    ctl "$old" get /x-1
}

@test "all three replicas are killed at once and restarted: the mount continues and loses no acknowledged write" {
    mount_tree a
    start_writer x "$A"
    wait_for 30 has_lines "$T/x.acked" 20
    end_replicas
    start_replicas
    wait_for 30 has_lines "$T/x.acked" $(($(wc -l <"$T/x.acked") + 6))
    : >"$T/stop"
    wait_all "${OTHERS[@]}"
    check_acked x "$A"
    mount_tree b 3
    check_acked x "$B"
}

# at_once COMMAND...: the command succeeds without waiting for the mount's `timeo` of 3 s. Five runs make the
# difference larger than any delay of a busy machine.
at_once()
{
    local end=$((SECONDS + 5 * 3 - 1)) _
    for _ in 1 2 3 4 5; do
        "$@"
    done
    [ "$SECONDS" -lt "$end" ]
}

# put TEXT FILE: writes TEXT to FILE from a child shell, so that a failed redirection does not end the test.
put() { sh -c 'echo "$1" >"$2"' sh "$@"; }

@test "without a majority reads work at once and writes fail with EROFS, first after timeo and then at once" {
    OPTIONS="-o soft,timeo=3" mount_tree a 3 1 2
    echo before >"$A/f"
    mkdir "$A/d"
    ls "$A"
    OPTIONS="-o hard" mount_tree b 3
    sync "$B"
    kill_replica 1
    kill_replica 2
    prints before timeout 20 cat "$B/f" # A hard mount would wait for ever.
    has "$A/f" before
    run ! put lost "$A/f"
    at_once fails_with "Read-only file system" mkdir "$A/new"
    at_once run ! put lost "$A/f"
    at_once ls -l "$A"
    at_once df "$A"
    has "$A/f" before
    start_replica 1
    wait_for 20 put after "$A/f"
    has "$A/f" after
    [ ! -e "$A/new" ]
    kill_replica 1
    kill_replica 3
    at_once df "$A"
    # Without any replica the mount answers from its cache or fails in time; it never hangs.
    run timeout 20 ls -l "$A"
    [ "$status" -ne 124 ]
}

@test "without replicas cached reads work at once, writes get EROFS, lookups wait in parallel" {
    # A mount that has made a directory, or listed it, knows all its names and never asks a replica.
    ctl 1 create --dir /d
    ctl 1 create --dir /unknown
    ctl 3 sync
    OPTIONS="-o soft,timeo=3" mount_tree a 3 1 2
    echo before >"$A/d/f"
    ln -sf f "$A/d/link"
    run ! ls -l "$A/d/none"
    ls -l "$A/d"
    cat "$A/d/link"
    stat "$A/unknown"
    kill -STOP "${PIDS[@]}"
    # Lookups of uncached names wait, but not for each other.
    local end=$((SECONDS + 8 * 3 - 1))
    for i in {1..8}; do
        in_background run ! stat "$A/unknown/other$i"
    done
    wait_all "${OTHERS[@]: -8}"
    [ "$SECONDS" -lt "$end" ]
    at_once stat "$A/d/f"
    at_once cat "$A/d/f" "$A/d/link"
    at_once ls -l "$A/d"
    at_once fails_with "No such file" stat "$A/d/none"
    at_once fails_with "Read-only file system" put lost "$A/d/f"
    kill -CONT "${PIDS[@]}"
    wait_for 20 put after "$A/d/f"
}

@test "without a leader fsync and close of written data fail in time, and signals end the wait" {
    OPTIONS="-o soft,timeo=5" mount_tree a 3 1 2
    exec 4<>"$A/f"
    echo before >&4 # A first write would wait for the leader.
    sync "$A/f"
    kill_replica 1
    kill_replica 2
    python <<'PYTHON'
import subprocess
def fails_in_time(call):
    begin = time.monotonic()
    fails((EROFS, ETIMEDOUT), call)
    assert time.monotonic() - begin < 15
fd = 4
os.lseek(fd, 0, os.SEEK_SET)
os.write(fd, b'lost')
# A signal ends the waiting process, and the mount keeps working.
child = subprocess.Popen(['sync', f'{A}/f'])
wait_until(lambda: is_blocked(child.pid) or child.poll() is not None)
begin = time.monotonic()
kill(child.pid)
assert time.monotonic() - begin < 4, 'not ended by a signal'
fails_in_time(lambda: os.fsync(fd))
fails_in_time(lambda: (os.write(fd, b'x'), os.close(fd)))
fails_in_time(lambda: os.open(f'{A}/f', O_WRONLY))
assert read(f'{A}/f') == b'before\n'
PYTHON
    exec 4>&-
    kill -0 "${MOUNT_PIDS[a]}"
    start_replica 1
    write_g() { echo after >"$A/g" && has "$A/g" after; }
    wait_for 20 write_g
    # A write that timed out may have been applied, but never in part.
    has "$A/f" before || has "$A/f" lostre
}

@test "a mkdir that fails with ETIMEDOUT has left no directory when there is a leader again" {
    local old follower other
    old=$(leader)
    follower=$((old % 3 + 1))
    other=$((follower % 3 + 1))
    OPTIONS="-o soft,timeo=1" mount_tree a "$follower"
    ls "$A"
    kill -STOP "${PIDS[old]}" "${PIDS[other]}"
    run ! mkdir "$A/late"
    kill -CONT "${PIDS[old]}" "${PIDS[other]}"
    # EROFS if the mount's replica had already noticed the loss of the leader.
    grep -qE "Connection timed out|Read-only file system" <<<"$output"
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
    in_background mkdir "$A/waits"
    local waits=$!
    ! timeout -s INT -k 5 0.5 mkdir "$A/given-up" || false # `run` would wait for the output of a blocked mkdir.
    pause 2 # duration: longer than timeo
    kill -0 "$waits"
    start_replica 1
    wait "$waits"
    [ -d "$A/waits" ]
    [ ! -e "$A/given-up" ]
}

@test "the status stays readable and reports the loss of the leader and of all replicas" {
    mount_tree a
    is_figure "$A" state ok
    kill_replica 2
    kill_replica 3
    wait_for 10 is_figure "$A" state "no leader"
    kill_replica 1
    wait_for 10 is_figure "$A" state "no replica"
    [ "$(figure "$A" stale_ms)" -gt 0 ]
    start_replicas
    wait_for 20 is_figure "$A" state ok
}

@test "without a majority a signal ends a write to ctl long before timeo" {
    OPTIONS="-o timeo=600" mount_tree a 3
    mount_tree b
    kill_replica 1
    kill_replica 2
    exec 7<>"$A/.quorumfs/ctl"
    in_background sh -c 'echo "create /y" >&7'
    wait_for 10 is_blocked $!
    kill $!
    wait_for 20 has_ended $!
    exec 7>&-
    start_replica 1
    start_replica 2
    wait_for 20 sync "$B"
    # If the create was applied, the following cancel request undoes it.
    wait_for 10 test ! -e "$B/y"
}

@test "changes made while no replica was reachable cause events afterwards, at all names of a file" {
    mount_tree a
    mkdir -p "$A"/w/{d,e,emptied,one,two,three} "$A/outside"
    cd "$A/w"
    for name in written chmodded removed renamed moved d/inner one/f ../outside/comes; do
        echo one >"$name"
    done
    ln one/f two/g
    chmod 600 one/f
    mount_with b "unix:$T/2/sock"
    sync "$B"
    ls -lR "$B" >/dev/null
    watch "$B/w" "$T/events" -r .
    kill_replica 2
    wait_for 10 is_figure "$B" state "no replica"
    echo two | tee written one/f new
    ln one/f three/h
    chmod 600 chmodded
    rm removed
    mv renamed renamed2
    mv moved d/moved2
    mv ../outside/comes came
    mv d/inner ../outside/inner
    rmdir emptied
    mkdir e/newdir
    ln -s x newlink
    cd /
    start_replica 2
    wait_for 20 is_figure "$B" state ok
    for event in "MODIFY ./"{written,new,one/f,two/g} "CLOSE_WRITE,CLOSE ./written" "ATTRIB ./chmodded" \
        "DELETE ./removed" "MOVED_FROM ./"{renamed,moved} "MOVED_TO ./"{renamed2,d/moved2,came} \
        "DELETE,ISDIR ./emptied" "CREATE ./"{new,newlink,three/h} "CREATE,ISDIR ./e/newdir"; do
        wait_for 5 grep -qxF "$event" "$T/events"
    done
    diff -r --no-dereference "$A/w" "$B/w"
    [ "$(grep -c '^MODIFY ./written' "$T/events")" -le 2 ]
}
