# SPDX-License-Identifier: Apache-2.0
#
# Hard links on two hosts, and programs that lock with link(2). posix.bats compares the individual calls with ext4. For a
# longer run, set `LINK_ROUNDS=200 LINK_PROCESSES=40`.

load ../lib/mounts

: "${LINK_ROUNDS:=1}"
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
    has "$A/f" two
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
    has "$B/dir/g" new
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
    has "$A/g" more
}

@test "a remote change causes an event at every name of the file" {
    mkdir "$A/one" "$A/two"
    echo text >"$A/one/f"
    sync "$B"
    watch "$B" "$T/events" -e create,modify,delete one two
    ln "$A/one/f" "$A/two/g"
    wait_for 10 grep -qx "CREATE two/g" "$T/events"
    echo other >"$A/one/f"
    wait_for 10 grep -qx "MODIFY one/f" "$T/events"
    wait_for 10 grep -qx "MODIFY two/g" "$T/events"
    rm "$A/one/f"
    wait_for 10 grep -qx "DELETE one/f" "$T/events"
    has "$B/two/g" other
    [ "$(count_of "$B/two/g")" = 1 ]
}

by_lockfile_create() { lockfile-create -r 0 lock; }
by_dotlockfile() { dotlockfile -r 0 lock.lock; }
by_lockfile() { lockfile -r 0 lock.lock; }
by_ln() { echo "$1" >"tmp.$1" && ln "tmp.$1" lock.lock; }
# Like shlock(1) of INN: the result of the link decides.
by_shlock() { echo $$ >"shlock$1" && { ln "shlock$1" lock.lock; local status=$?; rm "shlock$1"; return $status; }; }

# rounds [COMMAND]: for each locking tool, processes on two hosts each try once to get a lock while COMMAND runs.
# Exactly one must succeed.
rounds()
{
    local round tool i pids
    for ((round = 0; round < LINK_ROUNDS; round++)); do
        for tool in by_lockfile_create by_dotlockfile by_lockfile by_ln by_shlock; do
            mkdir "$A/$tool$round"
            sync "$B"
            pids=()
            for ((i = 0; i < LINK_PROCESSES; i++)); do
                (cd "$(mount_of "$i")/$tool$round" && "$tool" "$i" && echo "$i" >>"$T/$tool$round") 3>&- 8>&- &
                pids+=($!)
            done
            "$@"
            wait "${pids[@]}" || true
            prints 1 wc -l <"$T/$tool$round"
            [ -e "$A/$tool$round/lock.lock" ]
        done
    done
}

# bats test_tags=large
@test "exactly one of the processes on two hosts that link to a lock succeeds" {
    rounds
}

kill_leader()
{
    local leader
    leader=$(leader)
    kill_replica "$leader"
    start_replica "$leader"
}

# bats test_tags=large
@test "exactly one link to a lock succeeds while the leader is killed" {
    rounds kill_leader
}

# bats test_tags=large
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
    set_znode "$A/q" quota.bytes 1000
    set_znode "$A/locks" lifetime session
    python <<'PYTHON'
text = b'text' * 1000
fd = os.open(A, O_TMPFILE | O_RDWR, 0o640)
os.write(fd, text)
with mmap.mmap(fd, len(text)) as pages:
    pages[:4] = b'TEXT'
os.setxattr(fd, 'user.kind', b'whole')
fails(EINVAL, os.setxattr, fd, 'user.', b'no name')
os.fsync(fd)
fails(EDQUOT, give_name, fd, f'{A}/q/f')
fails(EXDEV, give_name, fd, f'{A}/locks/f')
give_name(fd, f'{A}/f')
assert synced(B, 'f') == b'TEXT' + text[4:]
assert sorted(os.listdir(B)) == ['f', 'locks', 'q'] and os.listdir(f'{B}/q') == []
assert os.getxattr(f'{B}/f', 'user.kind') == b'whole' and os.stat(f'{B}/f').st_mode & 0o777 == 0o640
os.write(fd, b'more')  # The descriptor keeps working.
os.close(fd)
assert synced(B, 'f').endswith(b'textmore')
PYTHON
}

@test "a hard link cannot cross the boundary of a quota or a lifetime" {
    mkdir "$A/q" "$A/locks"
    echo text >"$A/f"
    set_znode "$A/q" quota.bytes 1000
    fails_with "Invalid cross-device link" ln "$A/f" "$A/q/f"
    set_znode "$A/locks" lifetime session
    fails_with "Invalid cross-device link" ln "$A/f" "$A/locks/f"
    echo mine >"$A/locks/tmp"
    ln "$A/locks/tmp" "$A/locks/lock"
    fails_with "Invalid cross-device link" ln "$A/locks/tmp" "$A/lock"
    umount "$A"
    wait_for 10 [ ! -e "$B/locks/lock" ]
    has "$B/f" text
}
