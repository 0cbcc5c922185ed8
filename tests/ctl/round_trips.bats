#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Commands for many nodes send their requests together. One request after another would take hundreds of round trips, so the
# limits leave room for a busy machine.
#
# bats file_tags=large

load ../lib/cluster

# takes_at_most TRIPS JOB...: runs these jobs of tests/bench/growth.py.
takes_at_most()
{
    local most=$1 job trips
    shift
    start_ensemble 1
    T=$T PATH=$QUORUMFS_BIN:$PATH python3 -B "$BATS_TEST_DIRNAME/../bench/growth.py" "$@" | tee "$T/trips"
    for job; do
        trips=$(awk -v job="$job" '$1 == job { print $2 }' "$T/trips")
        [ "$trips" -le "$most" ]
    done
}

@test "a rollback, its review, a restore and a diff need no round trip for each file" {
    takes_at_most 90 deploy_at review restore_at diff
}

@test "a restore and a diff need no round trip for each large file" {
    takes_at_most 70 large_restore large_diff
}

@test "rm needs no round trip for each argument, also through a link and with -r" {
    takes_at_most 60 rm rm_links rm_recursive
}

@test "a diff and a review start no process for each file" {
    takes_at_most 3 diff_processes review_processes
}

@test "du and locks -r need no round trip for each directory" {
    takes_at_most 40 du locks
}
