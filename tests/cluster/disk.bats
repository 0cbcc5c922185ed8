#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Full disks. Each data folder is on its own small ext4 image, which is filled to the last block while clients write, and
# then emptied again. No replica may exit or need a restart (docs/internals/replica.md, "Disk space").

load ../lib/cluster
load ../lib/load
load ../lib/history

# Makes a full disk look like an exhausted quota to replica 2, by a library that turns ENOSPC into EDQUOT.
give_quota_to_2()
{
    PREFIX=with_quota
    cc -shared -fPIC -o "$T/quota.so" -x c - <<'SOURCE'
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))
#define TELL(type, call) type result = call; errno = errno == ENOSPC ? EDQUOT : errno; return result

ssize_t pwrite(int fd, const void *bytes, size_t len, off_t at) { TELL(ssize_t, NEXT(pwrite)(fd, bytes, len, at)); }
ssize_t write(int fd, const void *bytes, size_t len) { TELL(ssize_t, NEXT(write)(fd, bytes, len)); }
int fallocate(int fd, int mode, off_t at, off_t len) { TELL(int, NEXT(fallocate)(fd, mode, at, len)); }
SOURCE
}

with_quota() { [ "$1" != 2 ] || echo "env LD_PRELOAD=$T/quota.so"; }

# start_on_small_disks I...: starts three replicas. Each replica I has its data on a small disk at $T/diskI.
start_on_small_disks()
{
    write_configs 3
    on_small_disk 192 "$@"
    start_replicas
}

# Fills the disk to the last block.
fill() { fill_folder "$T/disk$1"; }

make_room() { rm "$T/disk$1/filler"; }

# If the store has met the full disk too, the replica can reopen it before its log has measured the disk again.
notices_room() { logs "$1" 'event=disk_has_space |reopening the store'; }

make_leader()
{
    wait_for 10 takes_lead "$1"
}

@test "a follower exceeds its disk quota: the others continue, and it recovers by itself when space is freed" {
    give_quota_to_2
    start_on_small_disks 2
    make_leader 1
    start_load x 1
    start_load y 2
    start_history 60
    fill 2
    logs 2 "event=disk_low "
    wait_for 10 has_leader_but 2 # It may have taken over from a stalled leader before its disk was full.
    before=$(leaderships)
    goes_on x 75
    goes_on y 75 # The clients of replica 2 are still served, by it or by another replica.
    [ "$(leaderships)" -le "$before" ]
    make_room 2
    notices_room 2
    catches_up 2 1
    end_load x
    end_load y
    stop_history
    no_gap 1000
    check_loads x y
    # Replica 2 can lead and write again.
    make_leader 2
    ctl 2 create /after
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "the leader's disk is full: another replica leads, and the old leader recovers when space is freed" {
    start_on_small_disks 1
    make_leader 1
    start_load x 1
    start_load y 2
    start_history 60
    fill 1
    wait_for 10 has_leader_but 1
    logs 1 "event=disk_low "
    goes_on x 75
    goes_on y 75
    make_room 1
    notices_room 1
    catches_up 1 2
    end_load x
    end_load y
    stop_history
    no_gap 2000
    check_loads x y
    make_leader 1
    ctl 1 create /after
}

@test "a replica starts on a full disk, and recovers when space is freed" {
    start_on_small_disks 2
    make_leader 1
    ctl 1 create /a x
    start_load x 1
    fill 2
    logs 2 "event=disk_low "
    kill_replica 2
    goes_on x 75
    : >"$T/2/log"
    start_replica 2
    logs 2 "event=leader_change .* leader=1"
    goes_on x 75
    kill -0 "${PIDS[2]}"
    make_room 2
    wait_for 20 serves 2
    catches_up 2 1
    end_load x
    check_load 2 x
}

@test "a replica starts three times in a row on a disk that others fill again each time" {
    start_on_small_disks 2
    make_leader 1
    ctl 1 create /a x
    mkdir "$T/disk2/"{1,2,3}
    for round in 1 2 3; do
        kill_replica 2
        rm -f "$T/disk2/data/log/reserve" # as if entries had used it up
        fill_folder "$T/disk2/$round"
        ctl 1 set /a "$round"
        : >"$T/2/log"
        start_replica 2
        logs 2 "event=leader_change .* leader=1"
    done
    # Without any space the start fails with a clear message.
    kill_replica 2
    rm "$T/disk2/data/store/reserve"
    fill 2
    run -1 daemon 2
    [[ $output == *"its disk is full; free 2 MiB"* || $output == *"No space left on device"* ]]
    make_room 2
    rm -r "$T"/disk2/[123]
    revive 2
    [ "$(ctl 2 get /a)" = 3 ]
}

@test "all disks are full, one by quota: deletes and reads work, growth is refused until space is freed" {
    give_quota_to_2
    start_on_small_disks 1 2 3
    ctl 1 create --dir /d
    for i in 1 2 3 4 5; do
        ctl 1 create "/d/$i" "$(printf %01000d 0)"
    done
    mount_tree a 1 2 3
    for i in 1 2 3; do
        fill "$i"
    done
    for who in 1 2 3; do
        wait_for 15 refuses 1 '*DISK_LOW*' ctl "$who" --timeout 2 create /grows x
        ctl "$who" rm "/d/$who"
        [ "$(ctl "$who" get /d/5 | wc -c)" -eq 1000 ]
    done
    fails 1 '*No space left on device' mkdir "$T/a/more"
    ctl 2 sync
    [ "$(ctl 2 ls /d | xargs)" = "4 5" ]
    for i in 1 2 3; do
        make_room "$i"
    done
    for i in 1 2 3; do
        wait_for 15 ctl "$i" --timeout 2 create "/grows$i" x
        kill -0 "${PIDS[i]}"
    done
}

@test "the leader's disk hangs: another replica leads, and clients wait only briefly" {
    start_on_small_disks 1
    make_leader 1
    start_load x 2 # The load avoids replica 1, which cannot apply entries or answer while its disk hangs.
    goes_on x 75
    start_history 60
    fsfreeze --freeze "$T/disk1"
    wait_for 5 has_leader_but 1
    has_logged 1 "event=disk_slow "
    goes_on x 150
    fsfreeze --unfreeze "$T/disk1"
    catches_up 1 2
    end_load x
    stop_history
    no_gap 2000
    check_load 1 x
}

@test "a backup needs no space on the replica's disk, and gives up before it fills that disk" {
    write_configs 1
    on_small_disk 64 1
    start_replicas
    create_large 1 1 28
    ctl 1 snapshot save "$T/snapshot"
    ctl 1 snapshot show "$T/snapshot" | grep "^nodes 29"
    fails 1 '*NO_SPACE*' ctl 1 snapshot save "$T/disk1/snapshot"
    not has_logged 1 "event=disk_full "
    [ -z "$(find "$T/disk1" -name 'snapshot*')" ]
}

# hold_short_log LOG FOLDER: links the segments into FOLDER, so that the log frees no space when it removes them. Fails
# while the log is long, because its segments alone would later give much space back.
hold_short_log()
{
    local segments=("$1"/*.log)
    [ ${#segments[@]} -le 6 ] && ln -f "${segments[@]}" "$2"
}

@test "a store that has met a full disk is reopened when the tree is removed, although the other files stay" {
    write_configs 1
    on_small_disk 64 1
    start_replicas
    create_large 1 1 24
    mkdir "$T/disk1/held"
    wait_for 20 hold_short_log "$T/disk1/data/log" "$T/disk1/held"
    ctl 1 snapshot save /dev/null # flushes the store
    ctl 1 create /unflushed x     # A large node would be flushed at once.
    kill -STOP "${PIDS[1]}"       # A replica that sees the space run out flushes while it still can.
    fill 1
    dd if=/dev/zero of="$T/disk1/last_blocks" bs=1K status=none 2>/dev/null || true
    kill -CONT "${PIDS[1]}"
    fails 1 '*NO_SPACE*' ctl 1 snapshot save /dev/null
    has_logged 1 "at=store event=disk_full "
    not has_logged 1 "reopening the store"
    ctl 1 rm /unflushed /{1..24}
    logs 1 "reopening the store"
    rm -r "$T/disk1/held" # The log's own space comes back.
    wait_for 30 ctl 1 create /after x
    wait_for 30 has_writable "$T/disk1" 16
}

@test "a replica that cannot reopen its store refuses connections and feeds the watchdog, until it can" {
    write_configs 1
    on_small_disk 64 1
    in_background python3 -IS -u -c '
import socket, sys
systemd = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
systemd.bind(sys.argv[1])
with open(sys.argv[2], "wb", 0) as notes:
    while True:
        notes.write(systemd.recv(4096) + b"\n")' "$T/systemd" "$T/notes"
    wait_for 20 test -e "$T/notes"
    NOTIFY_SOCKET=$T/systemd start_replicas
    ctl 1 create /unflushed x
    mkdir "$T/disk1/inodes"
    (cd "$T/disk1/inodes" && seq "$(stat -f -c %d .)" | xargs touch)
    not ctl 1 snapshot save /dev/null
    logs 1 "at=daemon event=disk_full "
    fails 1 '*Connection refused*' bash -c ": <>/dev/tcp/127.0.0.1/${CLIENT_PORTS[1]}"
    wait_for 20 grep -q WATCHDOG=1 "$T/notes"
    rm -r "$T/disk1/inodes"
    wait_for 30 prints x ctl 1 get /unflushed
}

@test "a returning replica whose disk cannot hold two trees drops its store, and keeps its vote" {
    SETTINGS=$SMALL_SEGMENTS write_configs 3
    on_small_disk 64 2
    start_replicas
    create_large 1 1 28
    catches_up 2 1
    stop_replica 2
    create_large 1 1 24
    for i in 1 3; do
        logs "$i" "event=log_compacted first_index=[0-9]{3}"
        stop_replica "$i" # so that it keeps no entries in memory
    done
    start_replica 1
    start_replica 3
    start_replica 2
    logs 2 "event=store_dropped " # once the leader has reclaimed its garbage
    wait_for 30 takes_changes 2
    ctl 2 get /24 | cmp - "$T/data"
    [ ! -e "$T/disk2/data/store.dropped" ]
    not grep event=member_wiped "$T"/?/log
}

@test "a replica that was killed after it had dropped its store is rebuilt, also without a leader" {
    start_ensemble 3
    ctl 1 create /a x
    catches_up 2 1
    catches_up 3 1
    kill_replica 2
    stop_replica 3
    mv "$T/2/data/store" "$T/2/data/store.dropped"
    daemon 2 --check
    fails 1 '*has no tree*recover another replica*' daemon 2 --recover-alone --yes
    start_replica 2
    wait_for 30 takes_changes 2
    prints x ctl 2 get /a
}

@test "a restore onto a disk that is too small fails, and leaves nothing" {
    start_ensemble 1
    create_large 1 1 12
    ctl 1 snapshot save "$T/snapshot"
    stop_replica 1
    on_small_disk 12 1
    fails 1 '*no space left*' daemon 1 --restore "$T/snapshot"
    [ ! -e "$T/disk1/data/store" ]
}

writable_mib() { echo $(($(stat -f -c '%a * %S' "$1") / 1048576)); }

has_writable() { [ "$(writable_mib "$1")" -ge "$2" ]; }

@test "a client fills the disks: it gets what df promised, then ENOSPC, and the space comes back when it removes its files" {
    local promised count=0 i
    write_configs 3
    on_small_disk 64 1 2 3
    start_replicas
    OPTIONS='-o soft' mount_tree a 1 2 3 # Otherwise the last close could wait for room.
    head -c 2M /dev/urandom >"$T/data"
    mkdir "$T/a/junk"
    promised=$(writable_mib "$T/a")
    [ "$promised" -ge 25 ]
    for (( ; 2 * count < promised - 6; count++)); do
        cp "$T/data" "$T/a/junk/$count"
    done
    while cp "$T/data" "$T/a/junk/$count" 2>"$T/error"; do
        count=$((count + 1))
    done
    grep -q "No space left on device" "$T/error"
    [ $((2 * count)) -le $((promised + 2)) ]
    ctl_any --json status | is_true ".space | .tree_bytes >= $count * 2097152 and .writable_bytes < 4194304"
    : >"$T/a/junk/0"
    ctl_any rm -r /junk
    wait_for 30 has_writable "$T/a" $((promised - 2))
    # On such a small disk, the replicas keep large removed files only for a few seconds. But a reclaim waits four times
    # as long as the one before it took, which is many seconds on a busy machine.
    is_reclaimed() { has_writable "$T/disk2" "$promised" || has_writable "$T/disk3" "$promised"; }
    wait_for 120 is_reclaimed
    wait_for 30 cp "$T/data" "$T/a/again"
    for i in 1 2 3; do
        not has_logged "$i" "event=disk_full|event=disk_low_hands_over"
    done
}
