# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Full disks: data folders on small file systems of their own (ext4 in an image), filled to the last block while clients
# write, and emptied again. No replica exits and none needs a restart (docs/consensus.md, "Disk space").

bats_require_minimum_version 1.5.0
load ../lib/ensemble
load ../lib/load
load ../lib/history

DISK_MIB=192

setup() { ensemble_setup; }

teardown()
{
    local i
    # Unmount lazily: the replicas still use the disks until they exit.
    for i in 1 2 3; do
        fsfreeze --unfreeze "$T/disk$i" 2>/dev/null || true
        umount -l "$T/disk$i" 2>/dev/null || true
    done
    ensemble_teardown
}

# Builds a library that turns ENOSPC into EDQUOT, so that a full disk looks like an exhausted quota.
write_quota_library()
{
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

# Makes start_replica preload that library into replica 2.
# shellcheck disable=SC2034 # start_replica uses PREFIX
give_quota_to_2()
{
    write_quota_library
    PREFIX=with_quota
}
with_quota() { [ "$1" != 2 ] || echo "env LD_PRELOAD=$T/quota.so"; }

# start_on_small_disks I...: starts three replicas. Each replica I has its data on a small disk at $T/diskI.
start_on_small_disks()
{
    local i
    write_configs 3
    for i in "$@"; do
        mkdir "$T/disk$i"
        truncate -s ${DISK_MIB}M "$T/image$i"
        mkfs.ext4 -q -m 0 "$T/image$i"
        mount -o loop "$T/image$i" "$T/disk$i" || skip "no loop device can be mounted here"
        sed -i "s|^data = .*|data = $T/disk$i/data|" "$T/$i/conf"
    done
    start_replicas
}

# Fills the disk to the last block.
fill() { fill_folder "$T/disk$1"; }

make_room() { rm "$T/disk$1/filler"; }

said() { grep "event=$2 " "$T/$1/log"; }

make_leader()
{
    leads() { ctl_any members transfer "$1" && [ "$(leader_by "$1")" = "$1" ]; }
    wait_for 10 leads "$1"
}

@test "a follower exceeds its disk quota: the others continue, and it recovers by itself when space is freed" {
    give_quota_to_2
    start_on_small_disks 2
    make_leader 1
    local pid=${PIDS[2]}
    start_load x 1
    start_load y 2
    start_history 60
    before=$(leaderships)
    fill 2
    wait_for 10 said 2 disk_low
    goes_on x 200
    goes_on y 200 # its clients are served, here or elsewhere
    [ "$(leaderships)" -le "$before" ]
    make_room 2
    wait_for 10 said 2 disk_has_space
    catches_up 2 1
    end_load x
    end_load y
    stop_history
    no_gap 1000
    for i in 1 2 3; do
        check_load "$i" x y
    done
    kill -0 "$pid"
    # Replica 2 can lead and write again.
    make_leader 2
    ctl 2 create /after
}

@test "the leader's disk is full: another replica leads, and the old leader recovers when space is freed" {
    start_on_small_disks 1
    make_leader 1
    local pid=${PIDS[1]}
    start_load x 1
    start_load y 2
    start_history 60
    fill 1
    wait_for 10 has_leader_but 1
    wait_for 10 said 1 disk_low
    goes_on x 200
    goes_on y 200
    make_room 1
    wait_for 10 said 1 disk_has_space
    catches_up 1 2
    end_load x
    end_load y
    stop_history
    no_gap 2000
    for i in 1 2 3; do
        check_load "$i" x y
    done
    kill -0 "$pid"
    make_leader 1
    ctl 1 create /after
}

@test "a replica starts on a full disk, and recovers when space is freed" {
    start_on_small_disks 2
    make_leader 1
    ctl 1 create /a x
    start_load x 1
    fill 2
    wait_for 10 said 2 disk_low
    kill_replica 2
    goes_on x 200
    start_replica 2
    sleep 2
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
    local round
    for round in 1 2 3; do
        kill_replica 2
        rm -f "$T/disk2/data/log/reserve" # as if entries had used it up
        mkdir "$T/disk2/$round"
        fill_folder "$T/disk2/$round"
        ctl 1 set /a "$round"
        : >"$T/2/log"
        start_replica 2
        wait_for 20 grep -q "event=leader_change .* leader=1" "$T/2/log"
    done
    # Without any space the start fails with a clear message.
    kill_replica 2
    rm "$T/disk2/data/store/reserve"
    fill 2
    run -1 timeout 20 "$QUORUMFS_BIN/quorumd" --config "$T/2/conf"
    echo "$output"
    [[ $output == *"its disk is full; free 2 MiB"* || $output == *"No space left on device"* ]]
    make_room 2
    rm -r "$T"/disk2/[123]
    start_replica 2
    wait_for 20 serves 2
    [ "$(ctl 2 get /a)" = 3 ]
}

@test "all disks are full, one by quota: deletes and reads work, growth is refused until space is freed" {
    give_quota_to_2
    start_on_small_disks 1 2 3
    local i who # i is a name that `run` uses, too
    ctl 1 create --dir /d
    for i in 1 2 3 4 5; do
        ctl 1 create "/d/$i" "$(head -c 1000 /dev/zero | tr '\0' x)"
    done
    mount_tree a 1 2 3
    for i in 1 2 3; do
        fill "$i"
    done
    refused()
    {
        run -1 --separate-stderr ctl "$1" --timeout 2 create /grows x
        [[ $stderr == *DISK_LOW* ]]
    }
    for who in 1 2 3; do
        wait_for 15 refused "$who"
        echo "$stderr"
        [ "${#stderr_lines[@]}" -eq 1 ]
        ctl "$who" rm "/d/$who"
        [ "$(ctl "$who" get /d/5 | wc -c)" -eq 1000 ]
    done
    run -1 mkdir "$T/a/more"
    [[ $output == *"No space left on device" ]]
    ctl 2 sync
    [ "$(ctl 2 ls /d | xargs)" = "4 5" ]
    for i in 1 2 3; do
        make_room "$i"
    done
    grows() { ctl "$1" --timeout 2 create "/grows$1" x; }
    for i in 1 2 3; do
        wait_for 15 grows "$i"
        kill -0 "${PIDS[i]}"
    done
}

@test "the leader's disk hangs: another replica leads, and clients wait only briefly" {
    start_on_small_disks 1
    make_leader 1
    start_load x 2 # not on replica 1: it cannot apply, and so cannot answer, while its disk hangs
    goes_on x 200
    start_history 60
    fsfreeze --freeze "$T/disk1"
    wait_for 5 has_leader_but 1
    said 1 disk_slow
    goes_on x 200
    sleep 1
    fsfreeze --unfreeze "$T/disk1"
    catches_up 1 2
    end_load x
    stop_history
    no_gap 2000
    check_load 1 x
}

@test "a snapshot that does not fit is refused and does not take the log's space" {
    local i
    start_on_small_disks 2
    head -c 900000 /dev/urandom >"$T/data"
    for i in $(seq 12); do
        ctl 1 create "/$i" - <"$T/data"
    done
    ctl 2 sync
    ctl 2 snapshot save "$T/snapshot"
    fallocate -l $(($(df -B 1 --output=avail "$T/disk2" | tail -n 1) - 24 * 1024 * 1024)) "$T/disk2/filler"
    run -1 ctl 2 snapshot save "$T/second"
    [[ $output == *NO_SPACE* ]]
    run ! said 2 disk_low
    [ ! -e "$T/disk2/data/saved" ]
    make_room 2
    ctl 2 snapshot save "$T/second"
}
