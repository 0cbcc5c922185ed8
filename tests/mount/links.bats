# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Files with several names on two hosts, and the programs that lock by link(2). posix.bats compares the single calls
# with ext4. `LINK_ROUNDS=200 LINK_PROCESSES=40` for more locks.

load ../lib/mounts

: "${LINK_ROUNDS:=2}"
: "${LINK_PROCESSES:=10}"

count_of() { stat -c %h "$1"; }

@test "all hosts see the link count, the change time and the data at every name" {
    mkdir "$A/dir"
    echo one >"$A/f"
    sync "$B/dir"
    [ "$(count_of "$B/f")" = 1 ]
    ln "$A/f" "$A/dir/g"
    sync "$B/dir"
    [ "$(count_of "$B/f")" = 2 ]
    [ "$(stat -c '%i %Z %z' "$B/f")" = "$(stat -c '%i %Z %z' "$A/dir/g")" ]
    echo two >"$B/dir/g"
    sync "$A/dir"
    [ "$(cat "$A/f")" = two ]
    ls -l "$B/dir" >/dev/null
    chmod 600 "$A/f"
    rm "$A/f"
    sync "$B/dir"
    [ "$(stat -c '%h %a' "$B/dir/g")" = "1 600" ]
    [ ! -e "$B/f" ]
    # A rename replaces the last name while another host reads the file.
    exec 5<"$B/dir/g"
    echo new >"$A/new"
    mv "$A/new" "$A/dir/g"
    sync "$B/dir"
    [ "$(cat <&5)" = two ]
    [ "$(stat -L -c %h /proc/self/fd/5)" = 0 ]
    exec 5<&-
    [ "$(cat "$B/dir/g")" = new ]
}

@test "an open file keeps its other name when another host removes one name" {
    echo text >"$A/f"
    ln "$A/f" "$A/g"
    sync "$B"
    exec 5<>"$B/f"
    rm "$A/f"
    sync "$B"
    [ "$(stat -L -c %h /proc/self/fd/5)" = 1 ]
    echo more >&5
    exec 5>&-
    sync "$A"
    [ "$(cat "$A/g")" = more ]
}

@test "a remote change causes an event at every name of the file" {
    mkdir "$A/one" "$A/two"
    echo text >"$A/one/f"
    sync "$B"
    (exec inotifywait -m -e create,modify,delete --format '%w%f %e' "$B/one" "$B/two" >"$T/events" 2>"$T/watch.err") 3>&- 8>&- &
    OTHERS+=($!)
    wait_for 10 grep -q 'Watches established' "$T/watch.err"
    ln "$A/one/f" "$A/two/g"
    wait_for 10 grep -qx "$B/two/g CREATE" "$T/events"
    echo other >"$A/one/f"
    wait_for 10 grep -qx "$B/one/f MODIFY" "$T/events"
    wait_for 10 grep -qx "$B/two/g MODIFY" "$T/events"
    rm "$A/one/f"
    wait_for 10 grep -qx "$B/one/f DELETE" "$T/events"
    [ "$(cat "$B/two/g")" = other ]
    [ "$(count_of "$B/two/g")" = 1 ]
}

@test "changes made while no replica was reachable cause events at all names afterwards" {
    mkdir "$A/one" "$A/two" "$A/three"
    echo text >"$A/one/f"
    ln "$A/one/f" "$A/two/g"
    chmod 600 "$A/one/f"
    mkdir "$T/c"
    "$QUORUMFS_BIN/quorumfs" -f "unix:$T/3/sock" "$T/c" >>"$T/c.log" 2>&1 </dev/null 3>&- 8>&- &
    mount_comes c $!
    ls -lR "$T/c" >/dev/null
    (exec inotifywait -m -e create,modify --format '%w%f %e' "$T/c/one" "$T/c/two" "$T/c/three" >"$T/events" 2>"$T/watch.err") 3>&- 8>&- &
    OTHERS+=($!)
    wait_for 10 grep -q 'Watches established' "$T/watch.err"
    kill_replica 3
    wait_for 10 grep -q '^state no replica' "$T/c/.quorumfs/status"
    echo other >"$A/one/f"
    ln "$A/one/f" "$A/three/h"
    start_replica 3
    wait_for 20 grep -qx "$T/c/one/f MODIFY" "$T/events"
    wait_for 10 grep -qx "$T/c/two/g MODIFY" "$T/events"
    wait_for 10 grep -qx "$T/c/three/h CREATE" "$T/events"
    [ "$(cat "$T/c/three/h")" = other ]
}

# compete COUNT TOOL MEANWHILE...: COUNT processes on two hosts each try TOOL once; each winner writes a line.
compete()
{
    local i pids=() count=$1 tool=$2
    shift 2
    for ((i = 0; i < count; i++)); do
        local at=$A
        ((i % 2)) && at=$B
        (cd "$at/$dir" && "$tool" "$i" >/dev/null 2>&1 && echo "$i" >>"$T/winners") 3>&- 8>&- &
        pids+=($!)
    done
    "$@"
    wait "${pids[@]}" || true
}

by_lockfile_create() { lockfile-create -r 0 lock; }
by_dotlockfile() { dotlockfile -r 0 lock.lock; }
by_lockfile() { lockfile -r 0 lock.lock; }
by_ln() { echo "$1" >"tmp.$1" && ln "tmp.$1" lock.lock; }
# Like shlock(1) of INN: the result of the link decides.
by_shlock() { echo $$ >"shlock$1" && { ln "shlock$1" lock.lock; local status=$?; rm "shlock$1"; return $status; }; }

# rounds COUNT MEANWHILE...
rounds()
{
    local round tool
    for ((round = 0; round < LINK_ROUNDS; round++)); do
        for tool in by_lockfile_create by_dotlockfile by_lockfile by_ln by_shlock; do
            dir=$tool-$round
            mkdir "$A/$dir"
            sync "$B"
            : >"$T/winners"
            compete "$1" "$tool" "${@:2}"
            [ "$(wc -l <"$T/winners")" = 1 ] || { echo "$tool: winners $(xargs <"$T/winners")"; return 1; }
            [ -e "$A/$dir/lock.lock" ]
        done
    done
}

@test "exactly one of the processes on two hosts that link to a lock succeeds" {
    rounds "$LINK_PROCESSES" true
}

kill_leader()
{
    local leader
    leader=$(leader)
    kill_replica "$leader"
    start_replica "$leader"
}

@test "exactly one link to a lock succeeds while the leader is killed" {
    rounds "$LINK_PROCESSES" kill_leader
}

@test "cp, rsync, tar, git and ssh-keygen keep and use links" {
    mkdir "$A/from" "$A/from/sub"
    echo text >"$A/from/a"
    ln "$A/from/a" "$A/from/sub/b"
    ln -s a "$A/from/s"
    cp -a "$A/from" "$A/copied"
    rsync -aH "$A/from/" "$A/synced"
    [ -z "$(rsync -aHi "$A/from/" "$A/synced")" ]
    mkdir "$A/untarred"
    tar -C "$A/from" -cf - . | tar -C "$A/untarred" -xf -
    for dir in copied synced untarred; do
        [ "$A/$dir/a" -ef "$A/$dir/sub/b" ]
        [ "$(count_of "$A/$dir/a")" = 2 ]
    done
    cp -al "$A/from" "$A/linked"
    [ "$A/from/a" -ef "$A/linked/sub/b" ]

    git init -q "$A/repo"
    git -C "$A/repo" -c user.name=n -c user.email=e commit -q --allow-empty -m first
    git clone -q --local "$A/repo" "$A/clone"
    git -C "$A/clone" fsck --strict
    [ "$(find "$A/clone/.git/objects" -type f -links 2 | wc -l)" -ge 2 ]

    ssh-keygen -q -t ed25519 -N '' -f "$T/ssh"
    printf 'one %s\ntwo %s\n' "$(cut -d' ' -f1,2 "$T/ssh.pub")" "$(cut -d' ' -f1,2 "$T/ssh.pub")" >"$A/known"
    ssh-keygen -R one -f "$A/known"
    [ "$(wc -l <"$A/known")" = 1 ]
    grep -q '^one' "$A/known.old"
}

@test "an unnamed file appears complete on other hosts when it is linked, and the link may be refused" {
    mkdir "$A/q" "$A/locks"
    setfattr -n user.znode.quota.bytes -v 1000 "$A/q"
    setfattr -n user.znode.lifetime -v session "$A/locks"
    python3 - "$A" "$B" <<'PYTHON'
import errno, mmap, os, sys
a, b = sys.argv[1:]
text = b'text' * 1000
fd = os.open(a, os.O_TMPFILE | os.O_RDWR, 0o640)
os.write(fd, text)
with mmap.mmap(fd, len(text)) as pages:
    pages[:4] = b'TEXT'
os.setxattr(fd, 'user.kind', b'whole')
os.fsync(fd)
for name, error in ('q/f', errno.EDQUOT), ('locks/f', errno.EXDEV), ('f', 0):
    try:
        os.link(f'/proc/self/fd/{fd}', f'{a}/{name}', src_dir_fd=fd)  # follows the link
        assert error == 0, name
    except OSError as found:
        assert found.errno == error, (name, found)
barrier = os.open(b, os.O_RDONLY)
os.fsync(barrier)
assert sorted(os.listdir(b)) == ['f', 'locks', 'q'] and os.listdir(f'{b}/q') == []
assert open(f'{b}/f', 'rb').read() == b'TEXT' + text[4:]
assert os.getxattr(f'{b}/f', 'user.kind') == b'whole' and os.stat(f'{b}/f').st_mode & 0o777 == 0o640
os.write(fd, b'more')  # by the descriptor from before
os.close(fd)
os.fsync(barrier)
assert open(f'{b}/f', 'rb').read().endswith(b'textmore')
PYTHON
}

@test "a hard link cannot cross the boundary of a quota or a lifetime" {
    mkdir "$A/q" "$A/locks"
    echo text >"$A/f"
    setfattr -n user.znode.quota.bytes -v 1000 "$A/q"
    run ln "$A/f" "$A/q/f"
    [[ "$output" == *"Invalid cross-device link"* ]]
    setfattr -n user.znode.lifetime -v session "$A/locks"
    run ln "$A/f" "$A/locks/f"
    [[ "$output" == *"Invalid cross-device link"* ]]
    echo mine >"$A/locks/tmp"
    ln "$A/locks/tmp" "$A/locks/lock"
    run ln "$A/locks/tmp" "$A/lock"
    [[ "$output" == *"Invalid cross-device link"* ]]
    umount "$A"
    wait_for 10 [ ! -e "$B/locks/lock" ]
    [ "$(cat "$B/f")" = text ]
}
