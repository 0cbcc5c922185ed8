# SPDX-License-Identifier: Apache-2.0
#
# POSIX ACLs and root's attributes, and the features that need them: copies, file capabilities and overlays. posix.bats
# compares the single calls with ext4.

load ../lib/mounts

: "${REPLICAS:=2}"

# acl FILE: prints its ACL entries on one line.
acl() { getfacl -cpE "$1" | tr '\n' ' '; }

# overlay NAME LOWER DIRECTORY: mounts an overlay at $T/NAME, whose upper layer is DIRECTORY/upper.
overlay()
{
    mkdir -p "$2" "$3"/{upper,work}
    mount_other "$1" -t overlay overlay -o "lowerdir=$2,upperdir=$3/upper,workdir=$3/work"
}

@test "an ACL applies to the users of all hosts as soon as it is set, and chmod changes its mask" {
    mkdir -m 750 "$A/d"
    echo text >"$A/d/f"
    run ! as 65533 cat "$B/d/f"
    setfacl -m u:65533:rx "$A/d"
    sync "$B"
    [ "$(as 65533 cat "$B/d/f")" = text ]
    [ "$(acl "$B/d")" = "user::rwx user:65533:r-x group::r-x mask::r-x other::---  " ]
    run ! as 65532 cat "$B/d/f"
    chmod g= "$B/d"
    sync "$A"
    run ! as 65533 ls "$A/d"
    [ "$(acl "$A/d")" = "user::rwx user:65533:r-x group::r-x mask::--- other::---  " ]
    setfacl -b "$A/d"
    sync "$B"
    [ "$(acl "$B/d")" = "user::rwx group::--- other::---  " ]
}

@test "cp -a, rsync -AX and tar keep ACLs, attributes of root and capabilities; a second rsync changes nothing" {
    mkdir "$A/t"
    cp /bin/true "$A/t/program"
    setcap cap_net_raw=ep "$A/t/program"
    setfacl -m u:65533:rwx -m g:100:r "$A/t" "$A/t/program"
    setfacl -d -m u:65533:rwx "$A/t"
    ln -s program "$A/t/link"
    ln "$A/t/program" "$A/t/other"
    mkfifo "$A/t/fifo"
    setfattr -h -n trusted.a -v 1 "$A/t/link"
    setfattr -n security.label -v l "$A/t/fifo"
    cp -a "$A/t" "$B/copied"
    rsync -aHAX --delete "$A/t/" "$B/synced"
    tar -C "$A" --acls --xattrs --xattrs-include='*' -cf "$T/t.tar" t
    mkdir "$B/back"
    tar -C "$B/back" --acls --xattrs --xattrs-include='*' -xf "$T/t.tar"
    sync "$A"
    look()
    {
        (cd "$1" && getfattr -hR -d -m - . && getfacl -R . && getcap -r . && stat -c '%n %A %h' ./*)
    }
    look "$A/t" >"$T/expected"
    grep -q 'cap_net_raw=ep' "$T/expected"
    for copy in copied synced back/t; do
        diff "$T/expected" <(look "$A/$copy")
    done
    [ -z "$(rsync -aHAXi --delete "$A/t/" "$B/synced")" ]
}

@test "a program loses its capabilities when it is changed from any host" {
    cp /bin/true "$A/p"
    for change in 'echo >>"$B/p"' 'truncate -s 100 "$B/p"' 'chown 1 "$B/p"' \
        '"$QUORUMFS_BIN/quorumctl" --mount "$B" set /p text'; do
        setcap cap_net_raw=ep "$A/p"
        sync "$B"
        [ -n "$(getcap "$B/p")" ]
        eval "$change"
        sync "$A"
        [ -z "$(getcap "$A/p")" ]
    done
}

@test "an overlay with its upper directory in the tree keeps files removed and directories replaced" {
    mkdir -p "$T/lower/dir/old"
    echo low | tee "$T/lower/gone" "$T/lower/changed" >"$T/lower/moved"
    over() { overlay over "$T/lower" "$A"; }
    over
    rm "$T/over/gone"
    echo high >>"$T/over/changed"
    mv "$T/over/moved" "$T/over/there"
    rm -r "$T/over/dir"
    mkdir "$T/over/dir"
    for turn in first second; do
        [ "$(ls -A "$T/over" "$T/over/dir" | tr '\n' ' ')" = "$T/over: changed dir there  $T/over/dir: " ]
        has "$T/over/changed" low high
        umount "$T/over"
        [ "$turn" = second ] || over
    done
    sync "$B"
    [ "$(stat -c '%F %t:%T' "$B/upper/gone" "$B/upper/moved" | uniq)" = "character special file 0:0" ]
}

# The mount must not make the kernel drop all its dentries at once, because that would break an overlay.
@test "overlays with layers in the tree keep working when a node changes its type or the mount is killed" {
    mkdir -p "$A/lower/dir"
    echo text | tee "$A/lower/file" >"$A/lower/dir/file"
    overlay over "$T/empty" "$A"
    overlay under "$A/lower" "$T"
    cp -r "$T/under/." "$T/over"
    look() { cat "$T"/{over,under}/{file,dir/file} | uniq -c; }
    ctl 1 create --plain /node
    sync "$A"
    [ -d "$A/node" ]
    [[ $(look) == *"4 text" ]]
    ctl 1 set /node text
    sync "$A"
    [ -f "$A/node" ]
    [[ $(look) == *"4 text" ]]
    kill -9 "${MOUNT_PIDS[a]}"
    wait_for 10 test -f "$A/node"
    [[ $(look) == *"4 text" ]]
}

# bats test_tags=uml
@test "an overlay copies a file up, and reads and writes it at the same time" {
    mkdir -p "$T/lower"
    echo low >"$T/lower/f"
    overlay over "$T/lower" "$A"
    echo high >>"$T/over/f"
    exec 7<"$T/over/f"
    echo anew >"$T/over/f"
    has "$T/over/f" anew
    exec 7<&-
    umount "$T/over"
}

@test "an unnamed file accepts an ACL, and keeps it and its file handle on all hosts when it is linked" {
    needs_capability DAC_READ_SEARCH
    python <<'PYTHON'
def by_handle():
    sync(B)
    with open(open_handle(B, handle_of(f'{A}/f')), 'rb') as file:
        return file.read()

fd = os.open(A, O_TMPFILE | O_WRONLY, 0o600)
os.write(fd, b'text')
os.setxattr(fd, 'user.kept', b'too')
assert os.system(f'setfacl -m u:1000:rw /proc/{os.getpid()}/fd/{fd}') == 0
assert os.fstat(fd).st_mode & 0o777 == 0o660
give_name(fd, f'{A}/f')
sync(B)
assert 'user:1000:rw-' in os.popen('getfacl -pn $B/f').read()
assert os.getxattr(f'{B}/f', 'user.kept') == b'too'
assert by_handle() == b'text'
os.close(fd)
with open(f'{A}/f'):  # The name leads to another kernel inode then.
    write(f'{A}/f', 'other')
    assert by_handle() == b'other'
PYTHON
}
