#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl import and export between two quorumfs ensembles, without a ZooKeeper server.

load ../lib/cluster

setup()
{
    ensemble_setup
    start_ensemble 1
    local ports
    read -ra ports <<<"$(free_ports 2)"
    mkdir "$T/2"
    sed -e "s|$T/1/|$T/2/|" -e "s|^listen = .*|listen = 127.0.0.1:${ports[0]}|" \
        -e "s|^1 = .*|1 = 127.0.0.1:${ports[1]}|" -e "s|^id = .*|&\nzk_enforce_quota = true|" \
        "$T/1/conf" >"$T/2/conf"
    start_replica 2
    wait_for 20 takes_changes 2
}

zxid() { field "$1" ctl 2 --json stat "$2"; }

@test "a quota counts from the start of an import, and is enforced only after the import" {
    quota=/zookeeper/quota/app deep=/app/1/2/3/4/5/6/7/8
    ctl 1 create -p --plain $quota/zookeeper_limits "count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit=3"
    ctl 1 create --plain $quota/zookeeper_stats "count=0,bytes=0"
    ctl 1 create -p --plain $deep x
    for i in "" --merge; do
        ctl 2 import $i "zk://127.0.0.1:${CLIENT_PORTS[1]}/"
        [ "$(ctl 2 get $deep)" = x ]
    done
    [ "$(ctl 2 get $quota/zookeeper_stats)" = count=9,bytes=1 ]
    [ "$(ctl 2 get $quota/zookeeper_limits)" = "$(ctl 1 get $quota/zookeeper_limits)" ]
    [ "$(zxid czxid $quota/zookeeper_stats)" -lt "$(zxid czxid /app)" ]
    fails 1 '*(QUOTA)*' ctl 2 create /app/more
}

@test "a file with several names becomes several nodes, and the summary counts them" {
    mount_tree a 1
    mkdir "$T/a/x"
    echo 1 >"$T/a/x/one"
    ln "$T/a/x/one" "$T/a/x/two"
    echo 1 >"$T/a/x/other"
    ctl 1 --json export --files "$T/files" /x >"$T/out"
    is_true '.links_lost == 2 and [.examples.links_lost[].path] == ["/x/one", "/x/two"]' "$T/out"
}

@test "an import leaves out the nodes that describe ClickHouse Keeper, and says so" {
    for name in api_version feature_flags of_a_user; do
        ctl 1 create -p --plain "/keeper/$name" x
    done
    for target in / /chroot; do
        ctl 2 --json import "zk://127.0.0.1:${CLIENT_PORTS[1]}/" "$target" >"$T/out"
        is_true 'any(.examples.skipped_own[]; .path == "/keeper/feature_flags")' "$T/out"
        [ "$(ctl 2 ls "${target%/}/keeper")" = of_a_user ]
    done
}

@test "a dry run without a replica names the server and the reason, and reports no unknown outcome" {
    fails 1 "*no replica answers*$T/none: *" \
        quorumctl --server "unix:$T/none" --timeout 1 import --dry-run "zk://127.0.0.1:${CLIENT_PORTS[1]}/"
    [[ $output != *unknown* && $output != *--merge* ]]
}

@test "export --files leaves out the names that ZooKeeper does not allow, and keeps the others" {
    ctl 1 create -p --plain /x/good 1
    for name in $'caf\xe9' $'caf\xe8' $'bell\a' 🎉; do
        ctl 1 create --plain "/x/$name" 2
    done
    run -1 ctl 1 --json export --files "$T/files" /x
    [[ $output == *'"left_out": 4'* ]]
    ctl 2 import --files "$T/files" /x
    [ "$(ctl 2 ls /x)" = good ]
}
