#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Tests many locks, and many waiters for one lock. Checks the order of the grants and prints timings. For a long run, set
# LOCKS=10000.

load ../lib/cluster
load ../lib/shared

: "${LOCKS:=500}"

# many SPACE: runs bench_locks and prints its figures.
many()
{
    "$QUORUMFS_TESTS/bench/bench_locks" "$(servers)" "$1" "$LOCKS" "${PIDS[@]}" >"$T/figures"
    sed 's/^/# /' "$T/figures" >&3
    grep -q "locks=$LOCKS space=$1 " "$T/figures"
}

@test "one session holds many flocks, and one flock passes through many waiters in order" {
    many flock
}

# bats test_tags=large
@test "one session holds many range locks, and one range lock passes through many waiters in order" {
    many range
}
