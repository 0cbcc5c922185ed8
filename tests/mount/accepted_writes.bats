#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# What becomes of a write that has succeeded, with default options (docs/reference/filesystem.md, "Errors" and "Lost writes").
#
# bats file_tags=large

load ../lib/cases
export CASES=accepted_writes.py

@test "on a full disk a close waits for room, a killed process leaves its data queued, and no removal waits" {
    play full_disk
}

@test "a killed process waits for room only once, however many files it closes" {
    play exit_with_many_files
}

@test "a second redirection does not empty a file whose data waits for room" {
    play second_writer
}

@test "fallocate and futimens together change only the mtime" {
    play only_times
}

@test "a locked job's output waits for room only as long as its close" {
    play locked_job
}

@test "a rewrite yields to another host once its close has stopped waiting, and not before" {
    play late_rewrite
}

@test "so does a rewrite that has waited for room" {
    play late_after_full_disk
}

@test "a mapped page of a locked job ends with its session, whoever has had it written back" {
    play page_of_job
}

@test "the mount logs the loss of unpublished data if another host removes the file" {
    play removal
}
