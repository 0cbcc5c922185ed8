#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# How long the exit of a program waits for its unpublished files (docs/reference/filesystem.md, "An exit").

load ../lib/cases
export CASES=exits.py

@test "a normal exit waits through an outage, also with threads, locks or a signal" {
    play in_outage
}

# bats file_tags=large

@test "a normal exit waits for room, also under a lock" {
    play on_full_disk
}

@test "an exit waits only briefly for its unlocks" {
    play only_unlock
}

@test "a killed process with threads waits only for timeo" {
    play killed_with_threads
}

@test "with soft, a normal exit gives up" {
    play soft
}

@test "a normal exit waits for the last line of ctl" {
    play line_of_ctl
}

@test "a stop of the mount ends a waiting exit" {
    play stop_of_mount
}

@test "a shutdown ends an exit and a close that wait for room" {
    play shutdown
}

@test "a waiting exit of a job ends with its session, and the job does not go on" {
    play fence
}

@test "a close costs no more beside 100 other writers than beside 20" {
    play crowd
}

# The lease must outlast the start of the job.
# bats test_tags=large,timed
@test "a waiting exit counts as paused" {
    play pause
}
