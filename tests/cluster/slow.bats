#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Slow syncs, hanging disks and slow links make an ensemble slow, but do not stop it (docs/internals/consensus.md, "Slow
# disks and links"). The simulator's scenes try many more speeds. These tests cover what only real processes have.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/netns
load ../lib/slow_sync

start_on_slow_disks()
{
    [ -z "${QUORUMFS_SAN:-}" ] || skip "the library of the test must come first"
    build_slow_syncs
    export PREFIX=with_slow_syncs
    write_configs 3
    start_replicas
    find_roles
}

teardown()
{
    rm -f "$T"/[123]/sync
    cluster_teardown
}

has_text() { [ "$(<"$1")" = "$2" ]; }

synced_followers_are()
{
    local port
    exec {port}<>"/dev/tcp/127.0.0.1/${CLIENT_PORTS[$(leader)]}"
    printf mntr >&"$port"
    grep -qx "zk_synced_followers.$1" <&"$port"
}

term() { field term ctl "$1" --json status; }

@test "a leader is elected, and a client attaches at its first attempt, although each sync takes 1.2 s" {
    start_on_slow_disks
    sync_takes 1200 1 2 3
    kill_replica "$LEADER"
    wait_for 30 has_leader_but "$LEADER"
    mount_tree a "$OTHER"
    mkdir "$T/a/made"
    not grep "timed out while opening" "$T/a.log"
}

# The slow syncs leave little of the election timeout.
# bats test_tags=timed
@test "members transfer hands over only once, although the election takes more than three seconds" {
    start_on_slow_disks
    elections() { cat "$T"/[123]/log | grep -c "event=leader_change .*role=leader"; }
    before=$(elections)
    sync_takes 1700 1 2 3
    ctl "$LEADER" members transfer
    sync_takes 0 1 2 3
    ctl "$LEADER" create /after # This write would wait for a second handover.
    [ "$(elections)" = $((before + 1)) ]
}

@test "a replica whose disk hangs sends its clients away, says so, and serves again afterwards" {
    SETTINGS='zk_words = mntr' start_on_slow_disks
    ctl "$FOLLOWER" create /a old
    mount_tree both "$FOLLOWER"
    mkdir "$T/only"
    "${QUORUMFS_BIN:?}/quorumfs" -f "unix:$T/$FOLLOWER/sock" "$T/only" >>"$T/only.log" 2>&1 </dev/null 3>&- 8>&- &
    mount_comes only $!
    in_background quorumctl --server "$(servers "$FOLLOWER")" watch /a >"$T/watch"
    has_text "$T/both/a" old
    sync_takes -1 "$FOLLOWER"
    ctl "$OTHER" set /a new
    wait_for 30 has_text "$T/both/a" new
    mkdir "$T/both/more"
    logs "$FOLLOWER" "event=behind "
    wait_for 10 grep -qx "state replica behind" "$T/only/.quorumfs/status"
    # During an election the replica has no leader, but it must not offer its old state to new mounts.
    sync_takes 200 "$LEADER" "$OTHER"
    ctl "$OTHER" members transfer "$OTHER"
    sync_takes 0 "$LEADER" "$OTHER"
    not has_logged "$FOLLOWER" "event=serving_stale "
    fails 1 '*has not caught up*check its disk*' ctl "$FOLLOWER" --timeout 3 status
    ctl "$OTHER" set /a newer
    wait_for 20 grep -q /a "$T/watch"
    wait_for 20 synced_followers_are 1
    sync_takes 0 "$FOLLOWER"
    wait_for 20 serves "$FOLLOWER"
    wait_for 20 synced_followers_are 2
    wait_for 30 grep -qx "state ok" "$T/only/.quorumfs/status"
}

@test "a leader hands over to the voter with the highest priority" {
    write_configs 3
    for i in 1 2 3; do
        configure "$i" priority "$i"
    done
    start_replicas
    passes_to_3() { takes_lead 1 && ctl 1 members transfer && [ "$(leader_by 1)" = 3 ]; }
    wait_for 60 passes_to_3
}

# The slow links leave little of the lease.
# bats test_tags=timed
@test "a file of 1 MiB crosses slow links between replicas without an election or a lost lock" {
    start_netns_ensemble 3
    find_roles
    head -c 1000000 /dev/urandom >"$T/data"
    before=$(term "$LEADER")
    throttle 4mbit 1 2 3
    # The write takes four seconds, and the lease lasts three.
    ctl "$LEADER" lock --session-timeout 4 /lock -- quorumctl --server "unix:$T/$LEADER/sock" create /a - <"$T/data"
    [ "$(term "$LEADER")" = "$before" ]
}

# The slow link leaves little of the time that a mount waits for a pong.
# bats test_tags=timed
@test "a mount writes and reads a file of 1 MiB on a slow link, and stays with its replica" {
    HOSTS=1 start_netns_ensemble 2
    (umask 077 && ctl 1 key add web >"$T/key.web")
    head -c 1000000 /dev/urandom >"$T/data"
    ctl 1 create /b - <"$T/data"
    mount_at 3 a 10.77.0.1,10.77.0.2 "key=$T/key.web"
    throttle 6mbit 3
    cp "$T/data" "$T/a/a"
    cmp "$T/data" "$T/a/b"
    not grep replica_left "$T/a.log"
}
