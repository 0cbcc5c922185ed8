# SPDX-License-Identifier: Apache-2.0
#
# `.quorumfs/ctl`: sequential nodes, compare-and-set and transactions from a plain shell.

load ../lib/mounts

: "${REPLICAS:=2}"

setup()
{
    mounts_setup
    mkdir "$A/q"
    exec 7<>"$A/.quorumfs/ctl"
}

teardown()
{
    exec 7>&-
    ensemble_teardown
}

# ask LINE ANSWER: writes LINE to the ctl file, and checks that the reply is ANSWER.
ask()
{
    echo "$1" >&7
    read -r -u 7
    equals "$REPLY" "$2"
}

# refused LINE ANSWER: checks that writing LINE to the ctl file fails, and that the reply is ANSWER.
refused()
{
    ! echo "$1" >&7 2>"$T/error" || false
    read -r -u 7
    equals "$REPLY" "$2"
}

# bats test_tags=uml
@test "each line gets one answer" {
    ask "create -s /q/job- some data" "ok /q/job-0000000000"
    ask "create -s /q/job-" "ok /q/job-0000000001"
    ask "create -d /q/dir" "ok /q/dir"
    ask "create /q/a\\x20b line\\nback\\\\slash\\xff" "ok /q/a\\x20b"
    sync "$B"
    has "$B/q/job-0000000000" "some data"
    [ -f "$B/q/job-0000000001" ]
    [ ! -s "$B/q/job-0000000001" ]
    [ -d "$B/q/dir" ]
    [ "$(stat -c %a "$B/q/job-0000000000") $(stat -c %a "$B/q/dir")" = "644 755" ]
    cmp "$B/q/a b" <(printf 'line\nback\\slash\xff')
    ask "set -v 0 /q/job-0000000000 new" "ok 1"
    ask "set /q/job-0000000000 newer" "ok 2"
    ask "check -v 2 /q/job-0000000000" "ok 2"
    echo sync >&7
    [[ $(cat <&7) =~ ^ok\ [0-9]+$ ]]
    ask "delete -v 2 /q/job-0000000000" ok
    sync "$B"
    [ ! -e "$B/q/job-0000000000" ]
}

@test "the requesting host sees its changes at once and gets their inotify events" {
    watch "$A/q" "$T/events" .
    ls "$A/q"
    [ ! -e "$A/q/x" ]
    echo "create /q/x one" >"$A/.quorumfs/ctl"
    has "$A/q/x" one
    echo "set /q/x two" >"$A/.quorumfs/ctl"
    has "$A/q/x" two
    [ "$(ls "$A/q")" = x ]
    echo "delete /q/x" >"$A/.quorumfs/ctl"
    [ ! -e "$A/q/x" ]
    lists "$A/q"
    wait_for 10 grep -q DELETE "$T/events"
    grep -q "CREATE ./x" "$T/events"
    grep -q "CLOSE_WRITE,CLOSE ./x" "$T/events"
}

@test "the write of an invalid or impossible command fails with the matching errno" {
    touch "$A/q/f"
    refused "create /q/f" "error EEXIST the node exists"
    grep -q "File exists" "$T/error"
    refused "set -v 7 /q/f x" "error ESTALE the node has a different version"
    refused "delete -v 7 /q/f" "error ESTALE the node has a different version"
    refused "delete /q/none" "error ENOENT no such node"
    refused "delete /q" "error ENOTEMPTY the directory is not empty"
    refused "check -v 7 /q/f" "error ESTALE the node has a different version"
    refused "create /none/x" "error ENOENT no such node"
    refused "create /q/f/x" "error ENOTDIR not a directory"
    refused "jump /q" "error EINVAL unknown command: use create, set, delete, check, link, multi, commit, abort or sync"
    refused "create q" "error EINVAL expected a path that begins with /; write special bytes as \\xNN"
    refused "create /q/\\q" "error EINVAL expected a path that begins with /; write special bytes as \\xNN"
    refused "create /q/x \\q" "error EINVAL invalid escape: use \\\\, \\n or \\xNN"
    refused "create -v 1 /q/x" "error EINVAL unknown option"
    refused "set -v one /q/f" "error EINVAL -v needs a version"
    refused "delete /q/f g" "error EINVAL too many arguments for this command"
    refused "sync now" "error EINVAL too many arguments for this command"
    refused commit "error EINVAL no transaction is open: begin one with multi"
    [ "$(ls "$A/q")" = f ]
    prints 0 znode "$A/q/f" version
}

@test "a transaction does all or nothing" {
    touch "$A/q/f"
    ask multi ok
    ask "create -s /q/n-" "ok queued"
    ask "set -v 0 /q/f text" "ok queued"
    ask "create -d /q/d" "ok queued"
    ask "create /q/d/x" "ok queued"
    ask "delete /q/d/x" "ok queued"
    [ "$(ls "$A/q")" = f ]
    ask commit "ok /q/n-0000000001 1 /q/d /q/d/x -"
    has "$A/q/f" text
    ask multi ok
    ask "create /q/new" "ok queued"
    ask "delete /q/n-0000000001" "ok queued"
    ask "check -v 0 /q/f" "ok queued"
    ask "create /q/newer" "ok queued"
    refused commit "error ESTALE line 3: the node has a different version"
    [ ! -e "$A/q/new" ]
    [ -e "$A/q/n-0000000001" ]
    # The transaction has ended, so the next line runs on its own.
    ask "create /q/new" "ok /q/new"
    ask multi ok
    ask "delete /q/new" "ok queued"
    ask abort ok
    [ -e "$A/q/new" ]
    ask multi ok
    ask "delete /q/new" "ok queued"
    refused multi "error EINVAL a transaction is already open: end it with commit or abort"
    refused commit "error EINVAL a line of the transaction was refused: nothing was done"
    [ -e "$A/q/new" ]
    ask multi ok
    ask commit ok
    # A transaction that is closed without commit has no effect.
    printf 'multi\ndelete /q/new\n' >"$A/.quorumfs/ctl"
    sync "$A/q"
    [ -e "$A/q/new" ]
}

# bats test_tags=large
@test "the new names of links count towards the size of a transaction" {
    python <<'END'
name = b'/' + b'n' * 249
os.write(7, b'multi\n')
for _ in range(2**20 // 4004):
    os.write(7, b'link /q/f ' + name * 16 + b'\n')
fails(EMSGSIZE, os.write, 7, b'link /q/f ' + name * 16 + b'\n')
END
}

@test "a transfer between two files is never seen half done" {
    echo 500 >"$A/q/x"
    echo 500 >"$A/q/y"
    sync "$B"
    python <<'PYTHON'
def transfer(mount):
    os.chdir(f'{mount}/q')
    ctl, moved = os.open(f'{mount}/.quorumfs/ctl', O_RDWR), 0
    while moved < 20:
        # If the other host changes a file after its version is read, the commit fails and the loop retries.
        vx, vy = (os.getxattr(name, 'user.znode.version') for name in 'xy')
        x, y = int(read('x')), int(read('y'))
        lines = b'multi\nset -v %s /q/x %d\nset -v %s /q/y %d\ncommit\n' % (vx, x - 1, vy, y + 1)
        moved += error_of(os.write, ctl, lines) == 0
join(fork(transfer, A), fork(transfer, B))
PYTHON
    sync "$A/q"
    [ "$(cat "$A/q/x") $(cat "$A/q/y")" = "460 540" ]
}

@test "several lines in one write are done up to the first that fails" {
    printf 'create /q/x1\n\ncreate /q/x2\ncreate /q/x1\ncreate /q/x3\n' >"$T/lines"
    ! cat "$T/lines" >&7 || false
    cat <&7 >"$T/answers"
    printf 'ok /q/x1\nok /q/x2\nerror EEXIST the node exists\n' | diff - "$T/answers"
    [ "$(ls "$A/q")" = $'x1\nx2' ]
    # A new write discards unread answers.
    echo sync >&7
    echo "create /q/x4" >&7
    [ "$(cat <&7)" = "ok /q/x4" ]
    [ -z "$(cat <&7)" ]
}

@test "a command runs at its newline, wherever the writes end" {
    local value
    printf -v value 'web%04d.example.org,' {1..300}
    touch "$A/q/job34" "$A/q/job349"
    echo "create /q/hosts $value" >"$A/.quorumfs/ctl"
    has "$A/q/hosts" "$value"
    # Each of these closes a copy of the descriptor.
    printf 'sync\ndelete /q/job3' >&7
    env printf 4 >&7
    lists "$A/q" hosts job34 job349
    ask 9 ok
    lists "$A/q" hosts job34
}

@test "a short first write runs at once, and any other last line at the close" {
    fails_with 'No such file' bash -c 'printf "delete /q/none" >"$1"' - "$A/.quorumfs/ctl"
    printf 'create /q/a\ncreate /q/b %02000d' 0 >"$T/lines"
    cat "$T/lines" >"$A/.quorumfs/ctl"
    wait_for 10 test -s "$A/q/b"
    prints 2000 stat -c %s "$A/q/b"
    python <<'PYTHON'
ctl = os.open(f'{A}/.quorumfs/ctl', O_RDWR)
os.write(ctl, b'sync\ncreate /q/a')
assert error_of(os.close, ctl) == EEXIST
PYTHON
    # The opener is gone before its child writes, so only the RELEASE ends the line.
    as 7 sh -c 'exec 3>"$1"; (while [ -e "/proc/$$/fd/3" ]; do :; done; printf "sync\ncreate /q/c" >&3) &' - "$A/.quorumfs/ctl"
    wait_for 10 grep 'last_line_failed .*permission denied' "$T/a.log"
    [ ! -e "$A/q/c" ]
}

# bats test_tags=large
@test "the last line of a killed writer is dropped" {
    touch "$A/q/job34"
    run -137 sh -c 'exec >"$1"; printf "sync\ndelete /q/job34"; kill -9 $$' - "$A/.quorumfs/ctl"
    run -143 sh -c 'printf "sync\ndelete /q/job34" >&7; kill $$'
    refused 9 "error EINVAL this write continues a line that was dropped: write the whole line again"
    ask "check /q/job34" "ok 0"
    prints 2 grep -c 'the writer was killed' "$T/a.log"
}

# bats test_tags=large
@test "a mount that cannot see its callers drops a last line, and says so at the close" {
    needs_root
    mkdir "$T/c"
    in_background unshare --pid --fork --kill-child "$QUORUMFS_BIN/quorumfs" -f "unix:$T/1/sock" "$T/c" 2>"$T/c.log"
    MOUNTS+=(c)
    wait_for 20 test -e "$T/c/.quorumfs"
    printf 'create /q/a\ncreate /q/b' >"$T/lines"
    fails_with 'Invalid argument' dd if="$T/lines" of="$T/c/.quorumfs/ctl"
    wait_for 10 grep 'cannot see whether the writer was killed' "$T/c.log"
    sync "$A"
    lists "$A/q" a
}

@test "a file from Windows does the same as one from Unix" {
    printf '\xef\xbb\xbfcreate /q/port 8080\r\n\r\n \r\ncreate /q/flag\r\n' >"$T/lines"
    cat "$T/lines" >"$A/.quorumfs/ctl"
    lists "$A/q" flag port
    cmp "$A/q/port" <(printf 8080)
}

@test "ctl applies the permissions of the calling user" {
    fails_with "Permission denied" as 65534 bash -c 'echo "create /q/x" >"$1"' - "$A/.quorumfs/ctl"
    chmod 1777 "$A/q"
    touch "$A/q/root"
    as 65534 bash -c 'echo "create /q/x mine" >"$1"' - "$A/.quorumfs/ctl"
    [ "$(stat -c %u:%g "$A/q/x")" = 65534:65534 ]
    fails_with "not permitted" as 65534 bash -c 'echo "delete /q/root" >"$1"' - "$A/.quorumfs/ctl"
    mkdir -m 770 "$A/group"
    chgrp 12345 "$A/group"
    setpriv --reuid=65534 --regid=65534 --groups 12345 \
        bash -c 'echo "create /group/x" >"$1"' - "$A/.quorumfs/ctl"
}

@test "paths are relative to the mount, which may be a subtree or read-only" {
    OPTIONS="-o subtree=/q" mount_tree c 2
    exec 8<>"$T/c/.quorumfs/ctl"
    echo "create -s /n-" >&8
    [ "$(cat <&8)" = "ok /n-0000000000" ]
    echo "create -d /d" >&8
    echo "create /d/x" >&8
    [ "$(cat <&8)" = "ok /d/x" ]
    ! echo "delete /" >&8 || false
    exec 8>&-
    sync "$A/q"
    [ -e "$A/q/n-0000000000" ]
    [ -e "$A/q/d/x" ]
    OPTIONS="-o ro" mount_tree r 1
    fails_with "Read-only file system" bash -c 'echo "create /q/y" >"$1"' - "$T/r/.quorumfs/ctl"
    echo sync >"$T/r/.quorumfs/ctl"
}

@test "an ephemeral node names its creator and is removed with the mount" {
    mount_tree c 2
    exec 8<>"$T/c/.quorumfs/ctl"
    echo "create -e /q/e here" >&8
    sync "$A/q"
    has "$A/q/e" here
    [[ $(znode "$A/q/e" holder) == "$(uname -n) "* ]]
    [ "$(znode "$A/q/e" owner)" != 0 ]
    exec 8>&-
    umount "$T/c"
    wait_for 10 test ! -e "$A/q/e"
}

# bats test_tags=large
@test "a reload waits for an open ctl file, and for an open file of an earlier version" {
    local zxid
    ctl 1 history --keep 1d /q
    echo old >"$A/q/conf"
    zxid=$(figure "$A" zxid)
    echo new >"$A/q/conf"
    wait_for 20 is_served a
    {
        kill -HUP "${HOLDERS[a]}"
        wait_for 10 contains "$T/a.log" 'reload_waits reason=ctl_users'
        wait_for 10 contains "$T/a.log" 'reload_waits reason=history_readers'
        ask 'create /q/made' 'ok /q/made'
        exec 7>&-
        prints old cat <&5
    } 5<"$A/q/.quorumfs/at/$zxid/conf"
    ctl 1 history --inherit /q
    wait_for 20 test ! -e "/proc/${MOUNT_PIDS[a]}"
}
