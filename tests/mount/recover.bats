# SPDX-License-Identifier: Apache-2.0
#
# The program that serves a mount is killed or replaced, and the mount keeps working.

load ../lib/mounts

: "${REPLICAS:=1}"
# The program that an upgrade replaces. tests/upgrade.sh and tests/libfuse.sh name another build.
: "${OTHER_QUORUMFS:=$QUORUMFS_BIN/quorumfs}"

# Prints the pid of the process that now serves $T/NAME; it changes with each restart. A later child is a trial run.
server_of() { cut -d ' ' -f 1 "/proc/${HOLDERS[$1]}/task/${HOLDERS[$1]}/children"; }

# kill_server NAME: kills the process that serves the mount, but not its parent, which keeps the mount open.
kill_server() { kill -9 "$(server_of "$1")"; }

@test "a mount whose program is killed works again by itself, each time" {
    local i
    for i in 1 2 3; do
        echo "$i" >"$A/f"
        kill_server a
        wait_for 10 grep -qx "$i" "$A/f"
        sync "$B"
        has "$B/f" "$i"
    done
    kill -0 "${HOLDERS[a]}"
}

@test "a core dump of the mount program would leave out its large shared memory, whose holes it would allocate" {
    local kib
    kib=$(awk '/^[0-9a-f]+-/ { is_shared = $2 ~ /s$/ } /^Size:/ { size = $2 }
        /^VmFlags:/ && is_shared && !/ dd/ { sum += size } END { print sum + 0 }' "/proc/$(server_of a)/smaps")
    echo "$kib KiB"
    [ "$kib" -lt 65536 ]
}

@test "a kill of the mount program gives no ESTALE to an open that the kernel is retrying" {
    python "${HOLDERS[a]}" <<'PYTHON'
def rewrite(path):
    write(path, 'x')
    while not shared[0]:
        with open(path):  # The reader makes the mount ask for a second try.
            assert error_of(write, path, 'x') != ESTALE
        shared[1] = min(shared[1] + 1, 255)

shared = mmap.mmap(-1, 2)
writers = [fork(rewrite, f'{A}/{number}') for number in range(12)]
try:
    for _ in range(3):
        shared[1] = 0
        wait_until(lambda: shared[1] > 50)
        os.kill(int(read(f'/proc/{ARGS[0]}/task/{ARGS[0]}/children').split()[0]), 9)
        sync(A)
finally:
    shared[0] = 1
join(*writers)
PYTHON
}

@test "before Linux 6.9 a killed mount is mounted again: paths work, but open files do not" {
    QUORUMFS_KERNEL=6.1 mount_tree c 1
    echo text >"$T/c/f"
    exec 7<"$T/c/f"
    kill_server c
    wait_for 10 grep -qx text "$T/c/f"
    fails_with "not connected" cat <&7
    exec 7<&-
}

# bats test_tags=uml
@test "before Linux 6.9 a reload keeps open files and answers every call, but a later crash mounts again" {
    local reader
    QUORUMFS_KERNEL=6.1 mount_tree c 1
    echo text >"$T/c/f"
    exec 7<"$T/c/f"
    start_python "$T/c" <<'PYTHON'
while not os.path.exists(f'{T}/enough'):
    sync(ARGS[0])
    assert read(f'{ARGS[0]}/f') == b'text\n'
    time.sleep(0.002)  # pace: a reload needs a moment without a call in progress
PYTHON
    reader=$!
    has_renewed() { [ "$(grep -c event=mounted "$T/c.log")" -gt "$1" ]; }
    for i in 1 2 3; do
        "$QUORUMFS_BIN/quorumfs" --reload "${HOLDERS[c]}"
        wait_for 20 has_renewed "$i"
    done
    touch "$T/enough"
    wait "$reader"
    [ "$(cat <&7)" = text ]
    run ! grep event=mount_again "$T/c.log"
    kill_server c
    wait_for 10 grep -qx text "$T/c/f"
    fails_with "not connected" cat /dev/fd/7
    exec 7<&-
}

@test "--reload finds the mounts of a replaced program, and says if one needs a restart" {
    cp "$QUORUMFS_BIN/quorumfs" "$T/quorumfs"
    PROGRAM=$T/quorumfs mount_with c "$(servers)"
    cp "$QUORUMFS_BIN/quorumfs" "$T/new"
    mv "$T/new" "$T/quorumfs"
    prints '' "$T/quorumfs" --reload
    wait_for 20 grep -q event=renewed "$T/c.log"
    run ! grep event=signal "$T/a.log"
    # A holder that has not mounted yet has no FUSE device, and ignores the signal.
    cp /bin/sleep "$T/quorumfs-holder"
    in_background nohup "$T/quorumfs-holder" 1000
    wait_for 10 grep -qx quorumfs-holder "/proc/$!/comm"
    fails_with "process $! needs a restart" "$T/quorumfs" --reload $!
    fails_with "'$$' is not the pid of a process quorumfs-holder" "$T/quorumfs" --reload $$
}

# bats test_tags=large
@test "--reload names a mount whose program has been removed" {
    cp "$QUORUMFS_BIN/quorumfs" "$T/quorumfs"
    PROGRAM=$T/quorumfs mount_with c "$(servers)"
    rm "$T/quorumfs"
    fails_with "$T/c) needs a restart" "$QUORUMFS_BIN/quorumfs" --reload "${HOLDERS[c]}"
    echo x >"$T/c/f"
    # A shell stands for the holder of an uninstalled archive.
    cat >"$T/move" <<'SHELL'
mount -t tmpfs none /usr/local/bin
cp /bin/sh /usr/local/bin/quorumfs
/usr/local/bin/quorumfs -c 'printf quorumfs-holder >/proc/$$/comm; rm /usr/local/bin/quorumfs; "$0" --reload; exit $?' "$1"
SHELL
    fails_with 'because /usr/local/bin/quorumfs has been removed' unshare -m sh -e "$T/move" "$QUORUMFS_BIN/quorumfs"
}

@test "a mount that recovers runs the program that is on the disk then" {
    cp "$OTHER_QUORUMFS" "$T/quorumfs"
    PROGRAM=$T/quorumfs mount_with c "$(servers)"
    echo x >"$T/c/f"
    exec 7<"$T/c/f"
    cp "$QUORUMFS_BIN/quorumfs" "$T/new"
    mv "$T/new" "$T/quorumfs"
    kill_server c
    wait_for 10 grep -qx x "$T/c/f"
    [ "$(cat <&7)" = x ]
    exec 7<&-
    [ "$(readlink "/proc/$(server_of c)/exe")" = "$T/quorumfs" ]
    [ "$(readlink "/proc/${HOLDERS[c]}/exe")" = "$T/quorumfs" ]
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "after SIGHUP the new program takes over as soon as no lock is held, and open files keep working" {
    local old lock
    cp "$OTHER_QUORUMFS" "$T/quorumfs"
    PROGRAM=$T/quorumfs mount_with c "$(servers)"
    exec 7>>"$T/c/log"
    echo before >&7
    in_background flock --no-fork "$T/c/lock" sleep 1000
    lock=$!
    wait_for 10 is_locked "$T/c/lock"
    old=$(server_of c)
    cp "$QUORUMFS_BIN/quorumfs" "$T/new"
    mv "$T/new" "$T/quorumfs"
    kill -HUP "${HOLDERS[c]}"
    wait_for 10 grep -q "event=signal number=1" "$T/c.log"
    pause 0.3 # duration: several checks of the mount, whether it can hand over
    [ "$(server_of c)" = "$old" ]
    kill "$lock"
    renewed() { grep -q event=renewed "$T/c.log" && cat "$T/c/log"; }
    wait_for 10 renewed
    [ "$(server_of c)" != "$old" ]
    echo after >&7
    exec 7>&-
    sync "$B"
    has "$B/log" before after
}

@test "a working directory below a directory that another host has moved outlasts a reload" {
    mkdir -p "$A/outer/inner" "$A/outer/below"
    echo text >"$A/outer/below/f"
    mount_with c "$(servers)" -o inotify=off
    (
        cd "$T/c/outer/inner"
        mv "$A/outer/inner" "$A/inner"
        mv "$A/outer" "$A/inner/outer"
        sync "$T/c"
        # The kernel still has `outer` above `inner` and cannot move it, so this path leads through aliases.
        cd -P outer/below
        kill -HUP "${HOLDERS[c]}"
        wait_for 10 grep -q event=renewed "$T/c.log"
        has f text
        echo new >g
    )
    sync "$A"
    has "$A/inner/outer/below/g" new
}

@test "a directory that another host has moved can be renamed after a reload" {
    mkdir -p "$A/new/job" "$A/taken" "$A/done"
    mount_with c "$(servers)" -o inotify=off
    (
        cd "$T/c/new/job"
        mv "$A/new/job" "$A/taken"
        sync "$T/c"
        kill -HUP "${HOLDERS[c]}"
        wait_for 10 grep -q event=renewed "$T/c.log"
        python <<<"os.rename(f'{T}/c/taken/job', f'{T}/c/done/job')" # mv would look it up first.
    )
    lists "$T/c/done" job
}

@test "an unmount, or SIGTERM to either process, ends the mount for good" {
    local how
    for how in "umount $T/c" 'kill "${HOLDERS[c]}"' 'kill "${MOUNT_PIDS[c]}"'; do
        mount_tree c 1
        eval "$how"
        wait "${HOLDERS[c]}"
        lists "$T/c"
    done
}

@test "signals that arrive during a restart of the program reach the new one" {
    local i before
    mount_tree c 1
    in_background sh -c 'while kill -HUP "$1"; do sleep 0.001; done' sh "${HOLDERS[c]}"
    for i in 1 2 3; do
        wait_for 10 kill_server c
        timeout 10 mkdir "$T/c/$i"
    done
    kill "${OTHERS[-1]}"
    # The count is 0 if every kill coincided with a restart by SIGHUP.
    before=$(grep -c event=mount_again "$T/c.log") || true
    # The last SIGHUP can still cause such a restart, so the kill is repeated until it counts.
    pauses() { [ "$(grep -c event=mount_again "$T/c.log")" -gt "$before" ] || { kill_server c; false; }; }
    wait_for 10 pauses
    kill "${HOLDERS[c]}"
    wait "${HOLDERS[c]}" || true
    lists "$T/c"
}

@test "a mount whose holder is killed keeps working, also when it is asked to run another program" {
    mount_tree c 1
    kill -9 "${HOLDERS[c]}"
    kill -HUP "${MOUNT_PIDS[c]}"
    wait_for 10 grep -q event=no_holder "$T/c.log"
    echo x >"$T/c/f"
    umount "$T/c"
}

@test "a remount stays in effect, whether the next program takes the mount over or mounts again" {
    local kernel
    # The test writes into a subdirectory, so that it cannot hit the bare mount point while nothing is mounted there.
    mkdir "$A/d"
    remount() { "$QUORUMFS_BIN/quorumfs" -o "remount,$1" "$(servers 1)" "$T/c"; }
    refuses() { ! touch "$T/c/d/f" 2>"$T/error" && grep -q "Read-only" "$T/error"; }
    for kernel in 6.1 ""; do
        OPTIONS='-o ro' QUORUMFS_KERNEL=$kernel mount_tree c 1
        remount rw
        kill_server c
        wait_for 10 touch "$T/c/d/f"
        remount ro
        kill_server c
        wait_for 10 refuses
        umount "$T/c"
        wait "${HOLDERS[c]}"
    done
}

@test "the mount does not hang if its program is killed while it notifies the kernel of remote changes" {
    for path in "$A/1" "$A/2" "$B/3" "$B/4"; do
        start_python "$path" <<<'while True: error_of(os.mkdir, *ARGS) or error_of(os.rmdir, *ARGS)'
    done
    for i in 1 2 3; do
        wait_for 10 sh -c "ls '$A' | grep -q '[34]'"
        wait_for 10 kill_server a
        timeout 15 mkdir "$A/new$i"
    done
}

@test "file handles stay valid after a restart of the program, and on another host" {
    mkdir -p "$A/d/e"
    echo text >"$A/d/e/f"
    echo gone >"$A/gone"
    python "$(server_of a)" <<'PYTHON'
file, folder, gone = (handle_of(f'{A}/{name}') for name in ('d/e/f', 'd/e', 'gone'))
os.kill(int(ARGS[0]), 9)
while error := error_of(os.remove, f'{A}/gone'):
    assert error == ENOTCONN
    time.sleep(0.01)  # poll
for mount in A, B:
    fd = open_handle(mount, file, O_RDWR)
    assert os.read(fd, 100).startswith(b'text')
    os.write(fd, mount.encode())
    os.close(fd)
    fd = open_handle(mount, folder)
    assert os.listdir(fd) == ['f']
    assert os.readlink(f'/proc/self/fd/{fd}') == f'{mount}/d/e'
fails(ESTALE, open_handle, A, gone)
PYTHON
}

@test "the handle of a deep directory is valid on a host that has not used its path" {
    mkdir -p "$A/a/b/c/d" "$A/a/b/e"
    touch "$A/a/b/c/d/f"
    mount_tree c
    python "$T/c" <<'PYTHON'
for name, names in ('a/b/c/d', ['f']), ('a/b/e', []), ('a/b', ['c', 'e']):
    fd = open_handle(ARGS[0], handle_of(f'{A}/{name}'))
    assert sorted(os.listdir(fd)) == names
    assert os.readlink(f'/proc/self/fd/{fd}') == f'{ARGS[0]}/{name}'
    assert os.path.samestat(os.fstat(fd), os.stat(f'{ARGS[0]}/{name}'))
PYTHON
}

@test "open files, working directories and mappings survive a restart; lost state gives EIO" {
    run_script recover.py "$(server_of a)" "${HOLDERS[a]}"
}

@test "watches survive a restart, and a replay in progress does not change the tree" {
    local i
    mkdir -p "$A/w/deep"
    ls "$B/w/deep"
    watch "$B/w/deep" "$T/events" .
    for i in 1 2 3; do
        in_background sh -c 'for i in $(seq 10); do echo x >"$1/f$2"; mv "$1/f$2" "$1/g$2"; rm "$1/g$2"; mkdir "$1/d$2"; rmdir "$1/d$2"; done
            echo kept >"$1/f$2"; mkdir "$1/d$2"' sh "$A/w/deep" "$i"
        kill_server b
        timeout 10 ls "$B/w/deep" >/dev/null
        wait "${OTHERS[-1]}"
    done
    sync "$B"
    [ "$(cat "$A"/w/deep/f? | sort | uniq -c | xargs)" = "3 kept" ]
    lists "$A/w/deep" d1 d2 d3 f1 f2 f3
    lists "$B/w/deep" d1 d2 d3 f1 f2 f3
    kill_server b
    timeout 10 stat "$B" >/dev/null
    i=0
    comes() { touch "$A/w/deep/new$((i++))" && grep -q "CREATE.*new" "$T/events"; }
    wait_for 10 comes
}

@test "locks of a mount whose program was killed are free for others at once" {
    OPTIONS="-o session_timeout=600" mount_tree c
    in_background flock --no-fork "$T/c/lock" sleep 1000
    wait_for 10 is_locked "$B/lock"
    kill_server c
    timeout 60 flock "$B/lock" true
    # The first mount also no longer considers the lock held.
    run -0 timeout 10 flock -n "$T/c/lock" true
}

@test "name changes in progress at a restart succeed or give ETIMEDOUT, never EEXIST for the caller's own node" {
    start_python "$A" <<'PYTHON'
os.chdir(ARGS[0])
unknown = 0
for i in range(100000):
    if os.path.exists('end'):
        break
    for call, *arguments in (os.mkdir, f'd{i}'), (os.rename, f'd{i}', f'e{i}'), (os.rmdir, f'e{i}'):
        if error := error_of(call, *arguments):
            assert error == ETIMEDOUT, error
            unknown += 1
            break
assert i > 4 and unknown <= 4, (i, unknown)
PYTHON
    for i in 1 2 3 4; do
        wait_for 10 sh -c "ls '$A' | grep -q ."
        kill_server a
        timeout 10 ls "$A" >/dev/null
    done
    touch "$A/end"
    wait $!
}

@test "readers keep their versions when the program is killed, and a version that is lost gives EIO" {
    head -c 3000000 /dev/zero | tee "$B/kept" >"$B/lost"
    echo one >"$B/second"
    sync "$A"
    exec 5<"$A/second"
    echo two >"$B/second"
    sync "$A"
    exec 6<"$A/second" 7<"$A/kept" 9<"$A/lost"
    echo other >"$B/lost"
    sync "$A"
    kill_server a
    wait_for 10 grep -qx other "$A/lost"
    sync "$A"
    echo other | tee "$B/kept" >"$B/second"
    sync "$A"
    [ "$(cat <&6)" = two ]
    [ "$(wc -c <&7)" -eq 3000000 ]
    fails_with "Input/output error" cat <&9
    exec 5<&- 6<&- 7<&- 9<&-
    [ "$(cat "$A/kept" "$A/second" | uniq)" = other ]
}

@test "readers keep their content if it is replaced or removed while the mount loads another program" {
    cp "$QUORUMFS_BIN/quorumfs" "$T/quorumfs"
    PROGRAM=$T/quorumfs mount_with c "$(servers)"
    printf 'one\ntwo\n' | tee "$B/rewritten" "$B/renamed" >"$B/removed"
    sync "$T/c"
    exec 5<"$T/c/rewritten" 6<"$T/c/renamed" 7<"$T/c/removed"
    rm "$T/c/removed"
    # The wrapper replaces the files once the old program has ended, and so not in the trial run.
    cat >"$T/wrapper" <<SCRIPT
#!/bin/sh
kill -0 $(server_of c) || { echo another text | tee $B/rewritten >$B/new; mv $B/new $B/renamed; }
exec $QUORUMFS_BIN/quorumfs "\$@"
SCRIPT
    chmod +x "$T/wrapper"
    mv "$T/wrapper" "$T/quorumfs"
    kill -HUP "${HOLDERS[c]}"
    wait_for 30 grep -qx 'another text' "$T/c/renamed"
    [ "$(cat <&5; cat <&6; cat <&7)" = "$(printf 'one\ntwo\n%.0s' 1 2 3)" ]
    has "$T/c/rewritten" 'another text'
    exec 5<&- 6<&- 7<&-
}

@test "a reader gets no mixture if its file is replaced and then removed while the killed program is away" {
    head -c 3000000 /dev/zero >"$B/large"
    echo one | tee "$B/small" >"$B/unchanged"
    sync "$A"
    exec 5<"$A/large" 6<"$A/small" 7<"$A/unchanged"
    kill -STOP "${HOLDERS[a]}"
    kill_server a
    yes | head -c 4000000 >"$B/large"
    echo another text >"$B/small"
    rm "$B"/{large,small,unchanged}
    kill -CONT "${HOLDERS[a]}"
    wait_for 30 sync "$A"
    [ "$(cat <&7)" = one ]
    fails_with "Input/output error" cat <&6
    cmp - <(head -c 3000000 /dev/zero) <&5
    exec 5<&- 6<&- 7<&-
}

@test "a reader gets EIO, and no mixture, if its file is replaced while the killed program is away" {
    echo one >"$B/f"
    sync "$A"
    exec 5<"$A/f"
    kill -STOP "${HOLDERS[a]}"
    kill_server a
    echo another text >"$B/f"
    kill -CONT "${HOLDERS[a]}"
    wait_for 30 grep -qx 'another text' "$A/f"
    fails_with "Input/output error" cat <&5
    exec 5<&-
}
