#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The session of a mount that is cut off lapses while nobody wants its locks (docs/internals/replica.md, "Lapsed sessions").

load ../lib/mounts
load ../lib/cut
load ../lib/clock

own_replicas

teardown()
{
    kill -CONT "${CUTS[@]}" 2>/dev/null || true
    ensemble_teardown
}

# Starts so many replicas, the mount $B, and the mount $A with these options and a holder of $A/d/f and $A/other.
start_with_holder()
{
    [ -n "${PIDS[1]:-}" ] || start_ensemble "$1"
    mount_tree b
    mount_for_cut a "${2:-}"
    mkdir "$A/d"
    hold "$A/d/f" "$A/other"
}

@test "a lock that nobody wants survives a cut and a restart, and is shown as lapsed" {
    start_with_holder 1
    lapses a /d/f
    ctl 1 locks /d/f | grep -E '^holds +flock .* a [0-9]+ python3 \(lapsed\)$'
    ctl 1 session ls | grep ' a quorumfs (lapsed)$'
    [ "$(ctl 1 --json session ls | jq 'map(select(.lapsed)) | length')" = 1 ]
    ctl 1 hosts --check-upgrade
    grep event=session_lapsed "$T/1/log"
    kill_replica 1
    start_replicas
    returns a /d/f
    run -1 flock -n "$B/d/f" true
}

@test "the first try after a change of leader gets a lapsed lock, and ends the whole session" {
    start_with_holder 3
    lapses a /d/f
    change_leader
    flock -n "$B/d/f" true
    ctl 1 sync
    locks_are /other free
    [ "$(ctl 1 --json session ls | jq 'map(select(.host == "a")) | length')" = 0 ]
    is_refused a
}

# bats file_tags=large

@test "known fault: a cut ends locks that nobody wants, beside a wanted lock or a mkdir lock" {
    start_with_holder 1
    lapses a /d/f
    flock -n "$B/d/f" true
    locks_are /other free
    is_refused a

    ctl 1 create --lifetime lock /locks
    sync "$A"
    hold "$A/third"
    # shellcheck disable=SC2016 # for the inner shell
    in_background setsid sh -c 'mkdir "$0"; exec sleep 1000' "$A/locks/job"
    wait_for 20 ctl 1 stat /locks/job
    cut_off a
    wait_for 30 locks_are /third free
}

@test "F_GETLK ends a lapsed session before it says that the lock is free" {
    start_with_holder 3
    lapses a /d/f
    python <<'PYTHON'
import fcntl, struct
fd = os.open(f'{B}/d/f', os.O_RDWR)
found = fcntl.fcntl(fd, fcntl.F_GETLK, struct.pack('hhqqi', fcntl.F_RDLCK, 0, 0, 0, 0))
assert struct.unpack('hhqqi', found)[0] == fcntl.F_UNLCK
PYTHON
    locks_are /other free
    is_refused a
}

@test "a mount does not get its session back after the directory of its lock was renamed" {
    start_with_holder 1
    lapses a /d/f
    mv "$B/d" "$B/old"
    is_refused a
    locks_are /other free
    grep 'event=lapsed_session_ended .*removed or renamed' "$T/1/log"
}

@test "the session of a soft mount ends at its timeout" {
    start_with_holder 1 soft
    cut_off a
    wait_for 30 locks_are /d/f free
    run ! grep event=session_lapsed "$T/1/log"
}

@test "a lapsed session ends after 24 hours" {
    can_jump || skip "faketime and sanitizers do not go together"
    write_configs 1
    jump 1 +0
    PREFIX=with_clock start_replicas
    start_with_holder 1
    lapses a /d/f
    jump 1 +86000
    is_ahead() { ctl 1 set /other '' && (($(stat -c %Y "$B/other") > EPOCHSECONDS + 80000)); }
    wait_for 30 is_ahead
    locks_are /d/f lapsed
    jump 1 +86500
    wait_for 30 locks_are /d/f free
    is_refused a
}

@test "a lapsed session ends with its key" {
    start_ensemble 1
    ctl 1 key add web >"$T/web.key"
    mount_with web -o "key=$T/web.key,session_timeout=5" "127.0.0.1:${CLIENT_PORTS[1]}"
    hold "$T/web/f"
    mapfile -t processes < <(pgrep -P "${HOLDERS[web]}")
    kill -KILL "${HOLDERS[web]}" "${processes[@]}"
    wait_for 30 locks_are /f lapsed
    ctl 1 key rm web
    wait_for 20 locks_are /f free
}

@test "no session stays lapsed or lapses after a recovery" {
    start_with_holder 3
    mount_for_cut living
    hold "$T/living/g"
    lapses a /d/f
    kill_replica 2
    kill_replica 3
    stop_replica 1
    "$QUORUMFS_BIN/quorumd" --config "$T/1/conf" --recover-alone --yes
    start_replica 1
    wait_for 20 locks_are /d/f free
    wait_for 30 locks_are /g free
}

@test "no session stays lapsed after a restore" {
    start_with_holder 1
    lapses a /d/f
    ctl 1 snapshot save "$T/snapshot"
    stop_replica 1
    rm -r "$T/1/data"
    "$QUORUMFS_BIN/quorumd" --config "$T/1/conf" --restore "$T/snapshot"
    start_replicas
    wait_for 20 locks_are /d/f free
}

@test "a lock from before the rise of the feature level survives a cut" {
    SETTINGS='feature_level = 24' write_configs 3
    sed -i /^feature_level/d "$T"/[12]/conf
    start_replicas
    start_with_holder 3
    stop_replica 3
    sed -i /^feature_level/d "$T/3/conf"
    start_replica 3
    has_attached_again() { grep -A9 'the feature level has risen' "$T/a.log" | grep event=session_attached; }
    wait_for 30 has_attached_again
    lapses a /d/f
    returns a /d/f
    [ "$(grep -c 'the feature level has risen' "$T/a.log")" = 1 ]
}

@test "a locked O_EXCL file of a lock directory outlives its creator with all its names, and is no lock any more" {
    start_ensemble 1
    mount_both
    ctl 1 create --lifetime lock /locks
    sync "$A"
    in_background setsid python3 -IS -c 'import fcntl, os, signal, sys
os.chdir(sys.argv[1])
files = [os.open(name, os.O_CREAT | os.O_EXCL | os.O_RDWR) for name in ("unlocked", "linked", "removed")]
os.link("linked", "second")
fcntl.lockf(files[1], fcntl.LOCK_EX)
fcntl.flock(files[2], fcntl.LOCK_SH)
open(sys.argv[2], "w").close()
signal.pause()' "$A/locks" "$T/holds"
    wait_for 20 test -e "$T/holds"
    fails_with busy rm "$A/locks/unlocked"
    rm "$A/locks/removed"
    kill -KILL $!
    wait_for 20 lists "$B/locks" linked second
    umount "$A"
    sync "$B"
    lists "$B/locks" linked second
}
