# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Permissions of ZooKeeper clients: ACLs, and the modes of nodes created by mounts and quorumctl.

load ../lib/ensemble
load ../lib/zookeeper

setup()
{
    ensemble_setup
    umask 022
}

teardown() { ensemble_teardown; }

start()
{
    start_ensemble 1
    mount_tree a 1
    A=$T/a
    OURS=127.0.0.1:${CLIENT_PORTS[1]}
}

# zk [AUTH] STATEMENTS: runs Python statements with a kazoo client `zk`, authenticated as AUTH (USER:PASSWORD).
zk()
{
    local auth=
    if [ $# = 2 ]; then
        auth=$1
        shift
    fi
    timeout 60 "$PYTHON" -W ignore - "$OURS" "$auth" "$1" <<'PYTHON'
import sys
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError
from kazoo.security import make_acl, make_digest_acl
address, auth, statements = sys.argv[1:]
zk = KazooClient(hosts=address, auth_data=[('digest', auth)] if auth else None)
zk.start()
def acl(path):
    return ','.join(f'{a.id.scheme}:{a.id.id}:{a.perms}' for a in zk.get_acls(path)[0])
def refused(what, *args, **more):
    try:
        what(*args, **more)
    except NoAuthError:
        return True
    return False
exec(statements)
zk.stop()
PYTHON
}

acl() { getfattr --absolute-names --only-values -n user.znode.acl "$1"; }

@test "for every mode a client has the same rights as the user nobody on the mount" {
    start
    chmod 711 "$T"
    timeout 200 "$PYTHON" -W ignore "$BATS_TEST_DIRNAME/modes.py" "$OURS" "$A" ${MODES:+"$MODES"}
}

@test "the mode of a node from a mount or quorumctl applies to clients until the node gets an ACL" {
    start
    (umask 077 && echo secret >"$A/f" && mkdir "$A/d" && echo x >"$A/d/f")
    echo text >"$A/g"
    ctl 1 create --mode 600 --plain /p secret
    [ "$(stat -c %a "$A/p")" = 600 ]
    for node in f g p; do # shows the ACL that was set, and none was
        [ "$(acl "$A/$node") $(ctl 1 acl "/$node")" = "world:anyone:cdrwa world:anyone:cdrwa" ]
    done
    [ "$(ctl 1 --json acl /g | jq .of_mode)" = true ]
    zk jan:secret 'assert acl("/g") == "world:anyone:31" and zk.get("/g")[0] == b"text\n"
for path in "/f", "/d", "/p":
    assert refused(zk.get, path) and refused(zk.get_acls, path) and refused(zk.set, path, b"")
assert refused(zk.exists, "/d/f") and refused(zk.create, "/d/x") and refused(zk.delete, "/d/f")
assert refused(zk.set, "/g", b"") and refused(zk.set_acls, "/g", [make_acl("world", "anyone", all=True)])
assert refused(zk.delete, "/g") and zk.exists("/f")'
    # An ACL for one user grants nothing to others, not even below the node.
    hash=$(printf jan:secret | openssl dgst -sha1 -binary | base64)
    setfattr -n user.znode.acl -v "digest:jan:$hash:r" "$A/d"
    chmod 644 "$A/d/f"
    zk jan:secret 'assert zk.get("/d/f")[0] == b"x\n"; assert refused(zk.create, "/d/x")'
    zk 'assert refused(zk.get, "/d/f"); assert refused(zk.exists, "/d/nothing")'
    for node in f d; do
        setfattr -n user.znode.acl -v world:anyone:cdrwa "$A/$node"
    done
    zk 'zk.set("/f", b"y"); zk.create("/d/x"); zk.delete("/d/f")'
    setfattr -x user.znode.acl "$A/f"
    zk 'assert refused(zk.get, "/f")'
}

@test "clients keep access to their own nodes anywhere, and remove only their own nodes in the root" {
    start
    mkdir "$A/made" "$A/open"
    chmod 777 "$A/open"
    zk 'zk.create("/app", b"1"); zk.create("/app/x", b"2"); zk.create("/open/x")
zk.set_acls("/", [make_acl("world", "anyone", all=True)]); zk.set("/", b"")
assert refused(zk.delete, "/made"); assert refused(zk.create, "/made/x")'
    chmod 600 "$A/app" # applies only to users of mounts
    mkdir "$A/app/closed"
    echo y >"$A/app/file"
    chmod 700 "$A/app/closed"
    zk 'assert zk.get("/app/x")[0] == b"2" and zk.get("/app/file")[0] == b"y\n"
assert refused(zk.create, "/app/closed/x")'
    chmod 700 "$A" # clients keep their own nodes; all others are closed
    zk 'zk.set("/app/x", b"3"); zk.create("/app2"); zk.delete("/app2")
assert refused(zk.get, "/app/file"); assert refused(zk.get, "/made"); assert zk.exists("/none") is None'
    chmod 777 "$A"
    zk 'zk.delete("/made")'
    chmod 1777 "$A"
    mkdir "$A/made"
    zk 'assert refused(zk.delete, "/made"); zk.delete("/app/x")'
}

@test "clients can close the root with an ACL, as in ZooKeeper, but gain no rights by it" {
    start
    echo x >"$A/f"
    zk 'zk.create("/other", b"1"); zk.create("/other/x")'
    zk jan:secret '
zk.set_acls("/", [make_digest_acl("jan", "secret", all=True), make_acl("world", "anyone", read=True)])
zk.create("/app"); assert refused(zk.delete, "/f")'
    zk 'assert refused(zk.create, "/own") and refused(zk.delete, "/app") and refused(zk.set, "/", b"")
assert "app" in zk.get_children("/")
zk.set("/other/x", b"2"); zk.create("/other/y"); zk.create("/app/x")'
    echo y >"$A/g" # The ACL does not apply to mounts.
    chmod 700 "$A"
    zk jan:secret 'assert refused(zk.get_children, "/") and refused(zk.get, "/f"); zk.create("/app/y")'
    chmod 755 "$A"
    zk jan:secret 'zk.set_acls("/", [make_digest_acl("jan", "secret", all=True)])'
    zk 'assert refused(zk.get_children, "/") and refused(zk.exists, "/"); assert zk.get("/f")[0] == b"x\n"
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
    zk 'assert refused(zk.set, "/app/x/y", b""); assert refused(zk.create, "/app/x/z")'
    grep -q 'event=refused_by_mode node=/app/x/y mode=0644 ' "$T/1/log"
    find "$A/app" -type d,f -exec setfattr -n user.znode.acl -v world:anyone:cdrwa {} +
    zk 'zk.set("/app/x", b"4"); zk.create("/app/x/z"); zk.delete("/app/x", recursive=True)'
}

@test "a client gets no events for nodes that it may not read or reach" {
    start
    mkdir "$A/seen" "$A/closed"
    chmod 700 "$A/closed"
    PYTHONPATH=$BATS_TEST_DIRNAME timeout 60 "$PYTHON" -W ignore - "$OURS" "$A" <<'PYTHON'
import os, sys
import jute
from kazoo.client import KazooClient
zk = KazooClient(sys.argv[1])
at = sys.argv[2]
zk.start()
watcher = jute.Connection(sys.argv[1])
watcher.connect()
watcher.send(1, 'addWatch', jute.encode(jute.REQUESTS['addWatch'], ('/', 1))) # and all below
assert watcher.receive()[0]['err'] == 0

def write(path, mode=0o644):
    with open(os.open(at + path, os.O_WRONLY | os.O_CREAT, mode), 'w') as file:
        file.write('x')

def rename(old, new):
    os.rename(at + old, at + new)

def event():
    header, body = watcher.receive()
    assert header['xid'] == jute.XID_EVENT
    found = jute.Decoder(body).get(jute.EVENT)
    return ['', 'created', 'deleted', 'changed'][found['type']] + ' ' + found['path']

def expect(*expected):
    """These events, and no others."""
    zk.create('/mark')
    zk.delete('/mark')
    found = [event()]
    while found[-1] != 'deleted /mark':
        found.append(event())
    assert found[:-2] == list(expected), found

write('/closed/a')
write('/seen/secret', 0o600)
expect()
write('/seen/a')
expect('created /seen/a', 'changed /seen/a')
rename('/seen/a', '/closed/b')
expect('deleted /seen/a')
os.unlink(at + '/closed/b')
write('/seen/b', 0o600)
write('/seen/c')
expect('created /seen/c', 'changed /seen/c')
rename('/seen/c', '/seen/b')
expect('deleted /seen/c', 'created /seen/b')
os.chmod(at + '/seen', 0o700)
os.unlink(at + '/seen/b')
expect()
watcher.close()
zk.stop()
PYTHON
}

@test "an ACL set through the mount applies to ZooKeeper clients and can be read back" {
    start
    hash='jan:7Yo7FVqHwTLUrzKnQCBbzvwPsNo='
    echo x >"$A/f"
    setfattr -n user.znode.acl -v "world:anyone:r,digest:$hash:cdrwa" "$A/f"
    [ "$(acl "$A/f")" = "world:anyone:r,digest:$hash:cdrwa" ]
    zk 'assert refused(zk.set, "/f", b"y"); assert zk.get("/f")[0] == b"x\n"
assert zk.get_acls("/f")[1].aversion == 1'
    [ "$(ctl 1 acl /f)" = "world:anyone:r,digest:$hash:cdrwa" ]
    setfattr -x user.znode.acl "$A/f"
    [ "$(acl "$A/f")" = world:anyone:cdrwa ]
    zk 'assert refused(zk.set, "/f", b"y")'
    chmod o+w "$A/f"
    zk 'zk.set("/f", b"y")'
    ctl 1 acl --set ip:10.0.0.0/8:r /f
    [ "$(acl "$A/f")" = ip:10.0.0.0/8:r ]
    zk 'assert refused(zk.get, "/f")'
    ctl 1 acl --default /f
    [ "$(ctl 1 --json acl /f | jq -r .acl)" = world:anyone:cdrwa ]
}

@test "an invalid ACL gives EINVAL, and a user who does not own the node gets EPERM" {
    start
    echo x >"$A/f"
    chmod 666 "$A/f"
    for bad in '' world world:anyone world:nobody:r world:anyone:z digest:jan:r ip:1.2.3:r auth::r; do
        run setfattr -n user.znode.acl -v "$bad" "$A/f"
        [ "$status" = 1 ]
        [[ $output == *"Invalid argument"* ]]
        run ctl 1 acl --set "$bad" /f
        [ "$status" = 2 ]
    done
    chmod 711 "$T"
    run setpriv --reuid 1234 --regid 1234 --clear-groups \
        setfattr -n user.znode.acl -v world:anyone:r "$A/f"
    [ "$status" = 1 ]
    [[ $output == *"Operation not permitted"* ]]
    chown 1234 "$A/f"
    setpriv --reuid 1234 --regid 1234 --clear-groups \
        setfattr -n user.znode.acl -v world:anyone:r "$A/f"
    [ "$(acl "$A/f")" = world:anyone:r ]
}

@test "a node that a ZooKeeper client protects is not readable by all users of a mount" {
    start
    zk jan:secret '
mine = make_digest_acl("jan", "secret", all=True)
zk.create("/open", b"o")
zk.create("/mine", b"m", acl=[mine])
zk.create("/mine/below", b"b")
zk.create("/shown", b"s", acl=[mine, make_acl("world", "anyone", read=True)])'
    zk 'assert refused(zk.get, "/mine"); assert refused(zk.create, "/mine/x"); zk.get("/shown")'
    [ "$(stat -c '%A %u' "$A/open")" = '-rw-r--r-- 0' ]
    [ "$(stat -c '%A %u' "$A/shown")" = '-rw-r--r-- 0' ]
    [ "$(stat -c '%A %u' "$A/mine")" = 'drwx------ 0' ]
    [ "$(cat "$A/mine/.znode-data")" = m ]
    [[ $(acl "$A/mine") == digest:jan:*=:cdrwa ]]
    [ "$(ctl 1 get /mine)" = m ]
    ctl 1 set /mine n
    [ "$(ctl 1 acl /mine)" = "$(acl "$A/mine")" ]
    zk jan:secret 'assert zk.get("/mine")[0] == b"n"
zk.set_acls("/mine", [make_acl("world", "anyone", all=True)])'
    sync "$A"
    [ "$(stat -c '%A' "$A/mine")" = drwxr-xr-x ]
    chmod 711 "$T"
    zk jan:secret 'zk.set_acls("/open", [make_digest_acl("jan", "secret", all=True)])'
    sync "$A"
    run setpriv --reuid 1234 --regid 1234 --clear-groups cat "$A/open"
    [ "$status" = 1 ]
    [[ $output == *"Permission denied"* ]]
}

@test "new nodes of mounts and quorumctl get zk_default_acl" {
    write_configs 1
    sed -i '1i zk_default_acl = world:anyone:r' "$T/1/conf"
    start_replica 1
    wait_for 10 serves 1
    mount_tree a 1
    A=$T/a
    OURS=127.0.0.1:${CLIENT_PORTS[1]}
    echo x >"$A/f"
    mkdir "$A/d"
    ctl 1 create /g y
    for name in f d g; do
        [ "$(acl "$A/$name")" = world:anyone:r ]
    done
    zk 'assert refused(zk.set, "/f", b"y"); assert refused(zk.create, "/d/x"); zk.get("/g")
zk.create("/own", b""); assert acl("/own") == "world:anyone:31"'
    setfattr -n user.znode.acl -v world:anyone:cdrwa "$A/f"
    zk 'zk.set("/f", b"y")'
    setfattr -x user.znode.acl "$A/f"
    [ "$(acl "$A/f")" = world:anyone:r ]
}

@test "with an open zk_default_acl no mode restricts clients, not even on older nodes" {
    start
    (umask 077 && mkdir "$A/d" && echo x >"$A/d/f")
    zk 'assert refused(zk.get, "/d/f")'
    stop_replica 1
    sed -i '1i zk_default_acl = world:anyone:cdrwa' "$T/1/conf"
    start_replica 1
    wait_for 10 serves 1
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
    assert not refused(zk.get, path), path
    assert not refused(zk.set, path, b'v1'), path"
        zk "assert refused(zk.get, '/own') and refused(zk.set, '/own', b'x')"
    done
    [ "$(stat -c %a "$A/own")" = 600 ]
}
