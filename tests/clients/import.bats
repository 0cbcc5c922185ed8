# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl import and export between ZooKeeper 3.9 and quorumfs, node by node.

load ../lib/clients

SERVER_JARS=$ZOOKEEPER_JARS_39

# All tests share one server and one tree. The last tests kill the server.
setup_file()
{
    ensemble_setup
    ZOOKEEPER_OPTIONS+=(-Dzookeeper.authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider)
    start_zookeeper 1
    py_in_background migration build "$ZOOKEEPER" >"$T/build.log" 2>&1
    export BUILDER_PID=$!
    disown "$BUILDER_PID"
    wait_for 120 grep -qx built "$T/build.log"
    ln -s "$T/zookeeper1" "$BATS_FILE_TMPDIR/zookeeper"
    export ZOOKEEPER ZOOKEEPER_PID=${ZOOKEEPER_PIDS[1]}
    disown "$ZOOKEEPER_PID" # else bash reports its exit
}

teardown_file() { ensemble_teardown; }

setup()
{
    ensemble_setup
    start_with 1 'file_bytes_max = 4M'
    OURS=$SERVERS
    AUTH=(--auth digest:jan:secret)
}

# at_source STATEMENTS: runs the Python statements with a kazoo client that is connected to the ZooKeeper server.
at_source() { SERVERS=$ZOOKEEPER zk "$1"; }

# ctl_in_background ARGUMENT...: runs quorumctl; its pid is in CTL_PID, its output in $T/ctl.out and $T/ctl.err.
ctl_in_background()
{
    in_background "$QUORUMFS_BIN/quorumctl" --server "unix:$T/1/sock" "$@" >"$T/ctl.out" 2>"$T/ctl.err"
    CTL_PID=$!
}

# ctl_ends_with STATUS: waits for the background quorumctl and checks its exit status.
ctl_ends_with()
{
    local status=0
    wait "$CTL_PID" || status=$?
    cat "$T/ctl.out" "$T/ctl.err"
    [ "$status" = "$1" ]
}

# same_trees ADDRESS PATH ADDRESS PATH [stamps]: compares the dumps of two trees, $T/first and $T/second.
same_trees()
{
    py migration dump "$1" "$2" "${@:5}" >"$T/first"
    py migration dump "$3" "$4" "${@:5}" >"$T/second"
    [ "$(wc -l <"$T/first")" -gt 300 ]
    diff "$T/first" "$T/second"
}

# number KIND: prints the count of KIND (nodes, ephemeral nodes or ACLs) from the summary in $T/out.
number() { grep -oE "[0-9]+ $1" "$T/out" | cut -d' ' -f1; }

@test "a tree is the same, node by node, after an import from ZooKeeper and an export back" {
    ctl 1 import "${AUTH[@]}" "zk://$ZOOKEEPER/app" >"$T/out"
    [ "$(number 'ephemeral nodes')" = 4 ]
    same_trees "$ZOOKEEPER" /app "$OURS" /app stamps
    [ "$(number nodes | head -n 1)" = "$(wc -l <"$T/first")" ]
    [ "$(number ACLs)" = "$(grep -cv 'world:anyone:31 ' "$T/first")" ]
    [ "$(ctl 1 create -s --plain /app/queue/job-)" = /app/queue/job-0000000250 ]
    [ "$(ctl 1 create -s --plain /app/election/c-)" = /app/election/c-0000000003 ]
    ctl 1 export "${AUTH[@]}" /app "zk://$ZOOKEEPER/back/again"
    same_trees "$OURS" /app "$ZOOKEEPER" /back/again
}

@test "a whole tree is imported with its quotas, but without the system nodes" {
    local quota=/zookeeper/quota options own
    at_source "for name in '$quota/app', '$quota/held':
    zk.create(name + '/zookeeper_limits', b'count=100000,bytes=-1', makepath=True)
    zk.create(name + '/zookeeper_stats', b'count=5,bytes=5')"
    # An existing quota stays.
    ctl 1 create -p $quota/held/zookeeper_limits count=500,bytes=-1
    own="/zookeeper/config $quota/held/zookeeper_limits"
    for options in "" --merge; do
        # shellcheck disable=SC2086 # no word if there is none
        ctl 1 import "${AUTH[@]}" $options "zk://$ZOOKEEPER/" >"$T/out"
        grep "system nodes, which each ensemble maintains itself: $own\$" "$T/out"
        own=/zookeeper/config
        [ "$(ctl 1 get $quota/app/zookeeper_limits)" = count=100000,bytes=-1 ]
        [ "$(ctl 1 get $quota/held/zookeeper_limits)" = count=$([ -n "$options" ] && echo 100000 || echo 500),bytes=-1 ]
        py migration dump "$OURS" /app >"$T/first"
        [[ $(ctl 1 get $quota/app/zookeeper_stats) == "count=$(wc -l <"$T/first"),"* ]]
    done
    ctl 1 import --merge "zk://$ZOOKEEPER/zookeeper"
    ctl 1 import --merge --files "$BATS_FILE_TMPDIR/zookeeper/data" /
}

@test "a target that is not empty is refused; --merge changes only the nodes that differ" {
    ctl 1 import "${AUTH[@]}" "zk://$ZOOKEEPER/app" /to/app
    run -1 ctl 1 import "${AUTH[@]}" "zk://$ZOOKEEPER/app" /to/app
    says "import /to/app: the ensemble: the directory is not empty: the target is not empty: use --merge to copy into it anyway (NOT_EMPTY)"
    ctl 1 set /to/app/a/n000000 other
    ctl 1 acl --set world:anyone:r /to/app/b/n000001
    ctl 1 rm /to/app/size-3
    ctl 1 create --plain /to/app/own mine
    version=$(ctl 1 --json stat /to/app/size-2 | jq .version)
    ctl 1 --json import "${AUTH[@]}" --merge "zk://$ZOOKEEPER/app" /to/app >"$T/json"
    [ "$(jq -c '[.nodes, .changed, .complete, .dry_run]' "$T/json")" = '[1,2,true,false]' ]
    [ "$(ctl 1 get /to/app/own)" = mine ]
    [ "$(ctl 1 --json stat /to/app/size-2 | jq .version)" = "$version" ]
    ctl 1 rm /to/app/own
    # The node created here has advanced the sequence counter.
    same_trees "$ZOOKEEPER" /app "$OURS" /to/app || [ "$(diff "$T/first" "$T/second" | grep -c '^>')" = 1 ]
}

@test "--dry-run counts the same and changes nothing" {
    ctl 1 --json import "${AUTH[@]}" --dry-run "zk://$ZOOKEEPER/app" >"$T/dry"
    run -1 ctl 1 stat /app
    ctl 1 --json import "${AUTH[@]}" "zk://$ZOOKEEPER/app" >"$T/wet"
    jq -e -s '.[0] as $dry | .[1] as $wet | ["nodes", "bytes", "acls", "skipped_ephemerals"] |
        all($dry[.] == $wet[.] and $wet[.] > 0)' "$T/dry" "$T/wet"
    # Create two nodes that are too large for ZooKeeper. The first exceeds a packet by one byte, and the second exceeds
    # what the export reads.
    head -c 1048576 /dev/zero | ctl 1 create /app/large -
    ctl 1 create /app/larger ""
    head -c 1048577 /dev/zero | ctl 1 set /app/larger -
    for options in --dry-run --merge; do
        run -1 ctl 1 --json export "${AUTH[@]}" "$options" /app "zk://$ZOOKEEPER/other"
        says "export /app/large: left out: " "(FILE_TOO_BIG)"
        says "export /app/larger: left out: " "(FILE_TOO_BIG)"
        says '"left_out": 2'
        [[ $output == *"\"nodes\": $(jq .nodes "$T/wet")"* ]]
    done
}

@test "an import reports unreadable nodes and suggests --auth" {
    run -1 ctl 1 import "zk://$ZOOKEEPER/app"
    says "ZooKeeper: permission denied: no permission to read the node or its whole ACL: use --auth-file (ACCESS)"
    says "not complete; to continue, run the command again with --merge"
    ctl 1 import "${AUTH[@]}" --merge "zk://$ZOOKEEPER/app"
    same_trees "$ZOOKEEPER" /app "$OURS" /app
}

@test "nodes of SASL users keep their ACLs, and the import names the setting that they need" {
    at_source 'zk.create("/secured")
zk.create("/secured/kafka", b"k", acl=[make_acl("sasl", "kafka", all=True), READABLE])'
    run -0 ctl 1 import "zk://$ZOOKEEPER/secured" /secured
    says "1 nodes have ACLs that name SASL users or certificates: set zk_sasl_users"
    [ "$(ctl 1 acl /secured/kafka)" = sasl:kafka:cdrwa,world:anyone:r ]
}

@test "a path that is too long is left out, and all other nodes are imported" {
    at_source 'longest = "/long" + ("/" + "é" * 2047) * 3 + "/" + "é" * 2046 + "x"
for path in longest, longest + "/below", "/long/z":
    zk.create(path, b"x", makepath=True)'
    run -1 ctl 1 --json import "zk://$ZOOKEEPER/long"
    says "/below: left out: name or path too long (NAME_TOO_LONG)"
    says '"nodes": 6' '"left_out": 1'
    # A longer target path leaves less room for the imported paths.
    run -1 ctl 1 --json import --files "$BATS_FILE_TMPDIR/zookeeper/data" /long /deeper/long
    says '"nodes": 5' '"left_out": 1'
}

is_special()
{
    [ "$(ctl 1 --json stat "$1/container" | jq .container)" = true ]
    [ "$(ctl 1 --json stat "$1/mortal" | jq .ttl_ms)" = 3600000 ]
}

# An import can get containers, TTLs, and ACLs for which it has no password only from the server's files.
@test "the files of a ZooKeeper server can be imported, and a new server starts from exported files" {
    py migration special "$ZOOKEEPER"
    ctl 1 import --files "$BATS_FILE_TMPDIR/zookeeper/data" /app >"$T/out"
    same_trees "$ZOOKEEPER" /app "$OURS" /app stamps
    is_special /app
    [ "$(ctl 1 create -s --plain /app/queue/job-)" = /app/queue/job-0000000250 ]
    ctl 1 rm /app/queue/job-0000000250
    # This node is larger than ZooKeeper loads by default.
    ctl 1 create --plain /app/large ""
    head -c 3000000 /dev/urandom | ctl 1 set /app/large -
    ctl 1 export --files "$T/back" /app /again >"$T/out"
    grep '^1 nodes have a time to live: .*extendedTypesEnabled=true.*: /app/mortal$' "$T/out"
    ZOOKEEPER_OPTIONS+=("$(sed -n 's/^start ZooKeeper and its clients with //p' "$T/out")"
        -Dzookeeper.snapshot.compression.method=snappy)
    run -1 ctl 1 export --files "$T/back" /app
    says "export into a new directory"
    ctl 1 import --stale --files "$T/back" /again
    is_special /again
    zookeeper_config 1 1 "$(free_ports 1)"
    mv "$T/back/version-2" "$T/zookeeper1/data/"
    start_zookeeper_server 1
    address=127.0.0.1:$(sed -n 's/^clientPort=//p' "$T/zookeeper1/zoo.cfg")
    wait_for 60 zookeeper_serves "$address"
    same_trees "$OURS" /app "$address" /again stamps
    # Import a backup that consists of one compressed snapshot and no log.
    mkdir "$T/backup"
    cp "$T/zookeeper1/data/version-2/"snapshot.*.snappy "$T/backup"
    ctl 1 import --stale --files "$T/backup" /again /saved
    same_trees "$OURS" /app "$OURS" /saved stamps
}

@test "an import authenticates with the running server although other servers are down" {
    local proofs=()
    # Pass the maximum number of credentials. The client library receives them while it is still looking for a server.
    for i in {1..63}; do
        proofs+=(--auth "digest:$i:x")
    done
    # The import fails if any node is unreadable.
    ctl 1 import "${proofs[@]}" "${AUTH[@]}" "zk://127.0.0.1:1,127.0.0.1:2,127.0.0.1:3,$ZOOKEEPER/app"
    run -1 ctl 1 import --merge --auth digest "zk://$ZOOKEEPER/app"
    says "needs the form SCHEME:PROOF (INVALID)"
}

# nodes_at I N: replica I has more than N nodes, so the import is under way.
nodes_at() { [ "$(ctl "$1" status | awk '/^nodes / { print $2 }')" -gt "$2" ]; }

@test "an import that is interrupted says so and continues with --merge" {
    ctl_in_background --json import "${AUTH[@]}" "zk://$ZOOKEEPER/large"
    wait_for 30 nodes_at 1 300
    kill -INT "$CTL_PID"
    ctl_ends_with 1
    grep -q 'import: interrupted; to continue, run the command again with --merge' "$T/ctl.err"
    ctl 1 --json import "${AUTH[@]}" --merge "zk://$ZOOKEEPER/large" >"$T/json"
    ctl 1 --json import "${AUTH[@]}" --merge --dry-run "zk://$ZOOKEEPER/large" >"$T/dry"
    jq -e -s '. as [$first, $second, $dry] | $first.complete == false and $first.nodes > 0 and $second.complete and
        $second.unchanged == $first.nodes and $second.nodes + $second.unchanged == $dry.nodes' "$T/"{ctl.out,json,dry}
}

@test "an import completes although the leader of three replicas is killed in the middle" {
    stop_replica 1
    rm -r "$T/1"
    start_ensemble 3
    old=$(leader)
    in_background "$QUORUMFS_BIN/quorumctl" --server "$(servers "$old")" --json import "${AUTH[@]}" \
        "zk://$ZOOKEEPER/large" >"$T/out"
    wait_for 30 nodes_at "$old" 300
    kill_replica "$old"
    kill -0 $!
    wait $!
    ctl "$((old % 3 + 1))" --json import "${AUTH[@]}" --merge "zk://$ZOOKEEPER/large" >"$T/again"
    jq -e -s '.[0].complete and .[0].nodes > 2000 and .[1].unchanged == .[0].nodes and
        .[1].nodes + .[1].changed == 0' "$T/out" "$T/again"
    # The sequence counter shows that each node was created only once.
    [ "$(ctl "$((old % 3 + 1))" create -s --plain /large/a/n)" = /large/a/n0000000667 ]
}

@test "a client that was connected to ZooKeeper continues with quorumfs" {
    ctl 1 import "${AUTH[@]}" "zk://$ZOOKEEPER/app"
    py migration follow "$ZOOKEEPER" "$OURS"
}

@test "a client that is connected while an import raises the zxid keeps its session and its watches" {
    py migration stay "$OURS" "$QUORUMFS_BIN/quorumctl" --server "unix:$T/1/sock" import "${AUTH[@]}" \
        --zxid 0x10000000000 "zk://$ZOOKEEPER/app"
}

@test "wrong usage is reported" {
    for bad in zk:// zk://127.0.0.1:0/a zk://127.0.0.1/a/ 127.0.0.1:2181/a; do
        run -2 ctl 1 import "$bad"
        says "is not zk://HOST:PORT[,HOST:PORT]/PATH"
    done
    run -2 ctl 1 import --zxid none "zk://$ZOOKEEPER/app"
    run -1 ctl 1 import "zk://$ZOOKEEPER/none"
    says "import /none: ZooKeeper: no such node (NO_NODE)"
}

# This test stops the client that built the source tree, so all tests that need that client must come first.
@test "--follow copies changes and removals until the last client has left the source" {
    at_source 'for name in "ours", "data", "acl", "anew", "removed/below":
    zk.create(f"/live/{name}", name.encode(), makepath=True)'
    ctl_in_background import --follow "zk://$ZOOKEEPER/live"
    wait_for 30 ctl 1 stat /live/removed/below
    # Writes of clients that have already moved to quorumfs are kept.
    ctl 1 set /live/ours ours
    ctl 1 create --plain /live/new ours
    at_source 'zk.delete("/live/removed", recursive=True)
zk.set("/live/data", b"changed"); zk.set_acls("/live/acl", [READABLE])
zk.delete("/live/anew"); zk.create("/live/anew", b"made anew")
zk.create("/live/later/below", b"new", makepath=True)'
    wait_for 30 ctl 1 stat /live/later/below
    kill -0 "$CTL_PID"
    kill "$BUILDER_PID"
    ctl_ends_with 0
    [ "$(ctl 1 get /live/ours) $(ctl 1 get /live/new)" = "ours ours" ]
    run -1 ctl 1 stat /live/removed
    py migration dump "$ZOOKEEPER" /live stamps | grep -vE '^(/ours)?/ ' >"$T/first"
    py migration dump "$OURS" /live stamps | grep -vE '^(/ours|/new)?/ ' >"$T/second"
    [ "$(wc -l <"$T/first")" = 5 ]
    diff "$T/first" "$T/second"
}

@test "a source that dies in the middle gives a clear error" {
    ctl_in_background --timeout 8 import "${AUTH[@]}" "zk://$ZOOKEEPER/large"
    wait_for 30 nodes_at 1 300
    kill -9 "$ZOOKEEPER_PID"
    ctl_ends_with 1
    grep -q 'import: ZooKeeper: the connection is closed: no server answers (CLOSED)' "$T/ctl.err"
}

is_anew() { [ "$(ctl 1 get /app/a/n000000)" = anew ]; }

@test "--follow waits for a source that is down, and continues after its restart" {
    ln -s "$(readlink "$BATS_FILE_TMPDIR/zookeeper")" "$T/zookeeper1"
    signal_ours KILL "$ZOOKEEPER_PID"
    # An import with --follow keeps waiting after --timeout. An import without --follow fails at that point.
    ctl_in_background --timeout 5 import --follow "${AUTH[@]}" "zk://$ZOOKEEPER/app"
    wait_for 20 grep -q 'no server of the source answers; waiting for it' "$T/ctl.err"
    run -1 ctl 1 --timeout 6 import --merge "zk://$ZOOKEEPER/large"
    says "no server answers (CLOSED)"
    start_zookeeper_server 1
    wait_for 60 grep -q 'new, .* changed, 0 removed' "$T/ctl.err"
    kill -9 "${ZOOKEEPER_PIDS[1]}"
    start_zookeeper_server 1
    wait_for 60 at_source 'zk.set("/app/a/n000000", b"anew")'
    wait_for 60 is_anew
    # The import keeps running: the source's clients may still be reconnecting.
    kill -0 "$CTL_PID"
}
