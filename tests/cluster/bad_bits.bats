#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# A bad bit is found, stays on its disk, and is repaired (docs/internals/consensus.md, "Corruption" and "Scrubs").

load ../lib/cluster

# shellcheck disable=SC2034 # write_configs reads it
SETTINGS=$SMALL_SEGMENTS
printf -v LARGE 'large-%09000d' 0

# spoil TEXT FILE...: flips a bit of the text in each of these files that has it.
spoil()
{
    local places file offset
    places=$(grep -aboHF -m 1 -e "$@")
    while IFS=: read -r file offset _; do
        flip_bit "$file" "$offset"
    done <<<"$places"
}

# spoil_entry I [INDEX]: flips a bit in the group of this entry, or in the last group. The log has one segment.
spoil_entry()
{
    local files=("$T/$1"/data/log/*.log) offset
    offset=$(python3 -IS - "${files[0]}" "${2:-inf}" <<'PYTHON'
import struct, sys
data = open(sys.argv[1], 'rb').read()
start = 512
while size := struct.unpack_from('>I', data, start + 16)[0]:
    if struct.unpack_from('>Q', data, start + 24)[0] <= float(sys.argv[2]):
        found = start
    start += size
print(found + 60)
PYTHON
    )
    flip_bit "${files[0]}" "$offset"
}

# Makes /large, whose data is in a blob file, and /dir/small among many siblings. A scrub flushes all stores.
store_files()
{
    ctl 1 create /large "$LARGE"
    ctl 1 create /other intact
    mkdir "$T/dir"
    printf '%02000d' {1..60} | split -b 2000 - "$T/dir/"
    echo small-text >"$T/dir/small"
    ctl 1 put -r "$T/dir" /dir >/dev/null
    ctl 1 verify
}

spoil_large() { spoil large-0 "$T/$1"/data/store/*.blob; }
spoil_small() { spoil small-text "$T/$1"/data/store/*.sst; }
health_has() { gives "any(.health.reasons[]; .kind == \"$2\" and .member == $3)" ctl "$1" --timeout 1 --json status; }

# is_repaired I: the process of this replica installs a snapshot, and keeps its identity.
is_repaired()
{
    wait_for 40 has_logged "$1" event=snapshot_installed
    wait_for 20 takes_changes "$1"
    wait_for 20 gives '.health.state == "works"' ctl "$1" --json status
    ctl "$1" verify
    holds /large "$LARGE" "$1"
    not has_logged "$1" event=store_dropped
}

@test "verify passes only if all members are there; the rows that one keeps for its readers do not count" {
    start_ensemble 3
    store_files
    ctl 1 rm /large
    restart_replica 2
    wait_for 20 gives '.health.state == "works"' ctl 2 --json status
    gives '[.members[].result] == ["intact", "intact", "intact"] and ([.members[].hash] | unique | length) == 1' ctl 2 --json verify
    fails 1 '*NOT_ADMIN*' remote verify
    stop_replica 3
    fails 1 '*member 3 cannot be reached*' ctl 1 verify
}

@test "other rows with good checksums are reported, and nothing is repaired" {
    start_ensemble 3
    store_files
    stop_replica 3
    "$QUORUMFS_TESTS/cluster/diverge" "$T/3/data/store"
    revive 3
    wait_for 20 gives '.health.state == "works"' ctl 1 --json status
    fails 1 '*member 3 has good checksums but other rows*' ctl 1 verify
    health_has 1 differs 3
    not health_has 1 differs 1
    not has_logged 3 event=snapshot_
}

@test "a scrub finds a bad bit of the leader, which hands over and repairs itself" {
    start_ensemble 3
    store_files
    find_roles
    spoil_large "$LEADER"
    run ctl "$FOLLOWER" verify # The repair can end before its last poll.
    logs "$LEADER" event=damaged_hands_over
    is_repaired "$LEADER"
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a rebuilt replica refuses a damaged snapshot, and gets a good one" {
    start_ensemble 3
    store_files
    outrun_the_log
    wait_for 20 takes_lead 1
    spoil_large 1
    wipe 3
    start_replica 3
    logs 1 'event=damaged '
    is_repaired 1
    holds /large "$LARGE" 3
    [ "$(grep -c event=snapshot_installed "$T/3/log")" -eq 1 ]
}

@test "a single replica fails the damaged reads, serves the rest, and remembers the damage" {
    start_ensemble 1
    store_files
    stop_replica 1
    spoil_large 1
    revive 1
    fails 1 '*CORRUPT*' ctl 1 get /large
    fails 1 '*CORRUPT*' ctl 1 snapshot save "$T/backup"
    [ ! -e "$T/backup" ]
    fails 1 '*member 1 has a damaged store*' ctl 1 verify
    ctl 1 set /other new
    kill_replica 1
    revive 1
    health_has 1 damaged 1
    prints new ctl 1 get /other
}

@test "a damaged name is never taken for a missing one" {
    start_ensemble 1
    store_files
    stop_replica 1
    spoil_small 1
    revive 1
    fails 1 '*CORRUPT*' ctl 1 stat /dir/small
    fails 1 '*CORRUPT*' ctl 1 ls /dir
    prints intact ctl 1 get /other
    fails 1 '*CORRUPT*' ctl 1 create /dir/small x
    ctl 1 set /other new
}

@test "a single replica stops at an entry that needs a damaged row" {
    start_ensemble 1
    store_files
    ctl 1 set /dir/small new
    kill_replica 1
    spoil_small 1
    start_replica 1
    exits_with 1 1
    has_logged 1 'restore a backup'
}

@test "a replica that cannot apply an entry is repaired without a supervisor" {
    start_ensemble 3
    store_files
    stop_replica 2
    spoil_small 2
    revive 2
    ctl 1 set /dir/small new
    logs 2 event=store_unusable
    is_repaired 2
    prints new ctl 2 get /dir/small
}

@test "a store that does not open stays untouched until a peer is there, also twice in a row on an idle ensemble" {
    start_ensemble 3
    store_files
    for file in 'MANIFEST-*' CURRENT; do
        end_replicas
        : >"$T/2/log"
        # shellcheck disable=SC2086 # a pattern
        flip_bit "$T"/2/data/store/$file 12
        before=$(cksum "$T"/2/data/store/*.{sst,blob})
        start_replica 2
        wait_for 20 health_has 2 damaged 2
        prints "$before" cksum "$T"/2/data/store/*.{sst,blob}
        start_replica 1
        start_replica 3
        is_repaired 2
    done
}

@test "damaged replicas without a good peer keep serving, and repair themselves when one comes" {
    start_ensemble 3
    store_files
    stop_replica 3
    spoil_large 1
    spoil_large 2
    fails 1 '*member 1 has a damaged store*member 2 has a damaged store*' ctl 1 verify
    ctl 1 set /other new
    holds /other new 1 2
    start_replica 3
    wait_for 40 has_logged 2 event=snapshot_installed
    is_repaired 1
    holds /other new 1 2 3
}

@test "a single replica starts with bad bits in entries that its store holds, and keeps the later ones" {
    start_ensemble 1
    store_files
    ctl 1 set /other newest
    kill_replica 1
    spoil small-text "$T"/1/data/log/*.log
    daemon 1 --check
    for _ in 1 2; do
        revive 1
        prints newest ctl 1 get /other
        kill_replica 1
    done
    has_logged 1 event=log_damaged
}

@test "the only voter gives up no entry that its store lacks, also if it listens for peers" {
    write_configs 1
    configure 1 peer_listen "127.0.0.1:${PEER_PORTS[1]}"
    start_replicas
    ctl 1 create /other only-in-log
    kill_replica 1
    spoil only-in-log "$T"/1/data/log/*.log
    refuses 1 '*the log is damaged*' daemon 1
}

@test "a replica with a bad bit in an entry that its store lacks takes a snapshot" {
    start_ensemble 3
    store_files
    ctl 2 set /other only-in-log
    create_texts 2 2
    kill_replica 2
    spoil only-in-log "$T"/2/data/log/*.log
    start_replica 2
    is_repaired 2
    prints only-in-log ctl 2 get /other
}

@test "the only voter keeps a damaged last group, also if its store still names another voter" {
    start_ensemble 2
    ctl 1 verify
    wait_for 20 takes_lead 1
    ctl 1 members remove 2
    ctl 1 create /other only-in-log
    kill_replica 1
    spoil_entry 1
    before=$(cksum "$T"/1/data/log/*.log)
    refuses 1 '*a damaged last group*' daemon 1
    prints "$before" cksum "$T"/1/data/log/*.log
}

@test "--recover-alone keeps the entries between damage that the store covers and damage that it does not" {
    start_ensemble 1
    store_files
    ctl 1 set /other kept
    ctl 1 set /other only-in-log
    ctl 1 set /other too-late
    kill_replica 1
    spoil small-text "$T"/1/data/log/*.log
    spoil only-in-log "$T"/1/data/log/*.log
    prints '*The log was damaged*' daemon 1 --recover-alone --yes
    revive 1
    prints kept ctl 1 get /other
}

@test "--recover-alone stops before an entry that needs a damaged row, and says so" {
    start_ensemble 1
    store_files
    stop_replica 1
    spoil_small 1
    revive 1
    ctl 1 set /other kept
    not ctl 1 --timeout 2 rm -r /dir
    exits_with 1 1
    has_logged 1 'recover-alone'
    prints '*needs a damaged row. Recovery discards the entries*' daemon 1 --recover-alone --yes
    revive 1
    prints kept ctl 1 get /other
    ctl 1 set /other new
}

@test "a snapshot that ends with the damaged entry is enough, and the later entries stay" {
    start_ensemble 3
    wait_for 20 takes_lead 1
    ctl 1 create /other old
    catches_up 3 1
    stop_replica 3
    wait_for 20 ctl 1 set /other new
    end_replicas
    : >"$T/3/log"
    start_replica 3
    logs 3 event=serving_stale
    spoil_entry 1 "$(sed -n 's/.*event=serving_stale applied=//p' "$T/3/log")"
    start_replica 1
    wait_for 40 has_logged 1 event=snapshot_installed
    wait_for 20 takes_changes 1
    holds /other new 1 3
}

@test "a bad bit in the leader's old log does not stop a rebuild" {
    start_ensemble 3
    store_files
    create_large 1 1 2 # so that the log's last read does not cover the bit
    restart_replica 1
    create_large 1 1 2
    wait_for 20 takes_lead 1
    spoil small-text "$T"/1/data/log/*.log
    wipe 2
    start_replica 2
    logs 1 event=log_damaged
    wait_for 40 takes_changes 2
    prints small-text ctl 2 get /dir/small
}

@test "random bad bits under writes give no wrong byte, lose nothing and need no operator" {
    write_configs 3
    python3 -BES "$BATS_TEST_DIRNAME/bad_bits.py" "$T" "${SEED:-1}" "${BITS:-4}" 8>&- >&3
}
