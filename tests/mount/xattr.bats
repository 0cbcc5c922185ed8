# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Extended attributes: user.znode.* shows a node's metadata; other user.* are stored.

load ../lib/mounts

# value FILE NAME: prints one attribute.
value() { getfattr --absolute-names --only-values -n "$2" "$1"; }

# names FILE: prints the names of all listed attributes.
names() { getfattr --absolute-names -m - "$1" | grep -v '^#' | grep . || true; }

@test "user.znode shows versions, zxids, kind, owner, children and holder, and is not listed" {
    mkdir "$A/d"
    echo one >"$A/d/f"
    echo two >"$A/d/f"
    ln -s f "$A/d/l"
    sync "$B"
    for host in "$A" "$B"; do
        [ "$(value "$host/d/f" user.znode.version)" = 2 ]
        [ "$(value "$host/d/f" user.znode.kind)" = file ]
        [ "$(value "$host/d" user.znode.kind)" = dir ]
        [ "$(value "$host/d" user.znode.children)" = 2 ]
        [ "$(value "$host/d" user.znode.cversion)" = 2 ]
        [ "$(value "$host/d" user.znode.aversion)" = 0 ]
        [ "$(value "$host/d" user.znode.owner)" = 0 ]
        [ "$(value "$host/d" user.znode.lifetime)" = persistent ]
        [[ $(value "$host/d" user.znode.holder) == "$(uname -n) "*" mkdir" ]]
        [ "$(value "$host/d" user.znode.fence)" = "$(value "$host/d" user.znode.czxid)" ]
        [ "$(value "$host/d/f" user.znode.mzxid)" -gt "$(value "$host/d/f" user.znode.czxid)" ]
        [ "$(value "$host/d" user.znode.pzxid)" -gt "$(value "$host/d" user.znode.czxid)" ]
        [ -z "$(names "$host/d")$(names "$host/d/f")" ]
    done
    value "$B/d" user.znode >"$T/all"
    for word in kind version cversion aversion czxid mzxid pzxid children owner lifetime fence holder; do
        grep -q "^$word " "$T/all"
    done
    chmod 700 "$A/d"
    sync "$B"
    [ "$(value "$B/d" user.znode.aversion)" = 1 ]
}

@test "unknown and virtual attributes and other namespaces are refused with the usual errors" {
    touch "$A/f"
    python3 - "$A/f" "$A" <<'PYTHON'
import errno, os, sys
file, root = sys.argv[1:]
def fails(number, function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        assert error.errno == number, (function, arguments, error)
    else:
        raise AssertionError((function, arguments))
fails(errno.ENODATA, os.getxattr, file, 'user.none')
fails(errno.ENODATA, os.getxattr, file, 'user.znode.none')
fails(errno.ENODATA, os.getxattr, file, 'user.znode.holder')
fails(errno.EPERM, os.setxattr, file, 'user.znode.version', b'1')
fails(errno.EPERM, os.removexattr, file, 'user.znode.version')
fails(errno.ENOTSUP, os.setxattr, file, 'system.x', b'1')
fails(errno.ENOTSUP, os.getxattr, file, 'other.x')
fails(errno.ENODATA, os.removexattr, file, 'user.none')
fails(errno.ENODATA, os.setxattr, file, 'user.x', b'1', os.XATTR_REPLACE)
os.setxattr(file, 'user.x', b'1', os.XATTR_CREATE)
fails(errno.EEXIST, os.setxattr, file, 'user.x', b'2', os.XATTR_CREATE)
os.setxattr(file, 'user.x', b'22', os.XATTR_REPLACE)
assert os.getxattr(file, 'user.x') == b'22'
os.setxattr(file, 'user.empty', b'')
assert os.getxattr(file, 'user.empty') == b''
# The limit is 64 KiB per node, including the names.
os.setxattr(file, 'user.large', b'x' * 60000)
fails(errno.ENOSPC, os.setxattr, file, 'user.more', b'x' * 6000)
assert sorted(os.listxattr(file)) == ['user.empty', 'user.large', 'user.x']
for name in os.listxattr(file):
    os.removexattr(file, name)
assert os.listxattr(file) == []
assert os.listxattr(root + '/.quorumfs') == []
PYTHON
}

@test "stored attributes reach the other mount, survive a restart and go with their node" {
    touch "$A/f"
    [ -z "$(names "$B/f")" ]
    setfattr -n user.color -v blue "$A/f"
    setfattr -n user.binary -v 0x0001ff00 "$A/f"
    sync "$B"
    [ "$(value "$B/f" user.color)" = blue ]
    [ "$(names "$B/f")" = "$(printf 'user.binary\nuser.color')" ]
    [ "$(getfattr --absolute-names --only-values -n user.binary "$B/f" | od -An -tx1)" = " 00 01 ff 00" ]
    before=$(stat -c %Z "$B/f")
    sleep 1
    setfattr -x user.color "$B/f"
    [ "$(stat -c %Z "$B/f")" -gt "$before" ]
    sync "$A"
    [ "$(names "$A/f")" = user.binary ]
    for i in 1 2 3; do
        kill_replica "$i"
    done
    start_replicas
    wait_for 10 mkdir "$A/awake"
    sync "$B"
    [ "$(names "$B/f")" = user.binary ]
    mv "$A/f" "$A/g"
    [ "$(names "$A/g")" = user.binary ]
    rm "$A/g"
    touch "$A/g"
    [ -z "$(names "$A/g")" ]
}

@test "cp -a, rsync -X and tar --xattrs keep stored attributes and leave virtual ones alone" {
    mkdir "$A/t"
    echo x >"$A/t/f"
    setfattr -n user.a -v 1 "$A/t"
    setfattr -n user.b -v 2 "$A/t/f"
    cp -a "$A/t" "$B/copy"
    rsync -aX "$A/t/" "$A/synced"
    tar -C "$A" --xattrs -cf "$T/t.tar" t
    mkdir "$A/back"
    tar -C "$A/back" --xattrs -xf "$T/t.tar"
    sync "$A"
    for copy in copy synced back/t; do
        [ "$(value "$A/$copy" user.a)" = 1 ]
        [ "$(value "$A/$copy/f" user.b)" = 2 ]
        [ "$(names "$A/$copy/f")" = user.b ]
    done
    [ -z "$(rsync -aXi "$A/t/" "$A/synced")" ]
}

# bats test_tags=kernel
@test "if-version: a publish succeeds only if the file still has the given version" {
    echo one >"$A/f"
    sync "$B"
    version=$(value "$A/f" user.znode.version)
    setfattr -n user.znode.if-version -v "$version" "$A/f"
    echo two >"$A/f"
    sync "$B"
    [ "$(cat "$B/f")" = two ]
    run setfattr -n user.znode.if-version -v "$version" "$A/f" # the version has already changed
    [[ $output == *"Stale file handle"* ]]
    # Another host writes between the check and the write.
    setfattr -n user.znode.if-version -v $((version + 1)) "$A/f"
    echo other >"$B/f"
    run python3 - "$A/f" <<'PYTHON'
import errno, os, sys
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_TRUNC)
os.write(fd, b'lost\n')
try:
    os.close(fd)
except OSError as error:
    assert error.errno == errno.ESTALE, error
else:
    raise AssertionError('published')
PYTHON
    [ "$status" -eq 0 ]
    [ "$(cat "$A/f")" = other ]
    echo three >"$A/f" # the condition is used up
    sync "$B"
    [ "$(cat "$B/f")" = three ]
    setfattr -n user.znode.if-version -v "$(value "$A/f" user.znode.version)" "$A/f"
    setfattr -x user.znode.if-version "$A/f"
    run setfattr -n user.znode.if-version -v x "$A/f"
    [[ $output == *"Invalid argument"* ]]
}

# bats test_tags=kernel
@test "70 increments by if-version from each of three programs lose none, two of them on one host" {
    echo 0 >"$A/n"
    sync "$B"
    increment()
    {
        python3 - "$1" <<'PYTHON'
import errno, os, sys
path, done = sys.argv[1], 0
while done < 70:
    try:
        barrier = os.open(path, os.O_RDONLY)
        os.fsync(barrier)
        os.close(barrier)
        version = os.getxattr(path, 'user.znode.version')
        with open(path) as file:
            text = file.read()
        if text == '' and 'QUORUMFS_KERNEL' in os.environ:
            continue # Old kernels have one length for all descriptors of a file.
        number = int(text)
        os.setxattr(path, 'user.znode.if-version', version)
        fd = os.open(path, os.O_WRONLY | os.O_TRUNC)
        os.write(fd, b'%d\n' % (number + 1))
        os.close(fd)
        done += 1
    except OSError as error:
        if error.errno != errno.ESTALE:
            raise
PYTHON
    }
    increment "$A/n" 3>&- 8>&- &
    others=$!
    increment "$A/n" 3>&- 8>&- &
    others="$others $!"
    increment "$B/n"
    for other in $others; do
        wait "$other"
    done
    sync "$A"
    [ "$(cat "$A/n")" = 210 ]
}

# wrote FILE WORDS: both hosts show WORDS as the file's last writer, with a recent time.
wrote()
{
    local host writer
    for host in "$A" "$B"; do
        writer=$(value "$host/$1" user.znode.writer)
        echo "$writer"
        [[ $writer == 20??-??-??T??:??:??.???Z\ "$2" ]]
        [ $(($(date +%s) - $(date -d "${writer%% *}" +%s))) -lt 60 ]
    done
}

@test "user.znode.writer tells which host, user and program wrote a file last, and when" {
    local host
    host=$(uname -n)
    touch "$A/f"
    wrote f "$host 0 touch"
    seq 1000 | tee "$A/f" >/dev/null
    sync "$B"
    wrote f "$host 0 tee"
    chmod 666 "$A/f"
    chmod 777 "$A"
    chmod 755 "$T"
    sync "$B"
    setpriv --reuid 1234 --clear-groups dd if=/dev/zero of="$B/f" count=1 status=none
    sync "$A"
    wrote f "$host 1234 dd"
    # Changes of the name or the times do not count as writes.
    mv "$A/f" "$A/g"
    touch -d 2001-01-01 "$A/g"
    sync "$B"
    wrote g "$host 1234 dd"
    ctl 1 set /g text
    wrote g "$host 0 quorumctl"
    # A program's name may contain any bytes.
    cp "$(type -P tee)" "$T/$(printf 'a\nb\033[m')"
    echo x | "$T/$(printf 'a\nb\033[m')" "$A/g" >/dev/null
    sync "$B"
    wrote g "$host 0 a?b?[m"
    # A user without read permission cannot see the writer.
    chmod 600 "$A/g"
    sync "$B"
    run setpriv --reuid 1234 --clear-groups getfattr --absolute-names -n user.znode.writer "$B/g"
    [[ $status -ne 0 && $output != *tee* ]]
}

@test "a key for one directory shows writers and holders only if they used the same key" {
    local mount
    mkdir "$A/own" "$A/own/their-lock"
    echo x >"$A/own/theirs"
    ctl 1 key add tenant --path /own >"$T/tenant.key"
    mkdir "$T/k"
    "$QUORUMFS_BIN/quorumfs" -f -o "key=$T/tenant.key" "127.0.0.1:${CLIENT_PORTS[1]}" "$T/k" \
        >>"$T/k.log" 2>&1 </dev/null 3>&- 8>&- &
    mount_comes k $!
    [[ $(value "$T/k/theirs" user.znode.writer) == 20*Z\ -\ -\ - ]]
    [ "$(value "$T/k/their-lock" user.znode.holder)" = '- - -' ]
    mkdir "$T/k/lock"
    echo x | tee "$T/k/ours" >/dev/null
    sync "$A"
    for mount in "$T/k" "$A/own"; do
        [[ $(value "$mount/ours" user.znode.writer) == 20*Z\ "$(uname -n) 0 tee" ]]
        [[ $(value "$mount/lock" user.znode.holder) == "$(uname -n) "*" mkdir" ]]
    done
    ctl 1 key rm tenant
}
