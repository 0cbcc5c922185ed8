# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Permissions of ZooKeeper clients: ACLs, and the modes of nodes created by mounts and quorumctl.

load ../lib/clients

setup()
{
    ensemble_setup
    umask 022
    A=$T/a
}

# start [LINE...]: starts a replica with these lines of configuration, and mounts it at $A.
start()
{
    start_with 1 "$@"
    mount_tree a 1
}

acl() { getfattr --absolute-names --only-values -n user.znode.acl "$1"; }

@test "for every mode a client has the same rights as the user nobody on the mount" {
    start
    chmod 711 "$T"
    py modes "$SERVERS" "$A" ${MODES:+"$MODES"}
}

@test "the mode of a node from a mount or quorumctl applies to clients until the node gets an ACL" {
    start
    (umask 077 && echo secret >"$A/f" && mkdir "$A/d" && echo x >"$A/d/f")
    echo text >"$A/g"
    ctl 1 create --mode 600 --plain /p secret
    [ "$(stat -c %a "$A/p")" = 600 ]
    for node in f: g:r p: d/f:; do
        [ "$(acl "$A/${node%:*}") $(ctl 1 acl "/${node%:*}")" = "world:anyone:${node#*:} world:anyone:${node#*:}" ]
    done
    [ "$(ctl 1 --json acl /g | jq .of_mode)" = true ]
    zk jan:secret 'assert acl("/g") == "world:anyone:1" and zk.get("/g")[0] == b"text\n"
for path in "/f", "/d", "/p":
    denied(zk.get, path); denied(zk.get_acls, path); denied(zk.set, path, b"")
denied(zk.exists, "/d/f"); denied(zk.create, "/d/x"); denied(zk.delete, "/d/f")
denied(zk.set, "/g", b""); denied(zk.set_acls, "/g", [OPEN])
denied(zk.delete, "/g"); assert zk.exists("/f")'
    # An ACL for one user grants nothing to others, not even below the node.
    hash=$(printf jan:secret | openssl dgst -sha1 -binary | base64)
    setfattr -n user.znode.acl -v "digest:jan:$hash:r" "$A/d"
    chmod 644 "$A/d/f"
    zk jan:secret 'assert zk.get("/d/f")[0] == b"x\n"; denied(zk.create, "/d/x")'
    zk 'denied(zk.get, "/d/f"); denied(zk.exists, "/d/nothing")'
    for node in f d; do
        setfattr -n user.znode.acl -v world:anyone:cdrwa "$A/$node"
    done
    zk 'denied(zk.get, "/f"); denied(zk.get, "/d/f")' # An open ACL does not override a closed mode.
    run -0 ctl 1 acl --set world:anyone:r /p
    says 'warning: clients get only world:anyone:, ' chmod
    sync "$A"
    [ "$(getfattr --absolute-names --only-values -n user.znode.acl.stored "$A/p")" = world:anyone:r ]
    chmod o+rX "$A/f" "$A/d"
    zk 'zk.set("/f", b"y"); zk.create("/d/x"); zk.delete("/d/f")'
    setfattr -x user.znode.acl "$A/f"
    zk 'denied(zk.set, "/f", b"z")'
}

@test "clients keep access to their own nodes anywhere, and remove only their own nodes in the root" {
    start
    mkdir "$A/made" "$A/open"
    chmod 777 "$A/open"
    zk 'zk.create("/app", b"1"); zk.create("/app/x", b"2"); zk.create("/open/x")
zk.set_acls("/", [OPEN]); zk.set("/", b"")
denied(zk.delete, "/made"); denied(zk.create, "/made/x")'
    mkdir "$A/app/closed"
    echo y >"$A/app/file"
    chmod 700 "$A/app/closed"
    zk 'assert zk.get("/app/x")[0] == b"2" and zk.get("/app/file")[0] == b"y\n"
denied(zk.create, "/app/closed/x")'
    chmod 700 "$A"
    zk 'denied(zk.set, "/app/x", b"3"); denied(zk.create, "/app2"); denied(zk.set_acls, "/", [JAN])
denied(zk.get, "/app/file"); denied(zk.get, "/made"); denied(zk.exists, "/none")'
    chmod 777 "$A"
    zk 'zk.delete("/made")'
    chmod 1777 "$A"
    mkdir "$A/made"
    zk 'denied(zk.delete, "/made"); zk.delete("/app/x")'
}

@test "clients can close the root with an ACL, as in ZooKeeper, but gain no rights by it" {
    start
    echo x >"$A/f"
    zk 'zk.create("/other", b"1"); zk.create("/other/x")'
    zk jan:secret '
zk.set_acls("/", [JAN, READABLE])
zk.create("/app"); denied(zk.delete, "/f")'
    zk 'denied(zk.create, "/own"); denied(zk.delete, "/app"); denied(zk.set, "/", b"")
assert "app" in zk.get_children("/")
zk.set("/other/x", b"2"); zk.create("/other/y"); zk.create("/app/x")'
    echo y >"$A/g" # The ACL does not apply to mounts.
    chmod 700 "$A"
    zk jan:secret 'denied(zk.get_children, "/"); denied(zk.get, "/f"); denied(zk.create, "/app/y")'
    chmod 755 "$A"
    zk jan:secret 'zk.set_acls("/", [JAN])'
    zk 'denied(zk.get_children, "/"); denied(zk.exists, "/"); assert zk.get("/f")[0] == b"x\n"
zk.set("/other/x", b"3")'
    ctl 1 acl --default /
    zk 'zk.create("/own")'
}

@test "an application can use a tree that was restored through a mount once the tree has ACLs" {
    start
    zk 'zk.create("/app", b"1"); zk.create("/app/x", b"2"); zk.create("/app/x/y", b"3")'
    tar -C "$A" -cf "$T/tar" app
    rm -r "$A/app"
    tar -C "$A" -xf "$T/tar"
    zk 'denied(zk.set, "/app/x/y", b""); denied(zk.create, "/app/x/z")'
    grep -q 'event=refused_by_mode node=/app/x/y mode=0644 ' "$T/1/log"
    find "$A/app" -type d,f -exec setfattr -n user.znode.acl -v world:anyone:cdrwa {} +
    zk 'zk.set("/app/x", b"4"); zk.create("/app/x/z"); zk.delete("/app/x", recursive=True)'
}

@test "a client gets no events for nodes that it may not read or reach" {
    start
    py events "$SERVERS" "$A"
}

@test "an ACL set through the mount applies to ZooKeeper clients and can be read back" {
    start
    hash='jan:7Yo7FVqHwTLUrzKnQCBbzvwPsNo='
    echo x >"$A/f"
    setfattr -n user.znode.acl -v "world:anyone:r,digest:$hash:cdrwa" "$A/f"
    [ "$(acl "$A/f")" = "world:anyone:r,digest:$hash:cdrwa" ]
    zk 'denied(zk.set, "/f", b"y"); assert zk.get("/f")[0] == b"x\n"
assert zk.get_acls("/f")[1].aversion == 1'
    [ "$(ctl 1 acl /f)" = "world:anyone:r,digest:$hash:cdrwa" ]
    setfattr -x user.znode.acl "$A/f"
    [ "$(acl "$A/f")" = world:anyone:r ]
    zk 'denied(zk.set, "/f", b"y")'
    chmod o+w "$A/f"
    zk 'zk.set("/f", b"y")'
    ctl 1 acl --set ip:10.0.0.0/8:r /f
    [ "$(acl "$A/f")" = ip:10.0.0.0/8:r ]
    zk 'denied(zk.get, "/f")'
    ctl 1 acl --default /f
    [ "$(ctl 1 --json acl /f | jq -r .acl)" = world:anyone:cdrw ]
}

@test "an invalid ACL gives EINVAL, and a user who does not own the node gets EPERM" {
    start
    echo x >"$A/f"
    chmod 666 "$A/f"
    for bad in '' world world:anyone world:nobody:r world:anyone:z digest:jan:r ip:1.2.3:r auth::r; do
        run -1 setfattr -n user.znode.acl -v "$bad" "$A/f"
        says "Invalid argument"
        run -2 ctl 1 acl --set "$bad" /f
    done
    chmod 711 "$T"
    run -1 setpriv --reuid 1234 --regid 1234 --clear-groups \
        setfattr -n user.znode.acl -v world:anyone:r "$A/f"
    says "Operation not permitted"
    chown 1234 "$A/f"
    setpriv --reuid 1234 --regid 1234 --clear-groups \
        setfattr -n user.znode.acl -v world:anyone:r "$A/f"
    [ "$(acl "$A/f")" = world:anyone:r ]
}

@test "a node that a ZooKeeper client protects is not readable by all users of a mount" {
    start
    zk jan:secret '
zk.create("/open", b"o")
zk.create("/mine", b"m", acl=[JAN])
zk.create("/mine/below", b"b")
zk.create("/shown", b"s", acl=[JAN, READABLE])'
    zk 'denied(zk.get, "/mine"); denied(zk.create, "/mine/x"); zk.get("/shown")'
    [ "$(stat -c '%A %u' "$A/open")" = '-rw-r--r-- 0' ]
    [ "$(stat -c '%A %u' "$A/shown")" = '-rw-r--r-- 0' ]
    [ "$(stat -c '%A %u' "$A/mine")" = 'drwx------ 0' ]
    [ "$(cat "$A/mine/.znode-data")" = m ]
    [[ $(acl "$A/mine") == digest:jan:*=:cdrwa ]]
    [ "$(ctl 1 get /mine)" = m ]
    ctl 1 set /mine n
    [ "$(ctl 1 acl /mine)" = "$(acl "$A/mine")" ]
    zk jan:secret 'assert zk.get("/mine")[0] == b"n"
zk.set_acls("/mine", [OPEN])'
    sync "$A"
    [ "$(stat -c '%A' "$A/mine")" = drwxr-xr-x ]
    chmod 711 "$T"
    zk jan:secret 'zk.set_acls("/open", [JAN])'
    sync "$A"
    run -1 setpriv --reuid 1234 --regid 1234 --clear-groups cat "$A/open"
    says "Permission denied"
}

@test "new nodes of mounts and quorumctl get zk_default_acl" {
    start 'zk_default_acl = world:anyone:r'
    echo x >"$A/f"
    mkdir "$A/d"
    ctl 1 create /g y
    for name in f d g; do
        [ "$(acl "$A/$name")" = world:anyone:r ]
    done
    zk 'denied(zk.set, "/f", b"y"); denied(zk.create, "/d/x"); zk.get("/g")
zk.create("/own", b""); assert acl("/own") == "world:anyone:31"'
    setfattr -n user.znode.acl -v world:anyone:cdrwa "$A/f"
    zk 'zk.set("/f", b"y")'
    setfattr -x user.znode.acl "$A/f"
    [ "$(acl "$A/f")" = world:anyone:r ]
}

@test "with an open zk_default_acl no mode restricts clients, not even on older nodes" {
    start
    (umask 077 && mkdir "$A/d" && echo x >"$A/d/f")
    zk 'denied(zk.get, "/d/f")'
    restart_with '1i zk_default_acl = world:anyone:cdrwa'
    zk 'assert zk.get("/d/f")[0] == b"x\n"; zk.set("/d/f", b"y"); zk.create("/d/x"); zk.delete("/d/f")'
    [ "$(acl "$A/d")" = world:anyone:cdrwa ]
}

@test "an application keeps its access to nodes that are edited in a mount" {
    start
    zk app:pw "
zk.create('/open', b'v1')
zk.create('/own', b'v1', acl=[make_digest_acl('app', 'pw', all=True)])"
    local edits=(
        "sed -i s/1/2/"
        "sed -i.orig s/1/2/"
        "rsync --checksum $T/new"
        "rsync --checksum --backup $T/newer"
        "perl -pi~ -e s/1/2/"
        "replace"
        "back_up"
    )
    echo v3 >"$T/new"
    echo v4 >"$T/newer"
    replace() { cp "$1" "$1.tmp" && mv "$1.tmp" "$1"; }
    back_up() { mv "$1" "$1.old" && cp "$1.old" "$1" && rm "$1.old"; }
    for edit in "${edits[@]}"; do
        for f in open own; do
            sync "$A/$f"
            $edit "$A/$f"
        done
        zk app:pw "
for path in '/open', '/own':
    zk.get(path); zk.set(path, b'v1')"
        zk "denied(zk.get, '/own'); denied(zk.set, '/own', b'x')"
    done
    [ "$(stat -c %a "$A/own")" = 600 ]
}

@test "a client that sets the ACL that it has got opens nothing" {
    start "zk_super_digest = super:$(printf super:pw | openssl dgst -sha1 -binary | base64)"
    zk jan:secret 'zk.create("/own", b"x", acl=[JAN, READABLE]); zk.create("/open", b"x")'
    sync "$A"
    chmod 600 "$A/own" "$A/open"
    install -m 600 /dev/null "$A/private"
    echo x >"$A/public"
    zk super:pw 'for path in "/", "/own", "/open", "/private", "/public": zk.set_acls(path, zk.get_acls(path)[0])'
    zk 'for path in "/own", "/open", "/private": denied(zk.get, path)
zk.get("/public"); denied(zk.set, "/public", b""); denied(zk.delete, "/public")'
    zk jan:secret 'zk.set("/own", b"y")'
    sync "$A"
    [ "$(stat -c %a "$A"/{own,open,private,public} | xargs)" = '600 600 600 644' ]
}

@test "a restored snapshot keeps a file without an ACL in a directory with one" {
    start
    mkdir "$A/d"
    install -m 600 /dev/null "$A/d/f"
    ctl 1 acl --set sasl:app:cdrwa /d
    ctl 1 snapshot save "$T/snapshot"
    ctl 1 restore "$T/snapshot" /d /copy
    [ "$(ctl 1 acl /copy) $(ctl 1 acl /copy/f)" = 'sasl:app:cdrwa world:anyone:' ]
}
