#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# What becomes of unpublished changes when a session ends (docs/reference/locks.md, "Writes after a lost session").
# tests/promises/data.py combines the features at random; these cases force the orders that it rarely meets.
#
# bats file_tags=large

load ../lib/cases
export CASES=stale_writes.py

@test "a writer without a lock loses nothing with a session, not even an append in flight" {
    play living_writers
}

@test "an append that an outage refuses drops no accepted one, also if the session ends" {
    play refused_appends
}

@test "a daemon can write the file that its starter had emptied in an earlier session" {
    play inherited_truncation
}

@test "a job that has lost its lock changes nothing while it waits for its signal, and a program beside it is told" {
    play job_outlives_session
}

@test "a stopped job's output is dropped, although the scheduler that has opened it lives" {
    play output_of_scheduler
}

@test "so it is if the session ends before the job" {
    play output_after_killed_session
}

@test "after a crash, the calls and mapped pages of the killed jobs change nothing" {
    play resent_calls
}

@test "on a full disk, the error that a shell ignores at a close fails its next write, and readers do not wait" {
    play full_disk
}

@test "a holder's change that cannot be published before its unlock is dropped, and not sent later" {
    play unlock_on_full_disk
}

@test "a close reports a full disk, although another program's unlock has sent the append again" {
    play close_beside_unlock
}

@test "the close of a locked file reports a full disk, although another program's append waits behind its own" {
    play close_with_lock
}

@test "the fence spares a process that has the locked file open in another mount" {
    play file_of_other_mount
}

@test "quorumctl lock has the mount publish before it releases, also if its keeper is killed" {
    play lock_publishes
}

@test "the half output of a program that quorumctl lock has stopped does not replace the next holder's" {
    play output_of_lock
}

@test "after an outage, elect ends its previous session as soon as the mount has no writes of the program" {
    play elect_after_outage
}

@test "the writes of a leader that an outage has stopped do not follow those of the next leader" {
    play elect_with_late_writes
}

@test "with a frozen mount elect's previous session expires, and its host is a candidate meanwhile" {
    play elect_with_frozen_mount
}

@test "elect's previous session expires too if the tree is unmounted, because that mount may still publish" {
    play elect_with_unmounted_tree
}

@test "quorumctl lock fails if a crash of the mount has lost its program's output, and not for another program's" {
    play lost_output
}

@test "so it does if a full disk refuses the output at the program's exit" {
    play output_on_full_disk
}

@test "a conflict of a conditional change, after which the program tries again, does not fail it" {
    play repeated_conflict
}

# The keeper must kill within an eighth of its session of 10 s.
# bats test_tags=timed
@test "quorumctl lock kills a worker whose parent waits for the mount in its last close" {
    play worker_behind_blocked_program
}
