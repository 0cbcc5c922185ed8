#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Which lock makes which job, and how a job waits for its session (docs/reference/locks.md, "Which locks make a job" and
# "Pausing jobs"). tests/promises proves that jobs do not overlap.

# shellcheck disable=SC2034 # for cases.bash
CASES=pauses.py
load ../lib/cases

@test "a job goes on after an outage with its lock and its open files, and nobody sees its pause" {
    play goes_on
}

# bats test_tags=large
@test "a paused job goes on although a frozen supervisor has let the kernel kill another" {
    play frozen_after_pause
}

# bats test_tags=large
@test "the log tells of a job that the kernel has killed at the last step of its pause" {
    play frozen_in_pause
}

@test "a stop of the mount ends the opener of a lock file and its descendants, and no other process" {
    play families
}

# bats test_tags=large
@test "a lock on a file with its holder's own pid makes a job, whenever the pid is written, and no other content does" {
    play pid_files
}

# bats test_tags=large
@test "SIGCONT does not end a pause, TERM and timeout kill without a handler, and so does a new session" {
    play ends
}

# bats test_tags=large
@test "a paused job dies with the supervisor" {
    play dies_with_supervisor
}

# bats test_tags=large
@test "a job under a debugger gets SIGTERM at the end of the lease, and the others are paused" {
    play debugged
}

# bats test_tags=large
@test "a paused job is killed when only another ensemble answers" {
    play other_ensemble
}

# bats test_tags=large
@test "outside a lock directory, a job that cannot be stopped gets its lock, and the log says so once" {
    play unguarded
}

# bats test_tags=large
@test "while /proc does not show its job, a lock waits or fails, and is never granted without a guard" {
    play slow_proc
}

# bats test_tags=large
@test "flock -w keeps its limit behind a crowd that waits for /proc" {
    play crowd_before_slow_proc
}

# bats test_tags=large
@test "what a script writes under a lock without a job does not outlive that lock" {
    play fenced_without_job
}

# bats test_tags=large
@test "a mapped page of a job does not outlive its lock, whoever has had it written back" {
    play pages_of_ended_job
}
