# SPDX-License-Identifier: Apache-2.0
#
# All replicas come back with older copies of their data folders, while mounts and programs live on.
#
# bats file_tags=large

load ../lib/mounts
own_replicas

stop_all() { for i in 1 2; do stop_replica "$i"; done; }
start_all() { for i in 1 2; do start_replica "$i"; done; }

# Copies the data folders, makes changes, and restores the copies, which discards those changes. Leaves the replicas
# stopped.
restore_under_a_mount()
{
    start_ensemble 2
    mount_tree a
    echo old >"$A/file"
    echo kept >"$A/kept"
    stop_all
    for i in 1 2; do
        cp -a --sparse=always "$T/$i/data" "$T/$i/copy" # most of the log is empty
    done
    start_all
    writes() { timeout 5 sh -c "echo $1 >$A/$2"; }
    wait_for 20 writes new file
    wait_for 20 writes lost lost
    [ "$(cat "$A/file" "$A/kept" "$A/lost" | xargs)" = "new kept lost" ]
    # Wait until the mount has seen the newest entry.
    heard() { [ "$(ctl 1 get /file)" = new ] && is_figure "$A" lag 0; }
    wait_for 10 heard
    if [ "$1" = with_lock ]; then
        exec 9>"$A/lock" && flock 9
    elif [ "$1" = with_directory ]; then
        mkdir "$A/directory"
        in_background env -C "$A/directory" tail -f /dev/null
        program=$!
        wait_for 10 test "/proc/$program/cwd" -ef "$A/directory"
    else
        in_background keep_open
        wait_for 10 test -e "$T/opened"
    fi
    stop_all
    for i in 1 2; do
        rm -rf "$T/$i/data"
        mv "$T/$i/copy" "$T/$i/data"
    done
}

goes_on()
{
    wait_for 10 prints old timeout 5 cat "$A/file"
    has "$A/kept" kept
    [ ! -e "$A/lost" ]
    wait_for 10 writes again file
    has "$A/file" again
    is_figure "$A" restores 1
    grep -q event=ensemble_restored "$T/a.log"
}

@test "restored data folders: the mount reports the restore and continues with the older tree" {
    restore_under_a_mount with_lock
    start_all
    goes_on
    # The restore has discarded the lock, so a write through its descriptor fails.
    run -1 sh -c 'echo x >&9'
    exec 9>&-
    flock --nonblock "$A/lock" true
}

# Keeps a file open and, when the test signals it, tries to read and write the file.
keep_open()
{
    exec 8<>"$A/open"
    : >"$T/opened"
    until [ -e "$T/go" ]; do pause 0.1; done
    cat <&8 >"$T/read" || true
    (echo bad >&8) || true
    exec 8>&- || true
    : >"$T/tried"
}

# Creates nodes that reuse the inode numbers of the lost files.
make_others()
{
    wait_for 20 serves 1
    for i in {1..20}; do
        ctl 1 create "/n$i" x
    done
}

# Checks that a program whose open file was lost in the restore can neither read nor write the new nodes.
others_are_safe()
{
    : >"$T/go"
    wait_for 10 test -e "$T/tried"
    [ ! -s "$T/read" ]
    ctl 1 sync
    for i in {1..20}; do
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
    has "$A/n20" x
    others_are_safe
}

@test "known fault: after restored data folders, a program in a lost directory gets into a new one" {
    restore_under_a_mount with_directory
    start_all
    goes_on
    mkdir "$A/new"{1..20}
    find "$A/new"* -maxdepth 0 -samefile "/proc/$program/cwd/." | grep new
}

@test "restored data folders: a lost file that is open never becomes another one" {
    restore_under_a_mount without_lock
    start_all
    goes_on
    make_others
    others_are_safe
}
