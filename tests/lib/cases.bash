# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
#
# For a bats file whose cases are functions in the Python file that it names in CASES, and use the hosts of tests/promises. Each
# case runs in a pid namespace of its own, so no signal can reach another process.

load ../lib/ensemble

setup()
{
    ensemble_setup
    needs_fuse
}

teardown() { ensemble_teardown; }

# play CASE: kills the case after CASE_SECONDS.
play()
{
    write_configs 1
    # shellcheck disable=SC2016 # to be expanded by the inner shell, which is process 1 and collects the orphans
    T=$T PYTHONPATH=$BATS_TEST_DIRNAME/../promises:$BATS_TEST_DIRNAME/../lib timeout -s KILL "${CASE_SECONDS:-$((90 * ${SLOWNESS:-1}))}" \
        unshare --pid --fork --mount-proc --kill-child setsid sh -c '"$@"; exit' sh python3 -B "$BATS_TEST_DIRNAME/$CASES" "$1" 3>&- 8>&-
}
