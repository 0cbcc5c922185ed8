#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The rights of the copies that put, restore and watch make (fs/ctl/core/permissions.h), and who is who on a replica's socket.

load ../lib/cluster

setup()
{
    needs_root
    ensemble_setup
    umask 022
    start_ensemble 1
    chmod 755 "$T" "$T/1"
    cp "$QUORUMFS_BIN/quorumctl" "$T" # The test users may have no access to the build folder.
    Q=("$T/quorumctl" --server "unix:$T/1/sock")
    APP=$T/a/app
    mount_tree a 1
    mkdir "$APP" "$T/new"
    q_synced history --keep 1d /app
}

q_synced() { "${Q[@]}" "$@" && sync "$T/a"; }
put() { q_synced put -r "$T/new" /app; }

# as UID[,GROUP...] COMMAND...
as() { setpriv --reuid "${1%%,*}" --regid "${1%%,*}" --groups "$1" "${@:2}"; }
q_as() { as "$1" "${Q[@]}" "${@:2}" && sync "$T/a"; }

# has_acl FILE PATTERN: checks the owner, the group and the ACL.
has_acl() { matches "$(stat -c %u:%g "$1") $(getfacl -acnpE "$1" | sed -E 's/^(.)[a-z]*/\1/' | xargs)" "$2"; }

@test "put keeps the ACLs in the tree, and changes a mask only with the group's permissions" {
    install -m 600 /dev/null "$T/new/key"
    install -m 664 /dev/null "$T/new/conf"
    put
    setfacl -m u:33:r "$APP/key"
    setfacl -m u:33:rw,u:34:-,m::r "$APP/conf"
    prints 'Nothing differs.' put
    echo new | tee "$T/new/key" >"$T/new/conf"
    chmod 400 "$T/new/key"
    put
    has_acl "$APP/key" '0:0 u::r-- u:33:r-- g::--- m::r-- o::---'
    has_acl "$APP/conf" '0:0 u::rw- u:33:rw- u:34:--- g::rw- m::r-- o::r--'
    chmod 604 "$T/new/conf"
    put
    not as 34 cat "$APP/conf"
    chmod 600 "$T/new/conf"
    put
    not as 34 cat "$APP/conf"
    not as 35 cat "$APP/conf"
    prints 'Nothing differs.' put
}

@test "put opens no existing name without --modes, by its mode, its owner or its group" {
    install -m 600 -o 33 -g 33 /dev/null "$APP/password"
    install -m 640 -g 33 /dev/null "$APP/group"
    install -m 644 /dev/null "$APP/public"
    install -d -m 700 "$APP/dir"
    mkdir "$T/new/dir"
    echo new | tee "$T/new/"{password,group,public}
    chmod 640 "$T/new/group"
    chown 34:34 "$T/new/"{group,public}
    fails 0 '*dir: it stays closed*group: it stays closed, with the owner 0:33*password: it stays closed*--modes*' put
    prints '600 33:33 600 0:33 644 34:34 700 0:0 ' stat --printf '%a %u:%g ' "$APP"/{password,group,public,dir}
    prints new cat "$APP/password"
    q_synced put "$T/new/password" /app/password
    not as 34 cat "$APP/password"
    q_synced put -r --modes "$T/new" /app
    prints '644 0:0 640 34:34 755 0:0 ' stat --printf '%a %u:%g ' "$APP"/{password,group,dir}
}

@test "put copies a local ACL, and obeys a default ACL as cp does" {
    setfacl -d -m u:33:rwx,g::-,o::- "$APP"
    mkdir "$T/new/sub"
    echo x | tee "$T/new/key" >"$T/new/sub/conf"
    setfacl --set u::rw,u:34:r,g::-,o::- "$T/new/key"
    put
    cp -r "$T/new/sub" "$APP/by-cp"
    has_acl "$APP/key" '0:0 u::rw- u:34:r-- g::--- m::r-- o::---'
    diff <(cd "$APP/sub" && getfacl . conf) <(cd "$APP/by-cp" && getfacl . conf)
    prints 'Nothing differs.' put
    prints 'Nothing differs.' q_synced put "$T/new/sub/conf" /app/sub/conf
}

@test "a file that put replaces keeps its ACLs and attributes" {
    chown 1001 "$APP"
    q_synced create --plain /app/conf old
    q_synced acl --set world:anyone:r /app/conf
    setfacl -m u:34:- "$APP/conf"
    setfattr -n user.note -v kept "$APP/conf"
    setfacl -d -m u:35:rw "$APP"
    echo new >"$T/new/conf"
    q_as 1001 put -r "$T/new" /app
    has_acl "$APP/conf" '1001:1001 u::rw- u:34:--- g::r-- m::r-- o::r--'
    prints kept getfattr --absolute-names --only-values -n user.note "$APP/conf"
    prints world:anyone:r q_synced acl /app/conf
    prints conf ls -A "$APP"
}

@test "put and restore give new data to no earlier reader who loses access" {
    local change inode
    for change in 'chmod 600 sub/key' 'chmod 700 sub' 'setfacl -m u:34:- sub/key' 'chgrp 7 sub/key'; do
        rm -rf "$T/new/sub" "$APP/sub"
        mkdir "$T/new/sub"
        install -m 640 -g 8 <(echo sample) "$T/new/sub/key"
        put
        exec 5<"$APP/sub/key"
        echo secret >"$T/new/sub/key"
        (cd "$T/new" && $change)
        put
        flock -s 5 || true # A lock would move the reader to the newest data.
        prints sample cat <&5
        prints secret cat "$APP/sub/key"
    done
    before=$(applied 1)
    echo sample >"$APP/sub/key"
    chmod 644 "$APP/sub/key"
    inode=$(stat -c %i "$APP/sub/key")
    q_synced restore --at "$before" /app
    [ "$(stat -c %i "$APP/sub/key")" != "$inode" ]
    inode=$(stat -c %i "$APP/sub/key")
    chmod 644 "$T/new/sub/key" # Nobody loses access, so the file stays.
    echo public >"$T/new/sub/key"
    put
    prints "$inode" stat -c %i "$APP/sub/key"
}

@test "put and restore by a user set the group, or narrow the mode" {
    chown 1001 "$APP"
    install -d -m 2770 -g 2000 "$APP/team" "$T/new/team"
    install -m 640 -o 1001 -g 2000 /dev/null "$T/new/member"
    install -m 640 -o 1001 -g 3000 /dev/null "$T/new/stranger"
    install -m 640 -o 1001 -g 1001 /dev/null "$T/new/team/conf"
    prints '*stranger *narrower mode without the group 3000*' q_as 1001,2000 put -r "$T/new" /app
    prints '640 2000 600 1001 640 2000 ' stat --printf '%a %g ' "$APP"/{member,stranger,team/conf}
    prints 'Nothing differs.' q_as 1001,2000 put -r "$T/new" /app
    setfacl -m u:33:r "$APP/member"
    before=$(applied 1)
    rm "$APP/member"
    q_as 1001 restore --at "$before" /app/member
    has_acl "$APP/member" '1001:1001 u::rw- u:33:r-- g::--- m::r-- o::---'
}

# start_watch USER TMPDIR: each run lists the rights of the copy in TMPDIR/rights.
# shellcheck disable=SC2016
start_watch()
{
    in_background setpriv --reuid "$1" --regid "$1" --clear-groups env "TMPDIR=$2" "${Q[@]}" watch -r --debounce 0 /app \
        --exec 'cd "$QUORUMFS_DIR" && getfacl -npE key | xargs >>"$TMPDIR/rights"' 2>"$T/said"
}

@test "the watch copies ACLs, inherits none, and runs again if only an ACL changes" {
    mkdir "$T/tmp"
    setfacl -d -m u:35:rwx "$T/tmp"
    install -m 640 -g 100 /dev/null "$APP/key"
    start_watch 0 "$T/tmp"
    wait_for 10 grep 'group: 100 user::rw- group::r-- other::---' "$T/tmp/rights"
    setfacl -m u:33:r,g::- "$APP/key"
    wait_for 10 grep 'user::rw- user:33:r-- group::--- mask::r-- other::---' "$T/tmp/rights"
    setfacl --set u::rw,u:34:r,g::-,o::- "$APP/key"
    wait_for 10 grep 'user::rw- user:34:r-- group::--- mask::r-- other::---' "$T/tmp/rights"
    [ ! -s "$T/said" ]
}

@test "the watch narrows the mode of a copy that can have neither the ACL nor the group, and says so" {
    mkdir "$T/tmp"
    mount -t ramfs -o mode=1777 ramfs "$T/tmp"
    DISKS+=("$T/tmp")
    install -m 664 -g 100 /dev/null "$APP/key"
    setfacl -m g:34:- "$APP/key"
    start_watch 1001 "$T/tmp"
    wait_for 10 grep 'group: 1001 user::rw- group::--- other::---' "$T/tmp/rights"
    grep 'cannot store ACLs' "$T/said"
}

@test "a user on the socket has all its groups, or is refused" {
    local many
    many=1001,$(seq -s , 1100 1999)
    install -d -m 2770 -g 2000 "$APP/team"
    echo x >"$APP/open"
    setfacl -m g:2000:- "$APP/open"
    q_as "$many,2000" create /app/team/new x
    prints x q_as "$many" get /app/open
    fails 1 '*permission denied*' q_as "$many,2000" get /app/open
    not q_as "$many,$(seq -s , 2000 2200)" --timeout 1 get /app/open
    logs 1 'too many groups'
}

@test "the history names the user of a quorumctl with a key" {
    q_synced key add web >"$T/web.key"
    q_synced key add --no-root guest >"$T/guest.key"
    chmod 777 "$APP"
    chown 1001 "$T/guest.key"
    chmod 600 "$T"/*.key
    echo x >"$T/new/conf"
    remote --key "$T/web.key" put -r "$T/new" /app
    as 1001 "$T/quorumctl" --server "127.0.0.1:${CLIENT_PORTS[1]}" --key "$T/guest.key" create /app/guest x
    prints '* 0 quorumctl*' q_synced log /app/conf
    prints '* 1001 quorumctl*' q_synced log /app/guest
}
