#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# tests/soak.sh, with three small stages in place of the real ones. A stage runs the file build/NAME, if there is one.

load ../lib/cluster
load ../lib/repository

setup()
{
    ensemble_setup
    unset SOAK_SETTINGS
    enter_new_repository "$T/clone" .gitignore tests/soak.sh
    sed -i "/^STAGES='/,/'$/c STAGES='one build/stage one\ntwo build/stage two\nthree build/stage three'" tests/soak.sh
    commit_all
    mkdir build
    # shellcheck disable=SC2016 # to be expanded by the stage
    printf '%s\n' '#!/bin/sh' 'echo "$1" | tee -a build/ran' '[ ! -e "build/$1" ] || . "build/$1"' >build/stage
    chmod +x build/stage
}

# soak_runs STATUS 'STAGE...' [ARGUMENT...]: soak.sh runs exactly these stages, and exits with this status.
soak_runs()
{
    : >build/ran
    run "-$1" tests/soak.sh "${@:3}"
    matches "$(xargs <build/ran)" "$2"
}

@test "the soak goes on after a failed stage, and the next run repeats only the stages that have not passed" {
    echo 'exit 1' >build/one
    echo 'exit 77' >build/three
    soak_runs 1 'one two three'
    matches "$output" '*one          failed*two          passed*three        skipped*'
    prints one cat "build/soak/$(git rev-parse HEAD)/one.log"
    rm build/one build/three
    soak_runs 0 'one three'
    soak_runs 0 ''
    matches "$output" '*one          passed*two          passed*three        passed*'
}

@test "a stage runs alone, and its result counts only for its commit and its settings" {
    soak_runs 0 two two
    matches "$output" '*one          -*two          passed*'
    soak_runs 0 two two
    SOAK_SETTINGS=SECONDS=5 soak_runs 0 one one
    matches "$output" '*one          passed*with SECONDS=5*'
    soak_runs 0 'one three'
    touch new
    commit_all
    soak_runs 0 'one two three'
    soak_runs 2 '' one four
    matches "$output" "*'four' is not one of one two three"
}

@test "a dirty tree neither records results nor uses them" {
    soak_runs 0 one one
    touch new
    soak_runs 0 'one two three'
    matches "$output" '*three        passed*not recorded*'
    rm new
    echo 'touch new' >build/two
    soak_runs 0 'two three'
    rm new build/two
    soak_runs 0 'two three'
}

@test "an interrupted stage loses its earlier result, and ends the run" {
    soak_runs 0 'one two three'
    # shellcheck disable=SC2016 # to be expanded by the stage
    echo 'kill "$(cat build/pid)"' >build/two
    : >build/ran
    # shellcheck disable=SC2016 # to be expanded by the inner shell
    run -130 sh -c 'echo $$ >build/pid; exec tests/soak.sh two three'
    prints two cat build/ran
    rm build/two
    soak_runs 0 two
}
