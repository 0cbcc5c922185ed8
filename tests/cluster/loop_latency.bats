#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# A replica serves one request at a time, so no turn of its event loop should take 20 ms of processor time, whatever
# clients do. Beside other tests the limit is 50 ms (turns.bash). For a long run of the last test, set SESSIONS=9000
# PING_SECONDS=10.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/turns
load ../lib/zookeeper # PYTHON

SETTINGS=$'jute_maxbuffer = 64M\nzk_connections_max = 0\nzk_words = *'
PREFIX=with_turns

setup_file()
{
    [[ -z ${QUORUMFS_SAN:-} && $QUORUMFS_BIN != */coverage/* ]] || skip "instrumented code takes time of its own"
    write_turns_library
}

# Each test has its own replica: a start is cheaper than the removal of a large tree.
setup()
{
    ensemble_setup
    start_ensemble 1
}

rewrite()
{
    cp "$T/source" "$T/a/f"
    cmp "$T/source" "$T/b/f"
}

write_and_remove()
{
    rewrite
    rm "$T/a/f"
    ctl 1 sync
}

@test "turns stay short while a large file is written, overwritten, read by another host and removed" {
    mount_tree a 1
    mount_tree b 1
    head -c 24M /dev/urandom >"$T/source"
    rewrite
    turns_stay_short write_and_remove
}

load_replica() { "$PYTHON" -S "$BATS_TEST_DIRNAME/turns.py" "127.0.0.1:${CLIENT_PORTS[1]}" "$@"; }

# Runs a load that needs preparation. The measurement starts when its clients are ready.
load_prepared()
{
    coproc LOAD { load_replica "$@"; }
    read -r -u "${LOAD[0]}"
    turns_begin
    echo >&"${LOAD[1]}"
    wait "$LOAD_PID"
}

transaction()
{
    load_replica transaction 10000
    ctl 1 rm -r /
}

@test "turns stay short while a transaction creates 10,000 nodes, and while rm -r removes them" {
    turns_stay_short transaction
}

@test "turns stay short while a session lists its 3,000 nodes and ends" {
    turns_stay_short load_replica ephemerals 3000
}

@test "turns stay short while a hundred nodes change at once, each watched by a hundred clients" {
    turns_stay_short load_prepared watches 100
}

@test "turns stay short while a transaction changes a thousand nodes, each watched by a hundred clients" {
    turns_stay_short load_prepared changes 100
}

@test "turns stay short while a client reads 24 MiB that keep changing" {
    turns_stay_short load_prepared large 24
}

large_node() { ctl 1 create /node && head -c 1M /dev/zero | ctl 1 set /node -; }
flood_reads() { "$QUORUMFS_TESTS/cluster/flood" "unix:$T/1/sock" read /node 0 "$@"; }

@test "turns stay short while clients queue thousands of large reads" {
    large_node
    turns_stay_short flood_reads 10 1
}

@test "turns stay short while 200 ZooKeeper clients queue large reads" {
    large_node
    turns_stay_short load_prepared readers 200
}

reader_session() { ctl 1 --json session ls | jq '.[] | select(.program != "quorumctl").id' | grep .; }

kill_reader()
{
    flood_reads 1 3 &
    wait_for 10 reader_session
    sleep 0.3 # duration: the reads pile up
    ctl 1 session kill "$(reader_session)"
    wait $!
}

@test "turns stay short when a session with thousands of queued large reads is killed" {
    large_node
    turns_stay_short kill_reader
}

@test "turns stay short while a hundred clients send 20,000 pings at once" {
    turns_stay_short load_prepared pings 100
}

@test "turns stay short while clients disconnect with 20,000 writes in flight" {
    turns_stay_short load_prepared leave 20
}

@test "turns stay short during mntr, cons, stat, dump, wchs and wchc with 300 connections" {
    turns_stay_short load_prepared words 300
}

@test "turns stay short while a session with 1,200 locks ends" {
    turns_stay_short "$QUORUMFS_TESTS/bench/bench_locks" "$(servers)" flock 600
}

no_staging_place() { ! ctl 1 ls / | grep -F .quorumctl-restore; }

# Restores /fill from the snapshot, and waits until the replaced tree is removed.
restore()
{
    ctl 1 restore --replace "$T/snapshot" /fill
    wait_for 30 no_staging_place
}

@test "turns stay short while a directory of 10,000 files, one of them large, is restored" {
    fill_tree 10000
    mount_tree a 1
    head -c 24M /dev/urandom >"$T/source"
    cp "$T/source" "$T/a/fill/large"
    ctl 1 snapshot save "$T/snapshot"
    inode=$(stat -c %i "$T/a/fill/large")
    turns_stay_short restore
    cmp "$T/source" "$T/a/fill/large"
    [ "$(stat -c %i "$T/a/fill/large")" != "$inode" ]
}

# Makes sessions send pings at a fixed rate, regardless of how fast the replica answers. The measurement starts when all
# sessions are connected.
ping()
{
    coproc LOAD {
        "$QUORUMFS_TESTS/bench/bench_pings" "${CLIENT_PORTS[1]}" "${SESSIONS:-1000}" "${PINGS:-80000}" "${PING_SECONDS:-1}"
    }
    local from=${LOAD[0]} pid=$LOAD_PID figures
    exec {from}<&"$from"
    read -r -u "$from"
    turns_begin
    echo >&"${LOAD[1]}"
    read -r -u "$from" figures
    echo "# $figures" >&3
    wait "$pid"
}

# Tagged `timed`, because on a busy machine the first sessions would expire before the last one is connected.
# bats test_tags=timed
@test "turns stay short while sessions send 80,000 pings a second" {
    turns_stay_short ping
}
