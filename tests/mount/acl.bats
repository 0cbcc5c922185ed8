# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# POSIX ACLs and root's attributes, and the features that need them: copies, file capabilities and overlays. posix.bats
# compares the single calls with ext4.

load ../lib/mounts

# as USER COMMAND...: runs the command as a user without groups.
as() { setpriv --reuid "$1" --regid "$1" --clear-groups "${@:2}"; }

# acl FILE: prints its ACL entries on one line.
acl() { getfacl -cpE "$1" | tr '\n' ' '; }

# bats test_tags=kernel
@test "an ACL applies to the users of all hosts as soon as it is set, and chmod changes its mask" {
    chmod 711 "$T"
    mkdir -m 750 "$A/d"
    echo text >"$A/d/f"
    run as 65533 cat "$B/d/f"
    [ "$status" -ne 0 ]
    setfacl -m u:65533:rx "$A/d"
    sync "$B"
    [ "$(as 65533 cat "$B/d/f")" = text ]
    [ "$(acl "$B/d")" = "user::rwx user:65533:r-x group::r-x mask::r-x other::---  " ]
    run as 65532 cat "$B/d/f"
    [ "$status" -ne 0 ]
    chmod g= "$B/d"
    sync "$A"
    run as 65533 ls "$A/d"
    [ "$status" -ne 0 ]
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
    mkdir -p "$T/lower/dir/old" "$A/upper" "$A/work" "$T/over"
    MOUNTS=(over "${MOUNTS[@]}") # unmounted before the mount below it
    echo low | tee "$T/lower/gone" "$T/lower/changed" >"$T/lower/moved"
    over() { mount -t overlay overlay -o "lowerdir=$T/lower,upperdir=$A/upper,workdir=$A/work" "$T/over"; }
    over
    rm "$T/over/gone"
    echo high >>"$T/over/changed"
    mv "$T/over/moved" "$T/over/there"
    rm -r "$T/over/dir"
    mkdir "$T/over/dir"
    for turn in first second; do
        [ "$(ls -A "$T/over" "$T/over/dir" | tr '\n' ' ')" = "$T/over: changed dir there  $T/over/dir: " ]
        [ "$(tr '\n' ' ' <"$T/over/changed")" = "low high " ]
        umount "$T/over"
        [ "$turn" = second ] || over
    done
    sync "$B"
    [ "$(stat -c '%F %t:%T' "$B/upper/gone" "$B/upper/moved" | uniq)" = "character special file 0:0" ]
}

# The kernel can drop all names of a mount at once, which an overlay would not survive.
@test "overlays with layers in the tree keep working when a node changes its type or the mount is killed" {
    mkdir -p "$A/lower/dir" "$A/upper" "$A/work" "$T/empty" "$T/upper" "$T/work" "$T/over" "$T/under"
    MOUNTS=(over under "${MOUNTS[@]}") # unmounted before the mount below them
    echo text | tee "$A/lower/file" >"$A/lower/dir/file"
    mount -t overlay overlay -o "lowerdir=$T/empty,upperdir=$A/upper,workdir=$A/work" "$T/over"
    mount -t overlay overlay -o "lowerdir=$A/lower,upperdir=$T/upper,workdir=$T/work" "$T/under"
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
    mkdir -p "$T/lower" "$A/upper" "$A/work" "$T/over"
    MOUNTS=(over "${MOUNTS[@]}") # unmounted before the mount below it
    echo low >"$T/lower/f"
    mount -t overlay overlay -o "lowerdir=$T/lower,upperdir=$A/upper,workdir=$A/work" "$T/over"
    echo high >>"$T/over/f"
    exec 7<"$T/over/f"
    echo anew >"$T/over/f"
    [ "$(cat "$T/over/f")" = anew ]
    exec 7<&-
    umount "$T/over"
}

@test "an unnamed file accepts an ACL, and keeps it and its file handle on all hosts when it is linked" {
    python3 - "$A" "$B" <<'PYTHON'
import ctypes, os, subprocess, sys
a, b = sys.argv[1:]
libc = ctypes.CDLL(None, use_errno=True)
fd = os.open(a, os.O_TMPFILE | os.O_WRONLY, 0o600)
os.write(fd, b'text')
os.setxattr(fd, 'user.kept', b'too')
subprocess.check_call(['setfacl', '-m', 'u:1000:rw', f'/proc/{os.getpid()}/fd/{fd}'])
assert os.fstat(fd).st_mode & 0o777 == 0o660
os.link(f'/proc/self/fd/{fd}', f'{a}/f', src_dir_fd=fd)  # follows the link
os.system(f'sync {b}')
assert b'user:1000:rw-' in subprocess.check_output(['getfacl', '-pn', f'{b}/f'])
assert os.getxattr(f'{b}/f', 'user.kept') == b'too'

def by_handle():
    handle = ctypes.create_string_buffer((128).to_bytes(4, sys.byteorder), 136)
    assert libc.name_to_handle_at(-100, f'{a}/f'.encode(), handle, ctypes.byref(ctypes.c_int()), 0) == 0
    with open(libc.open_by_handle_at(os.open(b, os.O_RDONLY), handle, os.O_RDONLY), 'rb') as file:
        return file.read()

assert by_handle() == b'text'
os.close(fd)
with open(f'{a}/f'):  # The name leads to another kernel inode then.
    with open(f'{a}/f', 'w') as writer:
        writer.write('other')
    os.system(f'sync {b}')
    assert by_handle() == b'other'
PYTHON
}
