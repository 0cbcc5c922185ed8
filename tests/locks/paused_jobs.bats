#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# What a pause leaves of a job's calls and time limits (docs/reference/locks.md, "Pausing jobs").
# Each case of paused_jobs.py runs in a pid namespace of its own, so no signal can reach another process.

load ../lib/ensemble

setup()
{
    needs_fuse
    needs_root
    ensemble_setup
}

teardown() { ensemble_teardown; }

play()
{
    write_configs 1
    # shellcheck disable=SC2016 # to be expanded by the inner shell, which is process 1 and collects the orphans
    T=$T PYTHONPATH=$BATS_TEST_DIRNAME/../promises:$BATS_TEST_DIRNAME/../lib timeout -s KILL 150 \
        unshare --pid --fork --mount-proc --kill-child setsid sh -c '"$@"; exit' sh python3 -B "$BATS_TEST_DIRNAME/paused_jobs.py" "$1" 3>&- 8>&-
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
