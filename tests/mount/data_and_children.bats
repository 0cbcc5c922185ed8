# SPDX-License-Identifier: Apache-2.0
#
# A mount shows the children of a node as a directory, and its data as a file. The data of a directory is the file
# .znode-data in it. Also tests the mount's own files in .quorumfs.

load ../lib/mounts

: "${REPLICAS:=2}"

@test "the data of a directory is its file .znode-data, which exists only while it is not empty" {
    mkdir "$A/d"
    sync "$B"
    for host in "$A" "$B"; do
        lists "$host/d"
        fails_with "No such file" cat "$host/d/.znode-data"
    done
    echo text >"$A/d/.znode-data"
    lists "$A/d" .znode-data
    sync "$B"
    lists "$B/d" .znode-data
    has "$B/d/.znode-data" text
    [ "$(stat -c '%F %s %a %h' "$B/d/.znode-data")" = "regular file 5 644 1" ]
    [ "$(stat -c '%F %a' "$B/d")" = "directory 755" ]
    echo more >>"$B/d/.znode-data"
    sync "$A"
    has "$A/d/.znode-data" text more
    prints $'text\nmore' ctl 1 get /d
    : >"$B/d/.znode-data" # an empty .znode-data does not exist
    lists "$B/d"
    sync "$A"
    lists "$A/d"
    fails_with "No such file" rm "$A/d/.znode-data"
    rmdir "$A/d"
}

@test ".znode-data is made, removed and refused like any file" {
    mkdir "$A/d" "$A/e"
    python "$A/d/.znode-data" "$A/e/.znode-data" "$A/f" <<'PYTHON'
data, other, file = ARGS
fails(ENOENT, os.open, data, O_RDONLY)
fd = os.open(data, O_WRONLY | O_CREAT | O_EXCL)
os.write(fd, b'first')
assert os.stat(data).st_size == 5
os.close(fd)
fails(EEXIST, os.open, data, O_WRONLY | O_CREAT | O_EXCL)
fails(ENOTEMPTY, os.rmdir, os.path.dirname(data))
write(file)
fails(EXDEV, os.rename, data, other)
fails(EXDEV, os.rename, file, other)
fails(EINVAL, os.mkdir, other)
fails(EINVAL, os.mkfifo, other)
fails(EINVAL, os.symlink, 'x', other)
fails(ENOTDIR, os.rmdir, data)
fails(ENOTDIR, os.rename, os.path.dirname(other), file)
os.truncate(data, 2)
assert open(data).read() == 'fi'
before = os.stat(os.path.dirname(data)).st_mode
os.chmod(data, 0o600)  # accepted, and without effect
os.chown(data, 1, 1)
assert os.stat(os.path.dirname(data)).st_mode == before
assert os.stat(data).st_uid == 0
os.unlink(data)
fails(ENOENT, os.stat, data)
os.rmdir(os.path.dirname(data))
PYTHON
}

@test "a remote write makes .znode-data appear, even after a failed lookup or a listing without it" {
    mkdir "$A/d"
    sync "$B"
    for i in {1..10}; do
        [ ! -e "$B/d/.znode-data" ]
        lists "$B/d"
        echo "$i" >"$A/d/.znode-data"
        sync "$B"
        has "$B/d/.znode-data" "$i"
        lists "$B/d" .znode-data
        rm "$A/d/.znode-data"
        sync "$B"
    done
}

@test "cp -a, mv, tar, rsync and rm -r take the data of directories with them" {
    mkdir -p "$A/t/x/y"
    echo one >"$A/t/.znode-data"
    echo two >"$A/t/x/y/.znode-data"
    echo file >"$A/t/x/f"
    cp -r "$A/t" "$A/copy"
    diff -r "$A/t" "$A/copy"
    tar -C "$A" -cf "$T/t.tar" t
    mkdir "$A/back"
    tar -C "$A/back" -xpf "$T/t.tar"
    diff -r "$A/t" "$A/back/t"
    touch -d 2001-01-01 "$A/t/.znode-data"
    rsync -a "$A/t/" "$A/synced"
    diff -r "$A/t" "$A/synced"
    [ -z "$(rsync -ai --delete "$A/t/" "$A/synced")" ]
    mv "$A/t/.znode-data" "$A/plain"
    has "$A/plain" one
    mv "$A/plain" "$A/t/.znode-data"
    has "$A/t/.znode-data" one
    cp -a "$A/t" "$T/local"
    diff <(attributes "$A/t") <(attributes "$T/local")
    rm -r "$A/t" "$A/copy" "$A/back" "$A/synced"
    lists "$A"
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a plain node is a directory if it has children or no data, and otherwise a file" {
    ctl 1 create --plain /p hello
    sync "$A" "$B"
    for host in "$A" "$B"; do
        [ "$(stat -c %F "$host/p")" = "regular file" ]
        has "$host/p" hello
    done
    ctl 1 create --plain /p/child
    sync "$A" "$B"
    for host in "$A" "$B"; do
        [ "$(stat -c %F "$host/p")" = directory ]
        lists "$host/p" .znode-data child
        has "$host/p/.znode-data" hello
        [ "$(stat -c %F "$host/p/child")" = directory ]
    done
    ctl 1 set /p/child data
    sync "$B"
    [ "$(stat -c %F "$B/p/child")" = "regular file" ]
    rm "$B/p/child"
    sync "$A"
    [ "$(find "$A" -name p -printf %y)" = d ] # a node that has had children stays a directory
    lists "$A/p" .znode-data
    rm "$A/p/.znode-data"
    rmdir "$A/p"
    sync "$B"
    [ ! -e "$B/p" ]
}

@test "writes through a mount do not change whether a plain node is a directory or a file" {
    ctl 1 create --plain /d
    ctl 1 create --plain /f text
    sync "$A"
    echo data >"$A/d/.znode-data"
    : >"$A/f"
    sync "$B"
    [ "$(stat -c %F "$B/d" "$B/f" | tr '\n' ,)" = "directory,regular empty file," ]
    echo more >>"$B/f"
    mkdir "$B/d/child"
    [ "$(cat "$B/d/.znode-data" "$B/f")" = "$(printf 'data\nmore')" ]
    rm -r "$B/d" "$B/f"
}

# Creates a tree of plain nodes, which can have both data and children.
plain_tree()
{
    ctl 1 create --plain "$1" data
    ctl 1 create --plain "$1/kid" x
    ctl 1 create --plain "$1/deep" more
    ctl 1 create --plain "$1/deep/kid" y
    ctl 1 create --plain "$1/empty"
    sync "$A"
}

@test "tar, rsync, cp -a and rm -r handle trees of plain nodes, also when they overwrite one" {
    plain_tree /p
    cp -a "$A/p" "$T/expected"
    tar -C "$A" -cf "$T/tar" p
    restore() { eval "$copy"; diff -r "$A/p" "$T/expected"; }
    for copy in 'tar -C "$A" -xf "$T/tar"' 'cp -a'{,' --remove-destination'}' "$T/expected/." "$A/p"' \
        'rsync -a'{,' --ignore-times --delete-before'}' "$T/expected/" "$A/p"'; do
        restore # over itself
        rm -r "$A/p"
        plain_tree /p
        restore # over a tree that no mount has touched
        rm -r "$A/p"
        ctl 1 create --plain /p # a node that has had neither data nor children
        sync "$A"
        restore
        rm "$A/p/kid" "$A/p/deep/kid"
        restore
        rm -r "$A/p"
        restore
    done
}

@test "an open file keeps working and keeps its inode number when its node becomes a directory" {
    ctl 1 create --plain /p hello
    sync "$A"
    exec 9<"$A/p"
    before=$(stat -c %i "$A/p")
    ctl 1 create --plain /p/child
    sync "$A"
    [ "$(cat <&9)" = hello ]
    exec 9<&-
    [ "$(stat -c %i "$A/p/.znode-data")" = "$before" ]
    [ "$(stat -c %i "$A/p")" != "$before" ]
}

@test ".quorumfs is hidden from ls, shows the state of the mount and the members, and cannot be changed" {
    lists "$A"
    lists "$A/.quorumfs" ctl events members metrics status
    is_figure "$A" state ok
    for word in session replica server leader zxid lag stale_ms lost_closes unpublished; do
        read_figure "$A" "$word"
    done
    [ "$(grep -c ' voter connected$' "$A/.quorumfs/members")" -ge $((COUNT - 1)) ]
    [ "$(wc -l <"$A/.quorumfs/members")" -eq "$COUNT" ]
    for command in "rm $A/.quorumfs/status" "rmdir $A/.quorumfs" "mkdir $A/.quorumfs/x" \
        "mv $A/.quorumfs $A/x" "touch $A/.quorumfs/x" "chmod 777 $A/.quorumfs/status"; do
        run ! $command
    done
    mkdir "$A/d"
    fails_with "Invalid argument" mkdir "$A/d/.quorumfs"
    [ -z "$(cd "$A" && find . -name status)" ]
}

@test ".quorumfs/events streams lines from now or from a zxid, and works with poll" {
    mkdir "$A/d"
    sync "$B"
    in_background cat "$A/.quorumfs/events" >"$T/events"
    wait_for 5 prints "$A/.quorumfs/events" readlink "/proc/$!/fd/3"
    echo x >"$B/d/f"
    mv "$B/d/f" "$B/g h"
    rm "$B/g h"
    wait_for 5 contains "$T/events" ' removed '
    has <(cut -d ' ' -f 2- "$T/events") 'created /d/f 0' 'data /d/f 1' 'renamed /d/f 1 /g\x20h' 'removed /g\x20h 1'
    since=$(sed -n 's/ data .*//p' "$T/events")
    has <(timeout 10 head -n 2 "$A/.quorumfs/events?since=$since" | cut -d ' ' -f 2) renamed removed
    python "$since" <<'PYTHON'
import select, signal, threading
events = f'{A}/.quorumfs/events'
fd = os.open(events, O_RDONLY | os.O_NONBLOCK)
poll = select.poll()
poll.register(fd, select.POLLIN)
assert poll.poll(200) == []
may_fail((EAGAIN,), os.read, fd, 100)
threading.Timer(0.2, os.mkdir, [f'{B}/made']).start()  # duration: lets the poll begin
assert poll.poll(1000 * PATIENCE) == [(fd, select.POLLIN)]
assert b' created /made 0\n' in os.read(fd, 1000)
# The first write sets the starting zxid.
fd = os.open(events, O_RDWR)
os.write(fd, f'since {ARGS[0]}\n'.encode())
assert b' renamed ' in os.read(fd, 10000)
for text in b'since x', b'more', b'since 1' * 20:
    fails(EINVAL, os.write, os.open(events, O_WRONLY), text)
# A blocked reader can be killed.
reader = fork(lambda: (signal.alarm(1), os.read(os.open(events, O_RDONLY), 10)))
assert os.waitpid(reader, 0)[1] == signal.SIGALRM
PYTHON
    mount_tree again 1
    timeout 10 grep -q ' created /d/f ' "$T/again/.quorumfs/events?since=1"
}

@test "sed -i edits .znode-data, also with a backup, and the node stays the same" {
    local czxid
    ctl 1 create --plain /app v1
    ctl 1 create --plain /app/child x
    sync "$A"
    czxid=$(znode "$A/app" czxid)
    sed -i s/1/2/ "$A/app/.znode-data"
    has "$A/app/.znode-data" v2
    sed -i.orig s/2/3/ "$A/app/.znode-data"
    sed -i.orig s/3/4/ "$A/app/.znode-data"
    sync "$B"
    for host in "$A" "$B"; do
        [ "$(cat "$host/app/.znode-data" "$host/app/.znode-data.orig")" = v4v3 ]
        [ "$(find "$host/app" -mindepth 1 | wc -l)" -eq 3 ]
        [ "$(znode "$host/app" czxid)" = "$czxid" ]
    done
}

@test "a rename to or from .znode-data does not reveal private data" {
    mkdir -m 777 "$A/d"
    (umask 077 && echo hidden >"$A/d/secret")
    cd "$A/d"
    run ! as 1003 mv secret .znode-data
    cd /
    [ ! -e "$A/d/.znode-data" ]
    echo data >"$A/d/.znode-data"
    mv "$A/d/.znode-data" "$A/d/backup"
    [ "$(stat -c %a "$A/d/backup")" = 600 ]
}
