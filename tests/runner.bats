# shellcheck shell=bash disable=SC2016
# SPDX-License-Identifier: Apache-2.0
#
# tests/run.sh, run on small test files in a folder of its own.

setup()
{
    mkdir -p "$BATS_TEST_TMPDIR/tests/mount"
    cd "$BATS_TEST_TMPDIR" || return 1
    cp "$BATS_TEST_DIRNAME"/{run.sh,bats.bash} tests
    unset ONLY SOAK QUORUMFS_KERNEL
    export TEST_JOBS=4
}

# add_test FILE TAGS COMMANDS: appends a test to tests/mount/FILE.bats.
add_test() { printf '%s\n' "# bats test_tags=$2" '@test "a test" {' "$3" '}' >>"tests/mount/$1.bats"; }

add_unstable_test() { add_test "$1" '' "[ -e $1.ran ] || { touch $1.ran; false; }"; }

@test "files that pass only at their second run are named in the last line but one" {
    add_unstable_test a
    add_unstable_test b
    add_test c '' true
    run -0 tests/run.sh mount
    [ "${lines[-2]}" = "unstable: tests/mount/a.bats tests/mount/b.bats" ]
    [ "${lines[-1]}" = "3 passed, 0 failed" ]
    run -0 tests/run.sh mount
    [[ $output != *unstable* ]]
}

@test "a file that passes only at its second run is a failure of make soak" {
    add_unstable_test a
    SOAK=1 run -1 tests/run.sh mount
    [ "${lines[-2]}" = "unstable: tests/mount/a.bats" ]
    [ "${lines[-1]}" = "1 passed, 1 failed" ]
    SOAK=1 run -0 tests/run.sh mount
}

@test "a file that fails twice is a failure and is not called unstable" {
    add_test a '' false
    run -1 tests/run.sh mount
    [[ $output != *unstable* ]]
    [ "${lines[-1]}" = "0 passed, 1 failed" ]
}

@test "timed tests run once for each kernel, one at a time, after all other tests" {
    local timed='echo "in $QUORUMFS_KERNEL" >>order; sleep 0.1; echo out >>order'
    add_test a timed "$timed"
    add_test a '' 'sleep 0.2; echo other >>order'
    add_test b kernel,timed "$timed"
    add_test c kernel 'echo other >>order'
    run -0 tests/run.sh mount mount@6.1
    [ "$(xargs <order)" = "other other other in out in out in 6.1 out" ]
    [ "${lines[-1]}" = "6 passed, 0 failed" ]
}

@test "a signal during the first test fails all tests of the file" {
    add_test a '' 'read -r _ _ _ parent _ </proc/$BASHPID/stat; kill "$parent"'
    add_test a '' true
    run ! tests/bats.bash tests/mount/a.bats
    [ "$(grep -c '^not ok' <<<"$output")" -eq 2 ]
}
