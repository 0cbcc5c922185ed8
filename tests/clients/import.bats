# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl import and export between ZooKeeper 3.9 and quorumfs, node by node.

load ../lib/ensemble
load ../lib/zookeeper

SERVER_JARS=$ZOOKEEPER_JARS_39

# All tests share one server and one tree. The last tests kill the server.
setup_file()
{
    ensemble_setup
    ZOOKEEPER_OPTIONS+=(-Dzookeeper.authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider)
    start_zookeeper 1
    mkfifo "$T/hold"
    exec 9<>"$T/hold"
    "$PYTHON" -W ignore "$BATS_TEST_DIRNAME/moved.py" build "$ZOOKEEPER" \
        <"$T/hold" >"$T/built" 2>"$T/build.log" 3>&- 8>&- 9>&- &
    OTHERS+=($!)
    export BUILDER_PID=$!
    disown "$BUILDER_PID"
    wait_for 120 grep -q built "$T/built"
    ln -s "$T/zookeeper1" "$BATS_FILE_TMPDIR/zookeeper"
    export ZOOKEEPER ZOOKEEPER_PID=${ZOOKEEPER_PIDS[1]}
    disown "$ZOOKEEPER_PID" # else bash reports its exit
}

teardown_file() { ensemble_teardown; }

setup()
{
    ensemble_setup
    SETTINGS='file_bytes_max = 4M' start_ensemble 1
    OURS=127.0.0.1:${CLIENT_PORTS[1]}
    AUTH=(--auth digest:jan:secret)
}

teardown() { ensemble_teardown; }

moved() { timeout 120 "$PYTHON" -W ignore "$BATS_TEST_DIRNAME/moved.py" "$@"; }

# ctl_in_background ARGUMENTS...: runs quorumctl on replica 1; its pid is in CTL_PID, its output in $T/ctl.*.
ctl_in_background()
{
    "$QUORUMFS_BIN/quorumctl" --server "unix:$T/1/sock" "$@" \
        </dev/null >"$T/ctl.out" 2>"$T/ctl.err" 3>&- 8>&- &
    CTL_PID=$!
    OTHERS+=("$CTL_PID")
}

# same_trees A PATH B PATH [stamps]
same_trees()
{
    # shellcheck disable=SC2086 # no word if there is none
    moved dump ${5:-} "$1" "$2" "$T/first" "$3" "$4" "$T/second"
    [ -s "$T/first" ]
    diff "$T/first" "$T/second"
}

# number KIND: prints the summary's count of a kind: nodes, ephemeral nodes, ACLs.
number() { grep -oE "[0-9]+ $1" "$T/out" | cut -d' ' -f1; }

@test "a tree is the same, node by node, after an import from ZooKeeper and an export back" {
    ctl 1 import "${AUTH[@]}" "zk://$ZOOKEEPER/app" >"$T/out" 2>"$T/err"
    cat "$T/out" "$T/err" >&2
    [ "$(number 'ephemeral nodes')" = 4 ]
    same_trees "$ZOOKEEPER" /app "$OURS" /app stamps
    [ "$(number nodes | head -n 1)" = "$(wc -l <"$T/first")" ]
    [ "$(number ACLs)" = "$(grep -cv 'world:anyone:31 ' "$T/first")" ]
    [ "$(ctl 1 create -s --plain /app/queue/job-)" = /app/queue/job-0000000250 ]
    [ "$(ctl 1 create -s --plain /app/election/c-)" = /app/election/c-0000000003 ]
    ctl 1 export "${AUTH[@]}" /app "zk://$ZOOKEEPER/back/again" >"$T/out"
    cat "$T/out" >&2
    same_trees "$OURS" /app "$ZOOKEEPER" /back/again
}

@test "a whole tree is imported with its quotas, but without the system nodes" {
    local quota=/zookeeper/quota options own
    "$PYTHON" -W ignore - "$ZOOKEEPER" $quota <<'PYTHON'
import sys
from kazoo.client import KazooClient
zk = KazooClient(hosts=sys.argv[1])
zk.start(timeout=20)
for name in '/app', '/held':
    zk.create(sys.argv[2] + name + '/zookeeper_limits', b'count=100000,bytes=-1', makepath=True)
    zk.create(sys.argv[2] + name + '/zookeeper_stats', b'count=5,bytes=5')
zk.stop()
PYTHON
    # An existing quota stays.
    ctl 1 create -p $quota/held/zookeeper_limits count=500,bytes=-1
    own="/zookeeper/config $quota/held/zookeeper_limits"
    for options in "" --merge; do
        # shellcheck disable=SC2086 # no word if there is none
        ctl 1 import "${AUTH[@]}" $options "zk://$ZOOKEEPER/" >"$T/out"
        cat "$T/out" >&2
        grep "system nodes, which each ensemble maintains itself: $own\$" "$T/out"
        own=/zookeeper/config
        [ "$(ctl 1 get $quota/app/zookeeper_limits)" = count=100000,bytes=-1 ]
        [ "$(ctl 1 get $quota/held/zookeeper_limits)" = count=$([ -n "$options" ] && echo 100000 || echo 500),bytes=-1 ]
        moved dump "$OURS" /app "$T/first" "$OURS" /app "$T/second"
        [[ $(ctl 1 get $quota/app/zookeeper_stats) == "count=$(wc -l <"$T/first"),"* ]]
    done
    ctl 1 import --merge "zk://$ZOOKEEPER/zookeeper"
    ctl 1 import --merge --files "$BATS_FILE_TMPDIR/zookeeper/data" /
}

@test "a target that is not empty is refused; --merge changes only the nodes that differ" {
    ctl 1 import "${AUTH[@]}" "zk://$ZOOKEEPER/app" /to/app >"$T/out"
    run ctl 1 import "${AUTH[@]}" "zk://$ZOOKEEPER/app" /to/app
    [ "$status" = 1 ]
    [[ $output == *"import /to/app: the ensemble: the directory is not empty: the target is not empty: use --merge (NOT_EMPTY)"* ]]
    ctl 1 set /to/app/a/n000000 other
    ctl 1 acl --set world:anyone:r /to/app/b/n000001
    ctl 1 rm /to/app/size-3
    ctl 1 create --plain /to/app/own mine
    version=$(ctl 1 --json stat /to/app/size-2 | jq .version)
    ctl 1 --json import "${AUTH[@]}" --merge "zk://$ZOOKEEPER/app" /to/app >"$T/json"
    cat "$T/json" >&2
    [ "$(jq -c '[.nodes, .changed, .complete, .dry_run]' "$T/json")" = '[1,2,true,false]' ]
    [ "$(ctl 1 get /to/app/own)" = mine ]
    [ "$(ctl 1 --json stat /to/app/size-2 | jq .version)" = "$version" ]
    ctl 1 rm /to/app/own
    # The node created here has advanced the sequence counter.
    same_trees "$ZOOKEEPER" /app "$OURS" /to/app || [ "$(diff "$T/first" "$T/second" | grep -c '^>')" = 1 ]
}

@test "--dry-run counts the same and changes nothing" {
    ctl 1 --json import "${AUTH[@]}" --dry-run "zk://$ZOOKEEPER/app" >"$T/dry"
    run ctl 1 stat /app
    [ "$status" = 1 ]
    ctl 1 --json import "${AUTH[@]}" "zk://$ZOOKEEPER/app" >"$T/wet"
    jq -e -s '.[0] as $dry | .[1] as $wet | ["nodes", "bytes", "acls", "skipped_ephemerals"] |
        all($dry[.] == $wet[.] and $wet[.] > 0)' "$T/dry" "$T/wet"
    # Two nodes that are too large for ZooKeeper: one byte more than a packet, and more than the export reads.
    head -c 1048576 /dev/zero | ctl 1 create /app/large -
    ctl 1 create /app/larger ""
    head -c 1048577 /dev/zero | ctl 1 set /app/larger -
    local options
    for options in --dry-run --merge; do
        run ctl 1 --json export "${AUTH[@]}" "$options" /app "zk://$ZOOKEEPER/other"
        [ "$status" = 1 ]
        [[ $output == *"export /app/large: left out: "*"(FILE_TOO_BIG)"* ]]
        [[ $output == *"export /app/larger: left out: "*"(FILE_TOO_BIG)"* ]]
        [[ $output == *'"left_out": 2'* ]]
        [[ $output == *"\"nodes\": $(jq .nodes "$T/wet")"* ]]
    done
}

@test "an import reports unreadable nodes and suggests --auth" {
    run ctl 1 import "zk://$ZOOKEEPER/app"
    [ "$status" = 1 ]
    [[ $output == *"ZooKeeper: permission denied: no permission to read the node or its whole ACL: use --auth (ACCESS)"* ]]
    [[ $output == *"not complete; to continue, run the command again with --merge"* ]]
    ctl 1 import "${AUTH[@]}" --merge "zk://$ZOOKEEPER/app"
    same_trees "$ZOOKEEPER" /app "$OURS" /app
}

@test "nodes of SASL users keep their ACLs, and the import names the setting that they need" {
    "$PYTHON" -W ignore - "$ZOOKEEPER" <<'PYTHON'
import sys
from kazoo.client import KazooClient
from kazoo.security import make_acl
zk = KazooClient(hosts=sys.argv[1])
zk.start(timeout=20)
zk.ensure_path('/secured')
zk.create('/secured/kafka', b'k', acl=[make_acl('sasl', 'kafka', all=True), make_acl('world', 'anyone', read=True)])
zk.stop()
PYTHON
    run ctl 1 import "zk://$ZOOKEEPER/secured" /secured
    echo "$output"
    [ "$status" = 0 ]
    [[ $output == *"1 nodes are for users of SASL or certificates: set zk_sasl_users"* ]]
    [ "$(ctl 1 acl /secured/kafka)" = sasl:kafka:cdrwa,world:anyone:r ]
}

@test "a path that is too long is left out, and all other nodes are imported" {
    "$PYTHON" -W ignore - "$ZOOKEEPER" <<'PYTHON'
import sys
from kazoo.client import KazooClient
zk = KazooClient(hosts=sys.argv[1])
zk.start(timeout=20)
longest = '/long/' + 'é' * 2045
zk.create(longest, b'x', makepath=True)
zk.create(longest + '/below', b'x')
zk.create('/long/z', b'x')
zk.stop()
PYTHON
    run ctl 1 --json import "zk://$ZOOKEEPER/long"
    [ "$status" = 1 ]
    [[ $output == *"/below: left out: name or path too long (NAME_TOO_LONG)"* ]]
    [[ $output == *'"nodes": 3'*'"left_out": 1'* ]]
    # A longer target path leaves less room for the imported paths.
    run ctl 1 --json import --files "$BATS_FILE_TMPDIR/zookeeper/data" /long /deeper/long
    [ "$status" = 1 ]
    [[ $output == *'"nodes": 2'*'"left_out": 1'* ]]
}

is_special()
{
    [ "$(ctl 1 --json stat "$1/container" | jq .container)" = true ]
    [ "$(ctl 1 --json stat "$1/mortal" | jq .ttl_ms)" = 3600000 ]
}

# Only the files reveal containers, times to live, and ACLs without a password.
@test "the files of a ZooKeeper server can be imported, and a new server starts from exported files" {
    moved special "$ZOOKEEPER"
    ctl 1 import --files "$BATS_FILE_TMPDIR/zookeeper/data" /app >"$T/out" 2>"$T/err"
    cat "$T/out" "$T/err" >&2
    same_trees "$ZOOKEEPER" /app "$OURS" /app stamps
    is_special /app
    [ "$(ctl 1 create -s --plain /app/queue/job-)" = /app/queue/job-0000000250 ]
    ctl 1 rm /app/queue/job-0000000250
    # This node is larger than ZooKeeper loads by default.
    ctl 1 create --plain /app/large ""
    head -c 3000000 /dev/urandom | ctl 1 set /app/large -
    ctl 1 export --files "$T/back" /app /again >"$T/out"
    cat "$T/out" >&2
    grep '^1 nodes have a time to live: .*extendedTypesEnabled=true.*: /app/mortal$' "$T/out"
    ZOOKEEPER_OPTIONS+=("$(sed -n 's/^start ZooKeeper and its clients with //p' "$T/out")"
        -Dzookeeper.snapshot.compression.method=snappy)
    run ctl 1 export --files "$T/back" /app
    [ "$status" = 1 ]
    [[ $output == *"a server must start from a new folder"* ]]
    ctl 1 import --files "$T/back" /again
    is_special /again
    zookeeper_config 1 1 "$(free_ports 1)"
    mv "$T/back/version-2" "$T/zookeeper1/data/"
    start_zookeeper_server 1
    local address
    address=127.0.0.1:$(sed -n 's/^clientPort=//p' "$T/zookeeper1/zoo.cfg")
    wait_for 60 zookeeper_serves "$address"
    same_trees "$OURS" /app "$address" /again stamps
    # A backup: one packed snapshot, without a log.
    mkdir "$T/backup"
    cp "$T/zookeeper1/data/version-2/"snapshot.*.snappy "$T/backup"
    ctl 1 import --files "$T/backup" /again /saved
    same_trees "$OURS" /app "$OURS" /saved stamps
}

@test "an import authenticates with the running server although other servers are down" {
    local proofs=()
    # The maximum number of credentials: the library receives them while it still looks for a server.
    for i in {1..63}; do
        proofs+=(--auth "digest:$i:x")
    done
    # The import fails if any node is unreadable.
    ctl 1 import "${proofs[@]}" "${AUTH[@]}" "zk://127.0.0.1:1,127.0.0.1:2,127.0.0.1:3,$ZOOKEEPER/app"
    run ctl 1 import --merge --auth digest "zk://$ZOOKEEPER/app"
    [ "$status" = 1 ]
    [[ $output == *"--auth needs SCHEME:PROOF (INVALID)"* ]]
}

# nodes_at I N: replica I has more than N nodes, so the import is under way.
nodes_at() { [ "$(ctl "$1" status | awk '/^nodes / { print $2 }')" -gt "$2" ]; }

@test "an import that is interrupted says so and continues with --merge" {
    ctl_in_background --json import "${AUTH[@]}" "zk://$ZOOKEEPER/large"
    wait_for 30 nodes_at 1 300
    kill -INT "$CTL_PID"
    status=0
    wait "$CTL_PID" || status=$?
    cat "$T/ctl.out" "$T/ctl.err" >&2
    [ "$status" = 1 ]
    grep -q 'import: interrupted; to continue, run the command again with --merge' "$T/ctl.err"
    [ "$(jq .complete "$T/ctl.out")" = false ]
    before=$(jq .nodes "$T/ctl.out")
    [ "$before" -gt 0 ]
    ctl 1 --json import "${AUTH[@]}" --merge "zk://$ZOOKEEPER/large" >"$T/json"
    [ "$(jq .unchanged "$T/json")" = "$before" ]
    [ "$(jq .complete "$T/json")" = true ]
    [ "$(jq '.nodes + .unchanged' "$T/json")" = \
        "$(ctl 1 --json import "${AUTH[@]}" --merge --dry-run "zk://$ZOOKEEPER/large" | jq .nodes)" ]
}

@test "an import completes although the leader of three replicas is killed in the middle" {
    stop_replica 1
    rm -r "$T/1"
    start_ensemble 3
    local old
    old=$(leader)
    "$QUORUMFS_BIN/quorumctl" --server "$(servers "$old")" --json import "${AUTH[@]}" \
        "zk://$ZOOKEEPER/large" </dev/null >"$T/out" 2>"$T/err" 3>&- 8>&- &
    OTHERS+=($!)
    wait_for 30 nodes_at "$old" 300
    kill_replica "$old"
    kill -0 $!
    wait $!
    cat "$T/out" "$T/err" >&2
    ctl "$((old % 3 + 1))" --json import "${AUTH[@]}" --merge "zk://$ZOOKEEPER/large" >"$T/again"
    jq -e -s '.[0].complete and .[0].nodes > 2000 and .[1].unchanged == .[0].nodes and
        .[1].nodes + .[1].changed == 0' "$T/out" "$T/again"
    # Each node was created once.
    [ "$(ctl "$((old % 3 + 1))" create -s --plain /large/a/n)" = /large/a/n0000000667 ]
}

@test "a client that was connected to ZooKeeper continues with quorumfs" {
    ctl 1 import "${AUTH[@]}" "zk://$ZOOKEEPER/app"
    moved follow "$ZOOKEEPER" "$OURS"
}

@test "a client that is connected while an import raises the zxid keeps its session and its watches" {
    moved stay "$OURS" "$QUORUMFS_BIN/quorumctl" --server "unix:$T/1/sock" import "${AUTH[@]}" \
        --zxid 0x10000000000 "zk://$ZOOKEEPER/app"
}

@test "wrong usage is reported" {
    for bad in zk:// zk://127.0.0.1:0/a zk://127.0.0.1/a/ 127.0.0.1:2181/a; do
        run ctl 1 import "$bad"
        [ "$status" = 2 ]
        [[ $output == *"is not zk://HOST:PORT[,HOST:PORT]/PATH"* ]]
    done
    run ctl 1 import --zxid none "zk://$ZOOKEEPER/app"
    [ "$status" = 2 ]
    run ctl 1 import "zk://$ZOOKEEPER/none"
    [ "$status" = 1 ]
    [[ $output == *"import /none: ZooKeeper: no such node (NO_NODE)"* ]]
}

# This test ends the builder, the last client of the source, so the tests that need it come first.
@test "--follow copies changes and removals until the last client has left the source" {
    moved live "$ZOOKEEPER"
    ctl_in_background import --follow "zk://$ZOOKEEPER/live"
    wait_for 30 ctl 1 stat /live/removed/below
    # Writes of clients that have already moved to quorumfs are kept.
    ctl 1 set /live/ours ours
    ctl 1 create --plain /live/new ours
    moved change "$ZOOKEEPER"
    wait_for 30 ctl 1 stat /live/later/below
    kill -0 "$CTL_PID"
    kill "$BUILDER_PID"
    status=0
    wait "$CTL_PID" || status=$?
    cat "$T/ctl.out" "$T/ctl.err" >&2
    [ "$status" = 0 ]
    [ "$(ctl 1 get /live/ours) $(ctl 1 get /live/new)" = "ours ours" ]
    run ctl 1 stat /live/removed
    [ "$status" = 1 ]
    moved dump stamps "$ZOOKEEPER" /live "$T/theirs" "$OURS" /live "$T/mine"
    grep -vE '^(/ours)?/ ' "$T/theirs" >"$T/first"
    grep -vE '^(/ours|/new)?/ ' "$T/mine" >"$T/second"
    [ "$(wc -l <"$T/first")" = 5 ]
    diff "$T/first" "$T/second"
}

@test "a source that dies in the middle gives a clear error" {
    ctl_in_background --timeout 8 import "${AUTH[@]}" "zk://$ZOOKEEPER/large"
    wait_for 30 nodes_at 1 300
    kill -9 "$ZOOKEEPER_PID"
    status=0
    wait "$CTL_PID" || status=$?
    cat "$T/ctl.out" "$T/ctl.err" >&2
    [ "$status" = 1 ]
    grep -q 'import: ZooKeeper: the connection is closed: no server answers (CLOSED)' "$T/ctl.err"
}

set_anew()
{
    timeout 30 "$PYTHON" -W ignore - "$ZOOKEEPER" <<'PYTHON'
import sys
from kazoo.client import KazooClient
zk = KazooClient(hosts=sys.argv[1])
zk.start(timeout=20)
zk.set('/app/a/n000000', b'anew')
zk.stop()
PYTHON
}

is_anew() { [ "$(ctl 1 get /app/a/n000000)" = anew ]; }

@test "--follow waits for a source that is down, and continues after its restart" {
    ln -s "$(readlink "$BATS_FILE_TMPDIR/zookeeper")" "$T/zookeeper1"
    kill -9 "$ZOOKEEPER_PID" 2>/dev/null || true
    # --follow waits longer than --timeout, after which an import without --follow fails.
    ctl_in_background --timeout 5 import --follow "${AUTH[@]}" "zk://$ZOOKEEPER/app"
    wait_for 20 grep -q 'no server of the source answers; waiting for it' "$T/ctl.err"
    run ctl 1 --timeout 6 import --merge "zk://$ZOOKEEPER/large"
    [ "$status" = 1 ]
    [[ $output == *"no server answers (CLOSED)"* ]]
    start_zookeeper_server 1
    wait_for 60 grep -q 'new, .* changed, 0 removed' "$T/ctl.err"
    kill -9 "${ZOOKEEPER_PIDS[1]}"
    start_zookeeper_server 1
    wait_for 60 set_anew
    wait_for 60 is_anew
    # The import keeps running: the source's clients may still be reconnecting.
    kill -0 "$CTL_PID"
}
