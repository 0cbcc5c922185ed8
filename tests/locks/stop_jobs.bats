#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Which job gets which signal (docs/reference/locks.md, "Stopping jobs"). tests/promises proves that jobs do not overlap.

load ../lib/cases

# shellcheck disable=SC2034 # for cases.bash
CASES=stop_jobs.py CASE_SECONDS=$((600 * ${SLOWNESS:-1}))

setup()
{
    needs_fuse
    ensemble_setup
    chmod 755 "$T"
}

@test "a cut pauses the holders of locks, a crash ends them, and no other process notices" {
    play only_holders
}

@test "a job that the mount could not stop alone gets ENOLCK, and the log says why" {
    play refusals
}

@test "a stop frees each lock when the last process of its own job has ended" {
    play stop_in_order
}

@test "a stop signals no holder whose lock makes no job, and logs each one" {
    play stop_spares_others
}

@test "so does a crash of the serving process" {
    play crash_spares_others
}

@test "a killed session kills its jobs, a broken lock does not, and the log names all of them" {
    play killed_session
}

@test "a job learns of its lock only when the supervisor guards it" {
    play frozen_supervisor
}

# The watchdog must kill within a sixteenth of the session of 8 s.
# bats test_tags=large,timed
@test "a pause of the mount kills its jobs, and the mount takes locks again afterwards" {
    play paused_host
}

# bats test_tags=large
@test "a script that has called its job through su goes on after the job's end" {
    play callers_go_on
}

# bats test_tags=large
@test "a job that is being stopped cannot give up its lock through a new descriptor" {
    play unlocks_after_close
}

# bats test_tags=large
@test "after an unmount, a job that ignores SIGTERM has 20 s, and keeps its lock meanwhile" {
    play unmount_kills
}

# bats test_tags=large
@test "the jobs of a removed key end before their locks do, and the mount then takes its new key" {
    play removed_key
}

# bats test_tags=large
@test "a group that has got the number of a holder's group gets no signal" {
    play reused_number
}

# bats test_tags=large
@test "a shutdown that an old systemd calls starting ends the jobs too" {
    play shutdown_during_boot
}

# bats test_tags=large
@test "a user's mount stops that user's jobs" {
    play mount_of_user
}

# The first child of a daemon must end within 0.1 s (SETTLED_MS).
# bats test_tags=large,timed
@test "a daemon keeps no lock and gets no signal" {
    play daemons
}

# bats test_tags=large
@test "a script under timeout is a job of its own, and a stranger cannot use the lock that a worker keeps" {
    play next_run
}

# bats test_tags=large
@test "a worker keeps the lock although it is held up in execve when its script ends" {
    play orphan_in_exec
}

# bats test_tags=large
@test "a worker keeps the lock although its main thread has exited" {
    play threaded_orphan
}

# bats test_tags=large
@test "the leader of a session does not pass for a daemon because its main thread has exited" {
    play threaded_leader
}

# bats test_tags=large
@test "a stopped job gets the reason on its standard error, unless the write would block or be unsafe" {
    play notices
}

# bats test_tags=large
@test "root does not write the reason for a job of another user" {
    play notice_writer
}

# bats test_tags=large
@test "a script with the name of its lock does not lock for its caller" {
    play named_like_lock
}

# bats test_tags=large
@test "a command locks for its script through symlinks, bind mounts and relative paths" {
    play paths_to_lock
}

# enter TEST_PID: runs the script that the case writes to $T/enter in the case's namespaces.
enter()
{
    local script pid
    script=$(<"$T/enter")
    pid=$(pgrep -x -P "$(pgrep -x -P "$1" timeout)" unshare)
    exec nsenter --no-fork --mount="/proc/$pid/ns/mnt" --pid="/proc/$pid/ns/pid_for_children" setsid -fw bash -c "$script"
}

# bats test_tags=large
@test "a shell that has entered the container is no worker of its job" {
    local test_pid=$BASHPID
    mkfifo "$T/enter"
    in_background enter "$test_pid"
    play entered
}

# bats test_tags=large
@test "in an outage, each recipe of the manual fails with a message" {
    load ../lib/recipes
    printf '%s\0%s\0%s' "$(recipe flock-job MOUNT)" "$(recipe mkdir-job MOUNT)" "$(recipe quiet-script MOUNT)" \
        >"$T/recipes"
    play outage_is_loud
}
