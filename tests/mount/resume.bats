# SPDX-License-Identifier: Apache-2.0
#
# After a break, watchers get the events that they would have got without it (docs/reference/filesystem.md, "Watching
# files"). Each test compares a mount that has a break with the mount $A, which has none.

load ../lib/mounts

: "${REPLICAS:=3}"
: "${FILES:=150}" # written during a reload

teardown()
{
    signal_ours CONT "${MOUNT_PIDS[b]}"
    ensemble_teardown
}

# A shared replica is no child of the test, so stop_replica cannot wait for it.
stop_cleanly()
{
    kill "${PIDS[$1]}"
    wait_for 20 has_ended "${PIDS[$1]}"
    unset "PIDS[$1]"
}

# Mounts the tree a third time, at $C. All changes are made there.
begin()
{
    C=$T/c
    mount_tree c 1
    mkdir -p "$C"/w/{d,e,emptied,turned} "$C/outside"
    (
        cd "$C/w" || return
        for name in written touched removed renamed edited d/inner emptied/last turned/f ../outside/comes; do
            echo one >"$name"
        done
        ln -s one link
    )
    ctl 1 create --plain /w/plain data
    ctl 1 create --plain /w/parent data
    ctl 1 create --plain /w/empty
}

# mount_again ARGUMENT...: replaces the mount $B.
mount_again()
{
    sync "$B"
    umount "$B"
    wait "${HOLDERS[b]}"
    mount_with b "$@"
}

# watch_both FOLDER: watches $A/w and the same directory on the other mount. Neither kernel looks at the files.
watch_both()
{
    local directories=(. d e emptied turned)
    sync "$A" "$1"
    watch "$A/w" "$T/expected" -e "$KINDS" "${directories[@]}"
    watch "$1" "$T/found" -e "$KINDS" "${directories[@]}"
}
KINDS=create,delete,move,modify,attrib,close_write,delete_self,move_self

# Changes each node at most once in each way, so that no events are merged.
change()
(
    cd "$C/w" || return
    echo two >written
    touch touched
    rm removed
    mv renamed d/renamed
    sed -i s/one/two/ edited
    ln -sfn two link
    echo new >new
    : >new-empty
    ln written e/hard
    mv ../outside/comes came
    mv d/inner ../outside/inner
    mkfifo pipe
    echo brief >brief
    rm brief
    echo two >turned/f
    mv turned e/turned
    rm e/turned/f
    rm emptied/last
    rmdir emptied
    ctl 1 set /w/plain other
    ctl 1 create --plain /w/parent/child
    ctl 1 set /w/empty filled
    mkdir last
)

# Events are ordered only within a directory, so this function sorts them by the watch.
by_watch() { sed 's|^\(.*\) \([^/]*\)/|\2 \1 |' "$1" | sort -s -k 1,1; }

events_are_equal()
{
    wait_for 30 contains "$T/expected" 'CREATE,ISDIR ./last'
    wait_for 30 contains "$T/found" 'CREATE,ISDIR ./last'
    wait_for 10 is_alike || diff <(by_watch "$T/expected") <(by_watch "$T/found")
    is_figure "$B" replay_dropped 0
}

is_alike() { [ "$(by_watch "$T/expected")" = "$(by_watch "$T/found")" ]; }

@test "a mount whose replica is restarted gives the same events, even if other paths changed until the stop" {
    begin
    mount_again "unix:$T/2/sock"
    watch_both "$B/w"
    ctl 2 create --dir /outside/unwatched-directory
    ctl 2 create /outside/unwatched-directory/child
    stop_cleanly 2
    change
    start_replica 2
    events_are_equal
}

@test "a mount that moves to another replica gives the same events" {
    begin
    watch_both "$B/w"
    kill -STOP "${MOUNT_PIDS[b]}"
    kill_replica 2
    change
    kill -CONT "${MOUNT_PIDS[b]}"
    events_are_equal
}

# bats test_tags=large
@test "so it does beside a program that probes the missing names, and that program finds the new ones" {
    begin
    QUORUMFS_NAME_CACHE=eager mount_again "$(servers 2)"
    watch_both "$B/w"
    in_background perl -e 'chdir shift; while (1) { -e for @ARGV }' "$B/w" removed renamed new came
    kill -STOP "${MOUNT_PIDS[b]}"
    kill_replica 2
    change
    kill -CONT "${MOUNT_PIDS[b]}"
    sync "$B"
    stat "$B"/w/{new,came}
    events_are_equal
}

@test "a mirror gives the same events" {
    begin
    mount_again -o "mirror=$T/mirror" "$(servers 2),/w"
    wait_for 20 is_figure "$B" mirror current
    watch_both "$B"
    kill -STOP "${MOUNT_PIDS[b]}"
    kill_replica 2
    change
    kill -CONT "${MOUNT_PIDS[b]}"
    events_are_equal
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "the successor of a killed mount program gives the same events, but none for the changes of its own host" {
    begin
    watch_both "$B/w"
    mkdir "$B/w/own"
    kill -STOP "${MOUNT_PIDS[b]}"
    change
    kill -9 "${MOUNT_PIDS[b]}"
    events_are_equal
}

# Mounts $B through valve.py and replica 2. The next connection goes to replica 1.
mount_through_valve()
{
    mkdir "$A/d"
    ln -s "$T/2/sock" "$T/valve.to"
    in_background python3 -S "$BATS_TEST_DIRNAME/valve.py"
    wait_for 10 test -S "$T/valve.sock"
    mount_again -o session_timeout=60,timeo=60 "unix:$T/valve.sock"
    sync "$B"
    ln -sf "$T/1/sock" "$T/valve.to"
}

@test "watchers hear of their own host's write to ctl if its answer is lost" {
    mount_through_valve
    watch "$B/d" "$T/events" -e create,attrib .
    run_script lost_answer.py ctl
    wait_for 20 has_lines "$T/events" 1
}

@test "an open file counts as removed only if a rename has really replaced it" {
    mount_through_valve
    run_script lost_answer.py rename
}

@test "a reload in the middle of many changes loses and repeats no event" {
    mkdir "$A/d"
    sync "$B"
    watch "$B/d" "$T/events" -e create,attrib .
    python "$FILES" "${MOUNT_PIDS[b]}" <<'PYTHON'
import signal

count, server = int(ARGS[0]), int(ARGS[1])
os.kill(server, signal.SIGHUP)
made = 0
while os.path.exists(f'/proc/{server}') or (count := count - 1) > 0:
    os.mkdir(f'{A}/d/{made}')
    made += 1
    time.sleep(0.005)  # pace
write(f'{T}/expected', ''.join(f'CREATE,ISDIR ./{i}\n' for i in range(made)))
PYTHON
    wait_for 30 has_lines "$T/events" "$(wc -l <"$T/expected")"
    diff "$T/expected" "$T/events"
}

@test "if the replica no longer has the changes, directories get ATTRIB, and files tell their own watchers" {
    begin
    mount_again "unix:$T/2/sock"
    sync "$B"
    watch "$B/w" "$T/found" -e "$KINDS" d written removed touched
    kill -STOP "${MOUNT_PIDS[b]}"
    stop_cleanly 2
    start_replica 2
    (cd "$C/w" && echo two | tee written >d/inner && rm removed && mv d renamed-directory)
    ctl 2 sync
    stop_cleanly 2
    start_replica 2
    kill -CONT "${MOUNT_PIDS[b]}"
    for event in 'ATTRIB,ISDIR d/' 'MODIFY written' 'DELETE_SELF removed'; do
        wait_for 30 grep -qxF "$event" "$T/found"
    done
    contains "$T/b.log" event=events_missed
    echo after >"$C/w/renamed-directory/after"
    wait_for 10 contains "$T/found" 'CREATE d/after'
    run ! grep touched "$T/found"
}

@test "if this host changes a name before its replay, watchers still hear of the other name and of the write" {
    mkdir "$A/d"
    echo one | tee "$A/d/old" >"$A/d/written"
    sync "$B"
    watch "$B/d" "$T/events" -e "$KINDS" .
    mkdir "$A/d/first" "$A/other"
    wait_for 10 contains "$T/events" first
    local workers
    workers=$(pgrep -P "$(pgrep -P "${MOUNT_PIDS[b]}" quorumfs-zygote)")
    # shellcheck disable=SC2086 # words are wanted
    kill -STOP $workers
    mv "$A/d/old" "$A/d/new"
    echo two >"$A/d/written"
    sync "$B"
    rm "$B/d/new"
    mv "$B/d/written" "$B/d/moved"
    # shellcheck disable=SC2086
    kill -CONT $workers
    wait_for 20 contains "$T/events" 'MOVED_FROM ./old'
    wait_for 20 contains "$T/events" 'CLOSE_WRITE,CLOSE ./moved'
    prints 'DELETE ./new' grep new "$T/events"
    is_figure "$B" replay_dropped 0
}

@test "put and restore switch a symlink by a rename over it, and a full quota does not stop them" {
    mkdir "$T/release"
    ln -s one "$T/release/current"
    ctl 1 put -r "$T/release" /d
    ctl 1 history --keep 1d /d
    local before
    before=$(applied 1)
    sync "$B"
    watch "$B/d" "$T/events" -e "$KINDS" .
    ln -sfn two "$T/release/current"
    ctl 1 put -r "$T/release" /d
    ctl 1 restore --at "$before" /d
    has_two_switches() { [ "$(grep current "$T/events")" = $'MOVED_TO ./current\nMOVED_TO ./current' ]; }
    wait_for 10 has_two_switches
    prints one readlink "$B/d/current"
    ctl 1 quota --nodes 2 /d
    ctl 1 put -r "$T/release" /d
    sync "$B"
    prints two readlink "$B/d/current"
    lists "$B/d" current
    ctl 1 history --inherit /d
}

@test "a write to an open file is reported under the name that another host has given it" {
    mkdir "$A/d"
    echo one >"$A/d/old"
    sync "$B"
    watch "$B/d" "$T/events" -e "$KINDS" .
    mkdir "$A/d/first"
    wait_for 10 contains "$T/events" first
    local workers
    workers=$(pgrep -P "$(pgrep -P "${MOUNT_PIDS[b]}" quorumfs-zygote)")
    exec 5>>"$B/d/old"
    # shellcheck disable=SC2086 # words are wanted
    kill -STOP $workers
    mv "$A/d/old" "$A/d/new"
    sync "$B"
    [ ! -e "$B/d/old" ] # This lookup detaches the writer's dentry.
    # shellcheck disable=SC2086
    kill -CONT $workers
    wait_for 20 contains "$T/events" 'MOVED_TO ./new'
    echo two >&5
    exec 5>&-
    wait_for 20 contains "$T/events" 'CLOSE_WRITE,CLOSE ./new'
}
