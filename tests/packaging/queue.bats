#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# `work-queue.sh serve` and `put` (docs/using/queues.md). examples.bats has `work`, and discovery.bats the guide's unit.
# QUEUE_JOBS=300 is the number of jobs that meet the troubles; the soak takes 5,000.
#
# bats file_tags=large

load ../lib/cases
export CASES=queue_cases.py

@test "put takes data with a leading dash, empty data, and any bytes from standard input" {
    play any_data
}

@test "put refuses further arguments and too much data, and says when it creates the queue" {
    play put_messages
}

@test "idle workers write no log entries for running jobs, and still take the job of a killed worker" {
    play idle_workers
}

@test "the tries of a failing job spread over ten minutes and delay no other job; it can return from failed" {
    play failing_job
}

@test "the job of a killed worker waits for no backlog, and one that kills each worker ends in failed" {
    play killed_worker
}

@test "no link or odd name in the queue reaches a local file, or holds up other jobs" {
    play links
}

@test "a job that is a link only while the worker opens it reads no local file" {
    play link_in_a_race
}

@test "a wrong command or setting uses up no try" {
    play wrong_usage
}

@test "no job is lost or runs twice at a time through kills, a cut and an outage, and each repeat has a higher try" {
    SLOWNESS=$((${SLOWNESS:-1} * ${SOAK:+5 * }3)) play troubles
}
