#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# tests/soak.sh, with four small stages in place of the real ones. A stage runs the file build/NAME, if there is one.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/repository

setup()
{
    ensemble_setup
    unset SOAK_SETTINGS SOAK_DIR
    enter_new_repository "$T/clone" .gitignore tests/soak.sh common/base/version.h
    sed -i "/^STAGES='/,/'$/c STAGES='a one build/stage one\na two build/stage two\nb three build/stage three\nplatforms far build/stage far'" tests/soak.sh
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

@test "a stage runs alone, and its result counts only for its version and its settings" {
    soak_runs 0 two two
    matches "$output" '*one          -*two          passed*'
    soak_runs 0 two two
    SOAK_SETTINGS=SECONDS=5 soak_runs 0 one one
    matches "$output" '*one          passed*with SECONDS=5*'
    soak_runs 0 'one three'
    echo >>common/base/version.h
    commit_all
    soak_runs 0 'one two three'
    soak_runs 2 '' one four
    matches "$output" "*'four' is not one of a b platforms one two three far"
}

@test "a gate runs its own stages, and other platforms run only if they are named" {
    soak_runs 0 'one two' a
    soak_runs 0 three
    soak_runs 0 far a platforms
}

@test "after a fix, another clone repeats check and the failed stage, and shows the commit of each result" {
    local before
    export SOAK_DIR=$T/results
    sed -i s/a.one.build.stage.one/'a check build\/stage check'/ tests/soak.sh
    commit_all
    before=$(git rev-parse --short=8 HEAD)
    echo 'exit 1' >build/three
    soak_runs 1 'check two three'
    touch fix
    commit_all
    git clone -q . ../other
    install -D build/stage ../other/build/stage
    cd ../other
    soak_runs 0 'check three'
    matches "$output" "*two          passed   $before*three        passed   $(git rev-parse --short=8 HEAD)*"
}

@test "each target of make help that checks something runs in CI or in the soak" {
    local target
    cd "$SOURCES"
    for target in $(make -s help | awk '$2 ~ /^[a-z-]+$/ { print $2 }'); do
        case $target in
        all | help | up | down | clean | format | bench | compat-folder | screenshot | soak) ;; # These check nothing,
        install | uninstall | deb | image | release | static-packages) ;;                       # and these only pack.
        one | unit) ;;                                                                          # parts of `test`
        site | man-pages) ;;                                                                    # packaging/manual.bats checks these.
        *) grep -qE "^[^#]*(make|part) $target( |$)" .ci/run tests/soak.sh || { echo "nothing runs $target" && false; } ;;
        esac
    done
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
