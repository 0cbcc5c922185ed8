#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# With the default `hard`: which calls wait through an outage, what survives a lost session, and what the fence stops
# (docs/reference/filesystem.md, "Outages").

load ../lib/cases
export CASES=waits.py

@test "calls wait through an outage and through SIGCHLD, and a handled SIGTERM ends them for good" {
    play signals
}

# bats test_tags=large
@test "a handled SIGTERM also ends the wait of a first write" {
    play first_write
}

@test "tries for a lock give up in an outage, but a queued request and a job's calls wait" {
    play tries_for_locks
}

@test "a killed process waits only for timeo, and its data is stored after the outage" {
    play exit_in_outage
}

# bats test_tags=large
@test "a daemon whose log waits for the replicas can start a program" {
    play child_of_daemon
}

# bats test_tags=large
@test "a mount with a mirror gives up the change of a name, but keeps a write" {
    play mirror
}

# bats test_tags=large
@test "all calls give up while only another ensemble answers" {
    play other_ensemble
}

@test "a request for a lock joins the queue again in the next session" {
    play waiter_and_lost_session
}

@test "a lost exclusive lock fences its holder and its daemon until the close, but no append and no sibling" {
    play exclusive_fence
}

# bats test_tags=large
@test "a lost shared lock drops the unpublished changes of its holder, and allows later ones" {
    play shared_fence
}

# bats test_tags=large
@test "the change of a holder that was killed in the cut is dropped" {
    play exited_holder
}

# bats test_tags=large
@test "a log keeps the lines of a daemon, and loses those of a job between them" {
    play shared_log
}

# bats test_tags=large
@test "processes that the mount cannot see are fenced as one" {
    play unseen_holder
}
