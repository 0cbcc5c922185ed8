# shellcheck shell=bats disable=SC2030,SC2031 # each test has its own OTHERS
# SPDX-License-Identifier: Apache-2.0
#
# Mounts that start, or start again, while the ensemble has no majority.

load ../lib/mounts

own_replicas

# Prints the commit index that the log of replica I has recorded (server/log/log_end.c).
recorded() { od -An -j32 -N8 -tu8 --endian=big "$T/$1/data/log/end"; }
has_recorded() { [ "$(recorded "$1")" -ge "$2" ]; }

handles_sigterm() { (("0x$(awk '/^SigCgt/ { print $2 }' "/proc/$1/status")" & 1 << 14)); }

@test "a mount starts on a replica that was killed and restarted alone, and catches up by itself" {
    start_ensemble 3
    ctl 1 create /conf one
    ctl 1 create /other read
    wait_for 10 has_recorded 1 "$(applied 1)"
    end_replicas
    start_replica 1
    OPTIONS='-o soft,timeo=3,retry=1' mount_tree a
    has "$A/conf" one
    has "$A/other" read
    wait_for 10 is_figure "$A" state "no leader"
    [ "$(figure "$A" stale_ms)" -gt 0 ]
    fails_with "Read-only file system" mkdir "$A/d"
    watch "$A" "$T/events" conf

    kill_replica 1
    has "$A/other" read
    kill -STOP "${MOUNT_PIDS[a]}"
    start_replicas
    ctl 2 set /conf two
    kill -CONT "${MOUNT_PIDS[a]}"
    wait_for 20 contains "$T/events" conf
    wait_for 10 has "$A/conf" two
    wait_for 10 mkdir -p "$A/d"
    wait_for 10 is_figure "$A" state ok
}

@test "a mount that moves to a replica without a leader shows no later change before an earlier one" {
    start_ensemble 3
    OPTIONS='-o timeo=20' mount_tree a
    mkdir "$A/app"
    echo old >"$A/app/conf"
    ctl 1 create --dir /news
    has "$A/app/conf" old
    stat "$A/news"
    kill -STOP "${MOUNT_PIDS[a]}"
    kill_replica 1
    wait_for 20 ctl 2 set /app/conf new
    ctl 2 create /news/ready yes
    wait_for 10 has_recorded 2 "$(applied 2)"
    end_replicas
    start_replica 2
    wait_for 10 contains "$T/2/log" event=serving_stale
    kill -CONT "${MOUNT_PIDS[a]}"
    has "$A/news/ready" yes
    has "$A/app/conf" new
}

@test "a program that crashes without a majority is replaced, and no replica shows the mount an older state" {
    start_ensemble 3
    OPTIONS='-o soft,timeo=1' mount_tree a 1
    wait_for 10 ctl 1 create /conf old
    catches_up 3 1
    wait_for 10 has_recorded 3 "$(applied 3)"
    kill_replica 3
    wait_for 20 ctl 1 set /conf new
    wait_for 10 has "$A/conf" new
    catches_up 1 2
    wait_for 10 has_recorded 1 "$(applied 1)"
    exec 7<"$A/conf"
    end_replicas
    start_replica 3
    wait_for 10 contains "$T/3/log" event=serving_stale
    kill -9 "${MOUNT_PIDS[a]}"
    fails_with "timed out" cat "$A/conf"

    kill_replica 3
    start_replica 1
    wait_for 30 has "$A/conf" new
    [ "$(cat <&7)" = new ]
    exec 7<&-
}

@test "with bg a start returns without replicas and mounts later, once; the bare mount point refuses writes" {
    needs_capability LINUX_IMMUTABLE
    local starts=() i
    write_configs 1
    mkdir "$T/disk"
    truncate -s 2M "$T/image"
    mkfs.ext4 -q -O ^has_journal "$T/image"
    mount_other disk -o loop "$T/image"
    mkdir "$T/disk/q"
    for i in 1 2; do
        in_background "$QUORUMFS_BIN/quorumfs" -o "bg,protect,log=$T/a.log" "$(servers)" "$T/disk/q" 2>"$T/said$i"
        starts+=($!)
    done
    MOUNTS=(disk/q "${MOUNTS[@]}")
    wait_all "${starts[@]}"
    mapfile -t starts < <(pgrep -f "log=$T/a.log")
    OTHERS+=("${starts[@]}")
    contains "$T/said1" "trying again in the background: the ensemble cannot be reached within 10 s"
    fails_with "not permitted" flock "$T/disk/q/lock" true

    start_replicas
    wait_for 20 contains "$T/a.log" "something is already mounted"
    flock "$T/disk/q/lock" true
    prints lock ctl 1 ls /
    umount "$T/disk/q"
    fails_with "not permitted" touch "$T/disk/q/late"
}

@test "SIGTERM ends a start that waits for the ensemble: a service has then stopped well, but mount(8) has failed" {
    local pid holder status=0
    # Succeeds when the serving process of this holder has its event loop and its handler for SIGTERM.
    is_waiting()
    {
        local server
        server=$(pgrep -x -P "$1" quorumfs) && handles_sigterm "$server"
    }
    mkdir "$A"
    in_background "$QUORUMFS_BIN/quorumfs" -f -o hard "unix:$T/sock" "$A"
    pid=$!
    wait_for 20 is_waiting "$pid"
    kill "$pid"
    wait "$pid"

    in_background "$QUORUMFS_BIN/quorumfs" -o hard "unix:$T/sock" "$A"
    pid=$!
    wait_for 20 pgrep -x -P "$pid" quorumfs-holder
    holder=$(pgrep -P "$pid")
    wait_for 20 is_waiting "$holder" || status=2 # The holder must end also after a failure.
    kill "$holder"
    [ "$status" = 0 ]
    wait "$pid" || status=$?
    [ "$status" = 1 ]
}

@test "a start that waits for the ensemble ends with its command, and so never mounts later" {
    local pid holder signal
    mkdir "$A"
    for signal in HUP INT TERM; do
        in_background env --default-signal "$QUORUMFS_BIN/quorumfs" -o hard "unix:$T/sock" "$A"
        pid=$!
        wait_for 20 pgrep -x -P "$pid" quorumfs-holder
        holder=$(pgrep -P "$pid")
        OTHERS+=("$holder")
        wait_for 20 handles_sigterm "$pid"
        kill -"$signal" "$pid"
        wait_for 20 has_ended "$holder"
    done
}

# bats test_tags=large
@test "a start that waits for the ensemble says why after 10 s, and succeeds when a replica appears" {
    local pid
    write_configs 1
    mkdir "$A"
    in_background "$QUORUMFS_BIN/quorumfs" -o "retry=2,log=$T/a.log" "$(servers)" "$A" 2>"$T/said"
    pid=$!
    MOUNTS+=(a)
    wait_for 30 contains "$T/said" "trying again: the ensemble cannot be reached within 10 s"
    start_replicas
    wait "$pid"
    mountpoint "$A"
}

# unit_starts NAME OPTIONS: starts the mount $T/NAME as quorumfs@.service does.
unit_starts()
{
    mkdir -p "$T/$1"
    in_background env QUORUMFS_START_MARK="$T/$1.started" "$QUORUMFS_BIN/quorumfs" -f -o "$2" "127.0.0.1:${CLIENT_PORTS[1]}" "$T/$1" 2>"$T/$1.log"
}

# bats test_tags=large
@test "only the first start of a unit waits for late replicas, and a refused key ends the wait" {
    local waiting refused again
    start_ensemble 1
    (umask 077 && ctl 1 key add good >"$T/good.key" && ctl 1 key add removed >"$T/removed.key")
    ctl 1 key rm removed
    stop_replica 1
    unit_starts a "key=$T/good.key"
    waiting=$!
    unit_starts refused "key=$T/removed.key"
    refused=$!
    touch "$T/again.started"
    unit_starts again "key=$T/good.key"
    again=$!
    wait "$again" && false
    contains "$T/again.log" 'cannot be reached within 10 s'
    wait_for 30 contains "$T/a.log" event=start_waits
    wait_for 30 contains "$T/refused.log" event=start_waits
    start_replicas
    mount_comes a "$waiting"
    wait "$refused" && false
    run -1 contains "$T/refused.log" 'within 85 s'
}
