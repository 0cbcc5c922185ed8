#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # inner shells expand these
#
# Who is calling, on the ways beside the kernel (fs/mount/base/caller.h). SEED=n tries another random tree.

load ../lib/mounts

own_replicas

: "${SEED:=3}"

CONTAINER_ROOT=(setpriv --inh-caps=-all '--bounding-set=-all,+chown,+dac_override,+fowner,+fsetid')
BARE_ROOT=(setpriv --inh-caps=-all --bounding-set=-all)

# Mounts the whole tree at $A. Its directory /up/top has a history.
start()
{
    umask 022
    start_ensemble 1
    chmod 755 "$T" "$T/1"
    cp "$QUORUMFS_BIN/quorumctl" "$BATS_TEST_DIRNAME/callers.py" "$T" # The users may be unable to reach the sources.
    mount_tree a 1
    mkdir -p "$A/up/top"
    wait_for 10 ctl 1 history --keep 1d /up/top
}

# write_ctl MOUNT LINE CALLER...: writes the line to the mount's ctl.
write_ctl() { "${@:3}" bash -c 'echo "$1" >"$0/.quorumfs/ctl"' "$1" "$2"; }

# bats file_tags=large

@test "every way into a random tree answers as ext4 does" {
    echo "seed $SEED"
    start
    mount_with_key sub --path /up/top
    rm "$T/sub.key" # Even root's quorumctl now takes the relay.
    mount_with ids -o uid=1001,gid=2001 "unix:$T/1/sock,/up/top"
    mount_with umask -o umask=026 "unix:$T/1/sock,/up/top"
    mount_with mirror -o "mirror=$T/saved,mirror_private" "unix:$T/1/sock,/up/top"
    mount_other ramfs -t ramfs ramfs
    wait_for 10 grep -x 'mirror current' "$T/mirror/.quorumfs/status"
    cd "$T" && python3 -S callers.py "$SEED"
}

@test "root needs capabilities to end the read-only mode, to set a quota and to read all events" {
    start
    mount_with ro -o ro "unix:$T/1/sock"
    fails_with "not permitted" write_ctl "$T/ro" read-write "${CONTAINER_ROOT[@]}"
    fails_with "not permitted" write_ctl "$T/ro" read-write unshare --map-root-user
    is_figure "$T/ro" read_only 1
    write_ctl "$T/ro" read-write env
    is_figure "$T/ro" read_only 0
    fails_with "not permitted" "${CONTAINER_ROOT[@]}" setfattr -n user.znode.quota.nodes -v 5 "$A/up"
    fails_with "Permission denied" "${BARE_ROOT[@]}" head -c 0 "$A/.quorumfs/events"
    "${CONTAINER_ROOT[@]}" head -c 0 "$A/.quorumfs/events"
}

@test "a bind mount below a closed directory shows no past of a file that is private now" {
    start
    mkdir "$A/up/top/web"
    echo text | tee "$A/up/top/web/key" >"$A/up/top/web/public"
    ctl 1 history --force --keep 1d /up/top/web
    zxid=$(applied 1)
    chmod 600 "$A/up/top/web/key"
    chmod 700 "$A/up"
    mount_other bound --bind "$A/up/top/web"
    prints text as 1001 cat "$T/bound/.quorumfs/at/$zxid/public"
    fails_with "Permission denied" as 1001 cat "$T/bound/.quorumfs/at/$zxid/key"
}

@test "a mount that the replica does not trust lends its permissions to no other user" {
    start
    chmod 777 "$A/up/top"
    mount_with anonymous "127.0.0.1:${CLIENT_PORTS[1]},/up/top"
    echo text | tee "$T/anonymous/key" >"$T/anonymous/public"
    zxid=$(applied 1)
    chmod 600 "$T/anonymous/key"
    fails_with "Permission denied" write_ctl "$T/anonymous" 'set /key new' as 1001
    prints text as 1001 cat "$T/anonymous/.quorumfs/at/$zxid/public"
    fails_with "Permission denied" as 1001 cat "$T/anonymous/.quorumfs/at/$zxid/key"
    write_ctl "$T/anonymous" 'set /key new' env
}

@test "with a --no-root key, root opens no cached file that is closed to nobody" {
    start
    install -d -m 700 -o 1001 "$A/home"
    echo text | tee "$A/home/diary" "$A/denied" "$A/public" >"$A/up/noted"
    setfacl -m u:65534:- "$A/denied"
    setfattr -n user.note -v x "$A/up/noted"
    mount_with_key users --no-root
    cd "$T/users"
    as 1001 cat home/diary denied public up/noted
    fails_with "Permission denied" cat home/diary
    fails_with "Permission denied" cat denied
    fails_with "Permission denied" setpriv --reuid 1002 --inh-caps +dac_read_search --ambient-caps +dac_read_search \
        cat home/diary
    cat public up/noted
    cd /
}

@test "the data file of a directory obeys the directory's ACL" {
    start
    ctl 1 set /up/top text
    chgrp 1002 "$A/up/top"
    setfacl -m u:1001:rx,g::x,o::x "$A/up/top"
    prints text as 1001 cat "$A/up/top/.znode-data"
    fails_with "Permission denied" as 1002 cat "$A/up/top/.znode-data"
}
