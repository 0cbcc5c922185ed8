# SPDX-License-Identifier: Apache-2.0
#
# Extended attributes: user.znode.* shows a node's metadata; other user.* are stored.

load ../lib/mounts

: "${REPLICAS:=2}"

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
        prints 2 znode "$host/d/f" version
        prints file znode "$host/d/f" kind
        prints dir znode "$host/d" kind
        prints 2 znode "$host/d" children
        prints 2 znode "$host/d" cversion
        prints 0 znode "$host/d" aversion
        prints 0 znode "$host/d" owner
        prints persistent znode "$host/d" lifetime
        [[ $(znode "$host/d" holder) == "$(uname -n) "*" mkdir" ]]
        [ "$(znode "$host/d" fence)" = "$(znode "$host/d" czxid)" ]
        [ "$(znode "$host/d/f" mzxid)" -gt "$(znode "$host/d/f" czxid)" ]
        [ "$(znode "$host/d" pzxid)" -gt "$(znode "$host/d" czxid)" ]
        [ -z "$(names "$host/d")$(names "$host/d/f")" ]
    done
    value "$B/d" user.znode >"$T/all"
    for word in kind version cversion aversion czxid mzxid pzxid children owner lifetime fence holder; do
        grep -q "^$word " "$T/all"
    done
    chmod 700 "$A/d"
    sync "$B"
    prints 1 znode "$B/d" aversion
}

@test "unknown and virtual attributes and other namespaces are refused with the usual errors" {
    touch "$A/f"
    python "$A/f" "$A" <<'PYTHON'
file, root = ARGS
fails(ENODATA, os.getxattr, file, 'user.none')
fails(ENODATA, os.getxattr, file, 'user.znode.none')
fails(ENODATA, os.getxattr, file, 'user.znode.holder')
fails(EPERM, os.setxattr, file, 'user.znode.version', b'1')
fails(EPERM, os.removexattr, file, 'user.znode.version')
fails(ENOTSUP, os.setxattr, file, 'system.x', b'1')
fails(ENOTSUP, os.getxattr, file, 'other.x')
fails(ENODATA, os.removexattr, file, 'user.none')
fails(ENODATA, os.setxattr, file, 'user.x', b'1', os.XATTR_REPLACE)
os.setxattr(file, 'user.x', b'1', os.XATTR_CREATE)
fails(EEXIST, os.setxattr, file, 'user.x', b'2', os.XATTR_CREATE)
os.setxattr(file, 'user.x', b'22', os.XATTR_REPLACE)
assert os.getxattr(file, 'user.x') == b'22'
os.setxattr(file, 'user.empty', b'')
assert os.getxattr(file, 'user.empty') == b''
# The limit is 64 KiB per node, including the names.
os.setxattr(file, 'user.large', b'x' * 60000)
fails(ENOSPC, os.setxattr, file, 'user.more', b'x' * 6000)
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
    before=$(stat -c %.9Z "$B/f")
    setfattr -x user.color "$B/f"
    [[ $(stat -c %.9Z "$B/f") > $before ]]
    sync "$A"
    [ "$(names "$A/f")" = user.binary ]
    end_replicas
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

@test "if-version: a publish succeeds only if the file still has the given version" {
    echo one >"$A/f"
    sync "$B"
    version=$(znode "$A/f" version)
    set_znode "$A/f" if-version "$version"
    echo two >"$A/f"
    sync "$B"
    has "$B/f" two
    fails_with "Stale file handle" setfattr -n user.znode.if-version -v "$version" "$A/f" # The write has changed the version.
    # Another host writes between the check and the write.
    setfattr -n user.znode.if-version -v $((version + 1)) "$A/f"
    echo other >"$B/f"
    python <<'PYTHON'
fd = os.open(f'{A}/f', O_WRONLY | O_TRUNC)
os.write(fd, b'lost\n')
fails(ESTALE, os.close, fd)
PYTHON
    has "$A/f" other
    echo three >"$A/f" # The if-version condition applied to one write only.
    sync "$B"
    has "$B/f" three
    setfattr -n user.znode.if-version -v "$(znode "$A/f" version)" "$A/f"
    setfattr -x user.znode.if-version "$A/f"
    fails_with "Invalid argument" set_znode "$A/f" if-version x
}

@test "30 increments by if-version from each of three programs lose none, two of them on one host" {
    echo 0 >"$A/n"
    sync "$B"
    python <<'PYTHON'
def add_one(path):
    sync(path)
    version, text = os.getxattr(path, 'user.znode.version'), read(path)
    if text == b'' and 'QUORUMFS_KERNEL' in os.environ:
        raise OSError(ESTALE, 'Old kernels have one length for all descriptors of a file.')
    os.setxattr(path, 'user.znode.if-version', version)
    fd = os.open(path, O_WRONLY | O_TRUNC)
    os.write(fd, b'%d\n' % (int(text) + 1))
    os.close(fd)

def increment(mount):
    for _ in range(30):
        while error := error_of(add_one, f'{mount}/n'):
            assert error == ESTALE, error

join(*[fork(increment, mount) for mount in (A, A, B)])
PYTHON
    sync "$A"
    has "$A/n" 90
}

# wrote FILE WORDS: both hosts show WORDS as the file's last writer, with a recent time.
wrote()
{
    local host writer
    for host in "$A" "$B"; do
        writer=$(znode "$host/$1" writer)
        echo "$writer"
        [[ $writer == 20??-??-??T??:??:??.???Z\ "$2" ]]
        [ $((EPOCHSECONDS - $(date -d "${writer%% *}" +%s))) -lt 60 ]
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
    sync "$B"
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
    mount_with_key k --path /own
    [[ $(znode "$T/k/theirs" writer) == 20*Z\ -\ -\ - ]]
    [ "$(znode "$T/k/their-lock" holder)" = '- - -' ]
    mkdir "$T/k/lock"
    echo x | tee "$T/k/ours" >/dev/null
    sync "$A"
    for mount in "$T/k" "$A/own"; do
        [[ $(znode "$mount/ours" writer) == 20*Z\ "$(uname -n) 0 tee" ]]
        [[ $(znode "$mount/lock" holder) == "$(uname -n) "*" mkdir" ]]
    done
    ctl 1 key rm k
}
