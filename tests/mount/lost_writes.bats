#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# How a script learns of a lost write (docs/reference/filesystem.md, "Lost writes"). tests/promises/scripts.py
# crosses ways of writing with troubles; these cases show the edges of each rule.
#
# bats file_tags=large

load ../lib/cases
export CASES=lost_writes.py

@test "a full disk fails the first write, but not a busy log, a truncation or a removal" {
    play first_write
}

@test "only a late first write asks the leader" {
    play round_trips
}

@test "after a loss, fsync and the rename of the empty file fail once, also after a reload and a crash" {
    play later_calls
}

@test "so they do before Linux 6.9, where a crash mounts again" {
    play crash_on_old_kernel
}

@test "a conflict and an error of fsync count as no lost write" {
    play reported
}

@test "an empty file whose redirection has failed in an outage replaces no good one, and fails its job" {
    play refused_open
}

@test "a program that gives up after a refused fallocate leaves the old content" {
    play refused_allocation
}

@test "a refused reservation of space is no loss, so its job succeeds and its file can be rotated" {
    play refused_reservation
}

@test "a handled signal does not fail a first write that waits for the leader" {
    play signal_in_outage
}

@test "vim, sed, rsync, logrotate, SQLite and git work right after a loss" {
    play programs
}

@test "quorumctl lock fails while a file of its job lacks its last change" {
    play lock_status
}

@test "so it does if the job's writes outlast the lock, but not for those of another job" {
    play lock_in_outage
}

@test "quorumctl lock publishes its job's output, and no half file of its caller" {
    play file_of_caller
}

@test "a stop in an outage ends before systemd kills the mount, and logs each dropped change" {
    play stop_in_outage
}
