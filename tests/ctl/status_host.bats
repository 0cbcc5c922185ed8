#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# What quorumctl status and its --check say about this host, and how `locks` names a holder.
#
# shellcheck disable=SC2016 # other shells expand these commands

load ../lib/cluster

setup()
{
    needs_fuse
    needs_root
    ensemble_setup
    chmod 755 "$T"
    cp "$QUORUMFS_BIN/quorumctl" "$T" # Other users may be unable to reach the build.
    A=$T/a
}

ALICE=(setpriv --reuid 4001 --regid 4001 --clear-groups)
BOB=(setpriv --reuid 4002 --regid 4002 --clear-groups)

# The session leaves the supervisor three seconds to pause a job before SIGTERM.
start_mount()
{
    start_ensemble 1
    OPTIONS="-o allow_other,session_timeout=24,name=web1" mount_tree a
    chmod 1777 "$A"
}

# status [PREFIX...] and check [PREFIX...] ask about $A.
status() { "$@" "$T/quorumctl" --mount "$A" status; }
check() { "$@" "$T/quorumctl" --mount "$A" status --check; }

# waits FILTER [PREFIX...]: the filter is true for the list of waits. The timeout also limits the wait for the mount.
waits() { gives ".waiting | $1" "${@:2}" "$T/quorumctl" --mount "$A" --timeout 3 --json status 2>/dev/null; }

has_locks() { gives ".locks | length == $2" ctl 1 --json locks "$1"; }

@test "without a replica, status shows a waiting writer, a waiting lock and a paused job to root and their user" {
    needs_capability SYS_PTRACE # to pause another user's job
    start_mount
    ctl 1 create --dir --mode 0777 --lifetime lock /locks
    in_background setsid "${ALICE[@]}" flock "$A/locks/backup" sleep 1000
    local job=$!
    wait_for 20 has_locks /locks/backup 1
    in_background setsid "${ALICE[@]}" flock "$A/locks/backup" true
    local waiter=$!
    wait_for 20 waits 'map(.call) == ["lock"]'
    prints "health *works*PID *$waiter *4001 *flock *lock *$A/locks/backup" status
    kill_replica 1
    # The kernel locks the mount's root for this call, so no name there can be looked up.
    in_background "${ALICE[@]}" mkdir "$A/new dir"
    local writer=$!
    local all="map([.pid, .uid, .program, .path, .call == \"paused\", .call == \"lock\"]) | sort == ([
        [$job, 4001, \"flock\", \"$A/locks/backup\", true, false], [$waiter, 4001, \"flock\", \"$A/locks/backup\", false, true],
        [$writer, 4001, \"mkdir\", \"$A/new dir\", false, false]] | sort)"
    wait_for 60 waits "$all"
    waits "$all" "${ALICE[@]}"
    waits 'length == 0' "${BOB[@]}"
    waits 'map(select(.call == "lock"))[0].seconds > 1 and .[0].seconds < 300'
    start_timer
    fails 1 "mount *$A: no replica*$job *flock *paused *$A/locks/backup*$writer *mkdir *$A/new dir*" status
    took_at_most 8000
    fails 1 "*$job *paused*" status "${ALICE[@]}"
    run -1 "${BOB[@]}" "$T/quorumctl" --mount "$A" --timeout 3 status
    [[ $output != *backup* && $output != *'new dir'* ]]
    start_timer
    fails 2 "QUORUMFS CRITICAL - *the mount $A does not work: no replica*" check
    took_at_most 8000
    start_replicas
    wait "$writer"
    wait_for 30 waits 'map(.call) == ["lock"]'
    kill -- "-$job"
    wait "$waiter"
    waits 'length == 0'
}

# bats file_tags=large

@test "status shows a job that quorumctl has paused with a session of its own, until it goes on" {
    start_ensemble 1
    start_ctl 1 lock --session-timeout 12 '/a job' -- sleep 1000
    local job=$!
    paused() { gives ".waiting | map([.pid, .uid, .call, .path]) == $1" "${@:2}" "$T/quorumctl" --server "unix:$T/1/sock" --timeout 0.2 --json status 2>/dev/null; }
    wait_for 20 has_locks '/a job' 1
    kill_replica 1
    wait_for 60 paused "[[$job, 0, \"paused\", \"/a job\"]]"
    paused '[]' "${BOB[@]}"
    start_replicas
    wait_for 30 paused '[]'
    kill "$job"
}

@test "status sums up a crowd, and counts the calls that it does not list" {
    start_mount
    local count=${CROWD:-300}
    in_background python3 -IS -c 'import fcntl, os, signal, sys, threading
def lock(name): fcntl.flock(os.open(f"{sys.argv[1]}/{name}", os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)
names = ["crowded"] * int(sys.argv[2]) + [f"{i:0250}" for i in range(250)]
for name in set(names): lock(name)
for name in names: threading.Thread(target=lock, args=(name,), daemon=True).start()
signal.pause()' "$A" "$count"
    local crowd=$!
    counts_all() { gives "(.waiting | map(.count) | add) + .waiting_more == $count + 250 and .waiting_more > 0" ctl 1 --json status; }
    wait_for 90 counts_all
    prints "*$crowd *root *python3 *lock *$A/crowded (and $((count - 1)) more like it)*and 231 more waiting calls" status
    kill -9 "$crowd"
}

@test "the check warns of a frozen mount, a lost write and a shrunken history, and each warning clears" {
    write_configs 1
    on_small_disk 16384 1
    start_replicas
    mount_tree a
    ctl 1 snapshot save "$T/snapshot"
    prints 'QUORUMFS OK - *' check
    local server
    server=$(pgrep -P "${HOLDERS[a]}" -x quorumfs | head -n 1)
    kill -STOP "$server"
    # LeakSanitizer would wait for the thread that stays in the frozen mount.
    run check env "ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0"
    kill -CONT "$server"
    matches "$status $output" "1 QUORUMFS WARNING - the mount $A does not work: not answering"
    wait_for 30 check

    ctl 1 create --dir /busy
    ctl 1 history --keep 30d --bytes 1M /busy
    ctl 1 create /busy/file
    rewrite() { head -c 100000 /dev/urandom | ctl 1 set /busy/file -; }
    for _ in {1..8}; do rewrite; done
    check # It is nearly full, but has lost nothing.
    for _ in {1..8}; do rewrite; done
    wait_for 20 fails 1 'QUORUMFS WARNING - its size limit has cut the history of /busy from 30 days to *' check
    ctl 1 history --bytes 10M /busy
    check

    ctl 1 create --dir /small
    ctl 1 quota --bytes 1000 /small
    # The write fits, but the quota has shrunk by the time of the close.
    python3 -IS -c 'import os, subprocess, sys
file = os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY)
os.write(file, b"x" * 900)
subprocess.run(sys.argv[2:], check=True)' "$A/small/file" "$T/quorumctl" --mount "$A" quota --bytes 10 /small
    wait_for 20 fails 1 "QUORUMFS WARNING - the mount $A has lost a write at 20*" check
    kill -HUP "${HOLDERS[a]}"
    wait_for 10 grep -q event=renewed "$T/a.log"
    fails 1 "QUORUMFS WARNING - the mount $A has lost a write at 20*" check
    check faketime -f +3h
}

@test "the check warns of a configured mount that is not running" {
    needs_namespaces
    start_ensemble 1
    mkdir "$T/etc" "$T/etc/quorumfs" "$T/etc/quorumfs/mounts"
    printf 'SERVERS=%s\nMOUNTPOINT=%s\n' "unix:$T/1/sock" "$A" >"$T/etc/quorumfs/mounts/a"
    printf '%s %s quorumfs %s 0 0\n' "unix:$T/1/sock" "$T/b" defaults "unix:$T/1/sock" "$T/c" noauto >"$T/etc/fstab"
    on_host() { unshare --mount sh -c 'mount --bind "$0" /etc && exec "$@"' "$T/etc" "$T/quorumctl" --server "unix:$T/1/sock" "$@"; }
    fails 1 "*the mount $A does not work: not running; the mount $T/b does not work: not running*" on_host status --check
    gives '.mounts | length == 2' on_host --json status
    mount_tree a
    mount_tree b
    run on_host status --check
    [[ $output == QUORUMFS* && $output != *mount* ]]
}

@test "the check exits with 3 for wrong usage, and answers in time if the replica is frozen" {
    start_ensemble 1
    local words
    for words in 'status --check --wrong' 'status --check extra' '--timeout never status --check' '--json status --check' \
        "--mount $T status --check"; do
        # shellcheck disable=SC2086 # words are wanted
        fails 3 '*QUORUMFS UNKNOWN - *' ctl 1 $words
    done
    fails 2 '*' ctl 1 status --wrong
    kill -STOP "${PIDS[1]}"
    start_timer
    run ctl 1 --timeout 60 status --check
    kill -CONT "${PIDS[1]}"
    took_at_most 8000
    matches "$status $output" '2 QUORUMFS CRITICAL - *'
}

@test "locks names the user and the command behind flock(1), but no argument" {
    start_mount
    install -m 666 /dev/null "$A/f"
    printf '#!/bin/sh\nexec 9<"$1"\nflock 9\n' >"$T/nightly-report-of-sales"
    in_background setsid "${ALICE[@]}" flock -w 100 "$A/f" sleep 1000
    local job=$!
    wait_for 20 has_locks /f 1
    in_background "${BOB[@]}" flock -s "$A/f" -c '/bin/true --password sesame'
    wait_for 20 has_locks /f 2
    in_background sh "$T/nightly-report-of-sales" "$A/f"
    wait_for 20 has_locks /f 3
    prints "*USER*holds * 4001 *web1 $job flock sleep*waits * 4002 *flock true*waits * 0 *flock nightly-report-of-sales" ctl 1 locks /f
    gives '.locks | map([.uid, .command])[:2] == [[4001, "sleep"], [4002, "true"]]' ctl 1 --json locks /f
    kill -- "-$job"
}

@test "at level 24 a lock is granted, and has no user or command" {
    SETTINGS='feature_level = 24' start_mount
    flock "$A/f" "$T/quorumctl" --json locks "$A/f" | is_true '.locks | map([.program, .uid, .command]) == [["flock", null, null]]'
}
