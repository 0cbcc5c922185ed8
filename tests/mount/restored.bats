# shellcheck shell=bash disable=SC2030,SC2031,SC2153
# SPDX-License-Identifier: Apache-2.0
#
# All replicas come back with older copies of their data folders, while mounts and programs live on.

bats_require_minimum_version 1.5.0
load ../lib/ensemble

setup() { ensemble_setup; }
teardown() { ensemble_teardown; }

stop_all() { for i in 1 2 3; do stop_replica "$i"; done; }
start_all() { for i in 1 2 3; do start_replica "$i"; done; }

# Copies the data folders, makes changes that will be lost, and puts the copies back. Leaves the replicas stopped.
restore_under_a_mount()
{
    start_ensemble 3
    mount_tree a 1 2 3
    echo old >"$T/a/file"
    echo kept >"$T/a/kept"
    stop_all
    for i in 1 2 3; do
        cp -a --sparse=always "$T/$i/data" "$T/$i/copy" # most of the log is empty
    done
    start_all
    writes() { timeout 5 sh -c "echo $1 >$T/a/$2"; }
    wait_for 20 writes new file
    wait_for 20 writes lost lost
    [ "$(cat "$T/a/file" "$T/a/kept" "$T/a/lost" | xargs)" = "new kept lost" ]
    # The mount has heard of the newest entry.
    heard() { [ "$(ctl 1 get /file)" = new ] && ! grep -q '^lag *[^ 0]' "$T/a/.quorumfs/status"; }
    wait_for 10 heard
    if [ "$1" = with_lock ]; then
        exec 9>"$T/a/lock" && flock 9
    else
        in_background keep_open
        wait_for 10 test -e "$T/opened"
    fi
    stop_all
    for i in 1 2 3; do
        rm -rf "$T/$i/data"
        mv "$T/$i/copy" "$T/$i/data"
    done
}

goes_on()
{
    restored() { [ "$(timeout 5 cat "$T/a/file")" = old ]; }
    wait_for 10 restored
    [ "$(cat "$T/a/kept")" = kept ]
    [ ! -e "$T/a/lost" ]
    wait_for 10 writes again file
    [ "$(cat "$T/a/file")" = again ]
    grep -q '^restores *1$' "$T/a/.quorumfs/status"
    grep -q event=ensemble_restored "$T/a.log"
}

@test "restored data folders: the mount reports the restore and continues with the older tree" {
    restore_under_a_mount with_lock
    start_all
    goes_on
    # The lock belongs to the lost history.
    run -1 sh -c 'echo x >&9'
    exec 9>&-
    flock --nonblock "$T/a/lock" true
}

# A program that has a file open and, when told, tries to read and to write it.
keep_open()
{
    exec 8<>"$T/a/open"
    : >"$T/opened"
    until [ -e "$T/go" ]; do read -r -t 0.1 -u "$IDLE" || true; done
    cat <&8 >"$T/read" || true
    (echo bad >&8) || true
    exec 8>&- || true
    : >"$T/tried"
}

# Creates nodes that reuse the numbers of the lost files.
make_others()
{
    wait_for 20 serves 1
    for i in {1..40}; do
        ctl 1 create "/n$i" x
    done
}

# A program that has a lost file open neither reads nor writes the new nodes.
others_are_safe()
{
    : >"$T/go"
    wait_for 10 test -e "$T/tried"
    [ ! -s "$T/read" ]
    ctl 1 sync
    for i in {1..40}; do
        [ "$(ctl 1 get "/n$i")" = x ]
    done
}

@test "restored data folders: the mount also notices when the log has grown past its last zxid" {
    restore_under_a_mount without_lock
    kill -STOP "${MOUNT_PIDS[a]}"
    start_all
    make_others
    kill -CONT "${MOUNT_PIDS[a]}"
    goes_on
    [ "$(cat "$T/a/n40")" = x ]
    others_are_safe
}

@test "restored data folders: a lost file that is open never becomes another one" {
    restore_under_a_mount without_lock
    start_all
    goes_on
    make_others
    others_are_safe
}
