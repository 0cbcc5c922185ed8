# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Random operations against a model in memory, on one mount and on two. EXERCISE_SECONDS=60 and
# EXERCISE_SEED=N for other runs.
#
# bats file_tags=kernel

load ../lib/ensemble

: "${EXERCISE_SECONDS:=1}"
: "${EXERCISE_SEED:=1}"

setup()
{
    ensemble_setup
    write_configs 3
    start_replicas
    mount_tree a 1 2 3
    mount_tree b 2 3 1
}

teardown() { ensemble_teardown; }

exerciser() { "$QUORUMFS_TESTS/mount/exerciser" "$@" >&8; }

@test "the exerciser passes on a local disk, and detects corruption" {
    exerciser "$EXERCISE_SEED" 1 200000 "$T/f"
    CORRUPT_AFTER=300 run "$QUORUMFS_TESTS/mount/exerciser" "$EXERCISE_SEED" 20 200000 "$T/f"
    [ "$status" -eq 1 ]
}

@test "on one mount each read sees all earlier changes" {
    exerciser "$EXERCISE_SEED" "$EXERCISE_SECONDS" 200000 "$T/a/f"
    exerciser $((EXERCISE_SEED + 1)) "$EXERCISE_SECONDS" 1000000 "$T/a/g"
}

@test "on two mounts that take turns with a barrier, each read sees all earlier changes" {
    exerciser "$EXERCISE_SEED" "$EXERCISE_SECONDS" 200000 "$T/a/f" "$T/b/f"
    exerciser $((EXERCISE_SEED + 1)) "$EXERCISE_SECONDS" 1000000 "$T/b/g" "$T/a/g"
}

@test "through two names of one file, on one mount and on two, each read sees all earlier changes" {
    mkdir "$T/a/dir"
    touch "$T/a/f"
    ln "$T/a/f" "$T/a/dir/g"
    exerciser "$EXERCISE_SEED" "$EXERCISE_SECONDS" 200000 "$T/a/f" "$T/a/dir/g"
    exerciser $((EXERCISE_SEED + 1)) "$EXERCISE_SECONDS" 200000 "$T/a/f" "$T/b/dir/g"
}

@test "in large files each read sees all earlier changes" {
    exerciser "$EXERCISE_SEED" "$EXERCISE_SECONDS" 9000000 "$T/a/f" "$T/b/f"
}
