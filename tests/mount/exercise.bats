# SPDX-License-Identifier: Apache-2.0
#
# Random operations against a model in memory, on one mount and on two. EXERCISE_SECONDS=60 and
# EXERCISE_SEED=N for other runs.
#
load ../lib/mounts

: "${REPLICAS:=2}"
: "${EXERCISE_SECONDS:=1}"
: "${EXERCISE_SEED:=1}"

exerciser() { "$QUORUMFS_TESTS/mount/exerciser" "$@" >&8; }

@test "the exerciser passes on a local disk, and detects corruption" {
    exerciser "$EXERCISE_SEED" 1 200000 "$T/f"
    CORRUPT_AFTER=300 run -1 exerciser "$EXERCISE_SEED" 20 200000 "$T/f"
}

@test "on one mount each read sees all earlier changes" {
    exerciser "$EXERCISE_SEED" "$EXERCISE_SECONDS" 200000 "$A/f"
    exerciser $((EXERCISE_SEED + 1)) "$EXERCISE_SECONDS" 1000000 "$A/g"
}

@test "on two mounts that take turns with a barrier, each read sees all earlier changes" {
    exerciser "$EXERCISE_SEED" "$EXERCISE_SECONDS" 200000 "$A/f" "$B/f"
    exerciser $((EXERCISE_SEED + 1)) "$EXERCISE_SECONDS" 1000000 "$B/g" "$A/g"
}

@test "through two names of one file, on one mount and on two, each read sees all earlier changes" {
    mkdir "$A/dir"
    touch "$A/f"
    ln "$A/f" "$A/dir/g"
    exerciser "$EXERCISE_SEED" "$EXERCISE_SECONDS" 200000 "$A/f" "$A/dir/g"
    exerciser $((EXERCISE_SEED + 1)) "$EXERCISE_SECONDS" 200000 "$A/f" "$B/dir/g"
}

@test "in large files each read sees all earlier changes" {
    exerciser "$EXERCISE_SEED" "$EXERCISE_SECONDS" 9000000 "$A/f" "$B/f"
}
