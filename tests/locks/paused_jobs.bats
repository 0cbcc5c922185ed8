#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# What a pause leaves of a job's calls and time limits (docs/reference/locks.md, "Pausing jobs").

load ../lib/cases

# shellcheck disable=SC2034 # for cases.bash
CASES=paused_jobs.py CASE_SECONDS=150

setup()
{
    needs_fuse
    needs_root
    ensemble_setup
}

# bats file_tags=large

@test "a write, send or recv that a pause has cut is finished, or else its process is killed" {
    timeout 150 "$QUORUMFS_TESTS/locks/cut_calls" 3>&- 8>&-
}

@test "a job loses no output in two pauses, under a mount and under quorumctl" {
    play output
}

@test "a job whose cut call cannot be finished ends as one that cannot be paused" {
    play unmendable
}

@test "a timeout inside a paused job ends only its step" {
    play inner_timeout
}

@test "a timeout around a paused job still ends it, and so does TERM from outside" {
    play outer_signals
}
