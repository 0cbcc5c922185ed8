#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Generated scripts with a `mkdir` lock (job_cases.py). JOB_CASES=n runs so many random combinations instead of all pairs.
# SEED=n repeats a run.
#
# bats file_tags=large

load ../lib/ensemble

: "${SEED:=$((RANDOM * 32768 + RANDOM))}"

setup()
{
    needs_fuse
    ensemble_setup
}

teardown() { ensemble_teardown; }

@test "a lock lasts as long as its work, however the script is started, wrapped and ended" {
    write_configs 1
    chmod 755 "$T"
    # shellcheck disable=SC2016 # to be expanded by the inner shell, which is process 1 and collects the orphans
    T=$T BUSY_MS=$BUSY_MS PYTHONPATH=$BATS_TEST_DIRNAME/../promises:$BATS_TEST_DIRNAME/../lib \
        unshare --pid --fork --mount-proc --kill-child setsid sh -c '"$@"; exit' sh \
        python3 -B "$BATS_TEST_DIRNAME/job_cases.py" "$SEED" ${JOB_CASES:+"$JOB_CASES"} 3>&- 8>&- >"$T/result" ||
        { cat "$T/result"; false; }
    sed 's/^/# /' "$T/result" >&3
}
