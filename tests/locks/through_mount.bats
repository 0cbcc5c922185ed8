#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl lock, once and elect in the session of a mount (docs/reference/locks.md, "With a path in a mount").

load ../lib/cases

# shellcheck disable=SC2034 # for cases.bash
CASES=through_mount.py CASE_SECONDS=150

setup()
{
    needs_fuse
    needs_root
    ensemble_setup
    chmod 755 "$T"
}

@test "each kind of lock is in the session of its mount, also with --mount, unless that cannot guard the job or does not show the path" {
    play sessions
}

@test "a stop of the mount ends the jobs, and a candidate or a waiter waits for its return" {
    play stop
}

# bats file_tags=large

@test "--session-timeout has no effect on a lock that a mount holds, and says so" {
    play timeouts
}

@test "a try fails on a mount that is stopping, and a waiter keeps its limit even if that freezes" {
    play stopping
}

@test "a waiter follows a link that has changed meanwhile" {
    play moved_link
}

@test "a user's job that is cut off does no work as root beside the next holder" {
    play work_as_root
}

@test "an outage pauses a job, which then ends well, but it ends a leader" {
    play outage
}

@test "after a cut without a rival, once records its result and its retry runs, but a leader has got TERM and KILL" {
    play cut_without_rival
}

@test "after a reboot, a try waits for its host's old lock for longer than the default --timeout" {
    play reboot
}

@test "the lock stays until the workers of a killed keeper or launcher are gone, and does not wait for a daemon" {
    play kills
}

@test "the mount refuses a bad request, and a job whose root has another user" {
    play refusals
}
