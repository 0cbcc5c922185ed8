# shellcheck shell=bash disable=SC2016
# SPDX-License-Identifier: Apache-2.0
#
# tests/run.sh and the checks of tests/tidy.sh, run on small files in a folder of their own.
#
# bats file_tags=large

load lib/rights

setup()
{
    mkdir -p "$BATS_TEST_TMPDIR"/tests/{cluster,mount,raft,unit}
    cd "$BATS_TEST_TMPDIR" || return 1
    cp "$BATS_TEST_DIRNAME"/{run.sh,bats.bash} tests
    unset ONLY SOAK QUORUMFS_SAN QUORUMFS_EMULATOR SLOWNESS BUSY_MS CI QUORUMFS_SAN_UNIT
    export BUILD=$PWD
    export TEST_JOBS=4
}

# add_test FILE TAGS COMMANDS: appends a test to tests/cluster/FILE.bats.
add_test() { printf '%s\n' "# bats test_tags=$2" '@test "a test" {' "$3" '}' >>"tests/cluster/$1.bats"; }

@test "a failed test fails the run and does not run again, with the tag timed or without" {
    add_test a '' '[ -e other.ran ] || { touch other.ran; false; }'
    add_test a timed '[ -e timed.ran ] || { touch timed.ran; false; }'
    add_test b '' true
    run -1 tests/run.sh cluster
    [ "${lines[-1]}" = "1 passed, 2 failed" ]
}

@test "the end of a run names each failed test and its line" {
    add_test a '' 'seq 100; test -e missing'
    add_test a '' true
    add_test b timed true
    run -1 tests/run.sh cluster
    [ "${lines[-7]}" = 'failed in tests/cluster/a.bats' ]
    [[ ${lines[*]: -6:4} == *'not ok 1 a test'*'test -e missing'*'a.bats, line 3'* ]]
}

@test "that list shows a wrong status, although much output has come before it" {
    add_test a '' 'seq 9; run -3 false'
    run -1 tests/run.sh cluster
    [ "${lines[-3]}" = '    # status 1 instead of 3: false' ]
}

@test "so it does an exception of Python" {
    add_test a '' 'seq 9; python3 -c "assert False, 7"'
    run -1 tests/run.sh cluster
    [ "${lines[-3]}" = '    # AssertionError: 7' ]
}

@test "make soak gives timed tests no allowance for a busy machine, except under sanitizers" {
    add_test a timed 'echo "timed=${BUSY_MS:-default}" >>busy'
    add_test a '' 'echo "other=${BUSY_MS:-default}" >>busy'
    tests/run.sh cluster
    SOAK=1 tests/run.sh cluster
    SOAK=1 QUORUMFS_SAN=address tests/run.sh cluster
    [ "$(xargs <busy)" = "other=default timed=default other=default timed=0 other=default timed=default" ]
}

@test "timed tests run one at a time, after all other tests" {
    local timed='echo in >>order; sleep 0.1; echo out >>order' # duration: lets another test overlap
    add_test a timed "$timed"
    add_test a '' 'sleep 0.2; echo other >>order' # duration: lets a timed test overtake
    add_test b uml,timed "$timed"
    add_test c uml 'echo other >>order'
    run -0 tests/run.sh cluster
    [ "$(xargs <order)" = "other other in out in out" ]
    [ "${lines[-1]}" = "4 passed, 0 failed" ]
}

@test "a test file does not see the mounts of another that runs at the same time" {
    needs_namespaces
    mkdir folder
    mkfifo mounted looked
    add_test a '' 'mount -t tmpfs tmpfs folder; touch folder/file; echo >mounted; read -r _ <looked; umount folder'
    add_test b '' 'read -r _ <mounted; seen=$(ls folder); echo >looked; [ -z "$seen" ]'
    run -0 tests/run.sh cluster
}

@test "make test leaves out the tests with the tag large, and make check counts each test once" {
    add_test a '' 'echo small >>order'
    add_test a large 'echo large >>order'
    add_test b large,timed 'echo timed >>order'
    ONLY=cluster run -0 tests/run.sh --small
    [ "${lines[-1]}" = "1 passed, 0 failed" ]
    ONLY=cluster run -0 tests/run.sh --large
    [ "${lines[-1]}" = "3 passed, 0 failed" ]
    [ "$(xargs <order)" = "small large timed" ]
}

@test "a unit test under sanitizers counts only if it fails" {
    mkdir -p san/tests/unit
    touch tests/unit/test_a.c
    printf '#!/bin/sh\necho 1..1; echo ok 1\n' | tee tests/unit/test_a >san/tests/unit/test_a
    chmod +x {.,san}/tests/unit/test_a
    QUORUMFS_SAN_UNIT=san run -0 tests/run.sh unit sanitized
    [ "${lines[-1]}" = "1 passed, 0 failed" ]
    echo 'exit 1' >>san/tests/unit/test_a
    QUORUMFS_SAN_UNIT=san run -1 tests/run.sh unit sanitized
    [ "${lines[-1]}" = "1 passed, 1 failed" ]
}

@test "each reason for a skip is printed once, and in CI an unexpected one fails" {
    add_test a '' true
    add_test a '' 'skip "no moon"'
    add_test b '' 'skip "no moon"'
    echo 'no sun' >tests/skips.txt
    run -0 tests/run.sh cluster
    [ "$(grep moon <<<"$output")" = "2 skipped: no moon" ]
    CI=true run -1 tests/run.sh cluster
    [ "${lines[-1]}" = "1 passed, 2 failed" ]
    echo 'no moon' >>tests/skips.txt
    CI=true run -0 tests/run.sh cluster
}

@test "a test is skipped only for a right that it lacks, and the summary says how to get that right" {
    local right
    needs_machine
    cp -r "$BATS_TEST_DIRNAME/lib" tests
    echo 'load ../lib/rights' >tests/cluster/a.bats
    for right in root namespaces fuse network machine; do
        add_test a '' "needs_$right"
    done
    run -0 "$BATS_TEST_DIRNAME/restricted.py" docker tests/run.sh cluster
    [[ $output == *"1 skipped: needs FUSE; give a container --device /dev/fuse"*"1 passed, 0 failed" ]]
    run -0 "$BATS_TEST_DIRNAME/restricted.py" docker-fuse tests/run.sh cluster
    [[ $output == *"--cap-add NET_ADMIN"*"--privileged"*"3 passed, 0 failed" ]]
}

@test "make one builds only what a file needs, runs the tests with a word, and fails if there is none" {
    cp -r "$BATS_TEST_DIRNAME"/{one.sh,lib} tests
    install -D /bin/true packaging/deps.sh
    touch tests/cluster/{free_ports,flood}.c tests/unit/test_a.c
    echo 'load ../lib/cluster' >tests/cluster/a.bats
    printf '@test "%s" {\n%s\n}\n' 'this (one)' true other false >>tests/cluster/a.bats
    run -0 tests/one.sh tests/cluster/a.bats 'this (one)' echo
    [ "${lines[0]}" = "all $BUILD/tests/cluster/free_ports" ]
    run -1 tests/one.sh tests/cluster/a.bats missing true
    [[ $output == *'no test'*'matches "missing"' ]]
    run -2 tests/one.sh tests/missing.bats '' true

    ln -s "$QUORUMFS_TESTS/unit/fs/ctl/test_ctl" tests/unit/test_a
    CMOCKA_MESSAGE_OUTPUT=TAP run -0 tests/one.sh tests/unit/test_a.c having_changed_nothing echo
    [ "${lines[0]}" = "$BUILD/tests/unit/test_a" ]
    [ "$(grep -c '^ok' <<<"$output")" -eq 1 ]
    run -1 tests/one.sh tests/unit/test_a.c no_such_word true
}

@test "a signal during the first test fails all tests of the file" {
    add_test a '' 'read -r _ _ _ parent _ </proc/$BASHPID/stat; kill "$parent"'
    add_test a '' true
    run ! tests/bats.bash tests/cluster/a.bats
    [ "$(grep -c '^not ok' <<<"$output")" -eq 2 ]
}

@test "a failure of setup_file fails all tests of the file, and names its command first and once" {
    echo 'setup_file() { echo noise; test -e missing; }' >tests/cluster/a.bats
    add_test a '' true
    add_test a '' true
    run ! tests/bats.bash tests/cluster/a.bats
    [ "$(grep -c '^not ok' <<<"$output")" -eq 2 ]
    [ "${lines[2]}" = '# test -e missing' ]
    [ "${lines[3]}" = '#   a.bats, line 1' ]
    [ "$(grep -c noise <<<"$output")" -eq 1 ]
}

@test "the end of a test ends its own processes, but not another process that has got one of their pids" {
    local stranger
    sleep 1000 3>&- &
    stranger=$!
    cp -r "$BATS_TEST_DIRNAME/lib" tests
    printf '%s\n' 'load ../lib/ensemble' 'setup() { ensemble_setup; }' 'teardown() { ensemble_teardown; }' >tests/cluster/a.bats
    add_test a '' "in_background sleep 1000; echo \$! >own; OTHERS+=($stranger); HOLDERS[a]=$stranger"
    run -0 tests/bats.bash tests/cluster/a.bats
    [ ! -e "/proc/$(<own)" ]
    kill "$stranger"
}

@test "bats, bash and Python files are linted unless they are listed as old" {
    mkdir -p .ci packaging/demo tests/lib build
    rm tests/run.sh tests/bats.bash
    cp "$BATS_TEST_DIRNAME/tidy.sh" build # outside the folders that it lints
    touch build/flags tests/unlinted.txt
    lint() { XDG_CACHE_HOME=$PWD/cache BUILD=build build/tidy.sh scripts; }
    echo '#!/bin/sh' >packaging/demo/empty.sh
    chmod +x packaging/demo/empty.sh
    add_test a '' 'rm $BATS_TEST_TMPDIR/file'
    printf '%s\n' '# shellcheck shell=bash' 'rm $1' >tests/lib/b.bash
    echo 'import os' >tests/cluster/c.py
    printf '%s\n' '#!/usr/bin/python3' 'print(unknown)' >packaging/demo/d
    chmod +x packaging/demo/d
    run -1 lint
    [[ $output == *"In tests/cluster/a.bats line 3"* && $output == *"In tests/lib/b.bash line 2"* ]]
    [[ $output == *"tests/cluster/c.py:1"*"unused"* && $output == *"packaging/demo/d:2"*"undefined name"* ]]
    printf '%s\n' tests/cluster/a.bats tests/lib/b.bash tests/cluster/c.py packaging/demo/d >tests/unlinted.txt
    run -0 lint
    rm tests/cluster/c.py
    run -1 lint
    [[ $output == *"tests/unlinted.txt: tests/cluster/c.py does not exist"* ]]
}

@test "the analyzer repeats only files with findings, and those whose preprocessed text has changed" {
    [[ $(clang-format --version) == *"version 14."* ]] || skip "needs LLVM 14"
    mkdir -p common fs server build/gen/common/wire
    cp "$BATS_TEST_DIRNAME/tidy.sh" tests
    cp "$BATS_TEST_DIRNAME/../.clang-tidy" .
    touch build/gen/common/wire/wire.pb-c.h
    echo -I. >build/flags
    analyze() { XDG_CACHE_HOME=$PWD/cache BUILD=build tests/tidy.sh analyzer; }
    echo '#define PARTS 1' >common/parts.h
    printf '%s\n' '#include "common/parts.h"' 'int share(int n) { int parts = PARTS; return n / parts; }' >fs/share.c
    echo 'int one(void) { return 1; }' >fs/one.c
    run -0 analyze
    [[ $output == *"analyzing fs/share.c"* && $output == *"analyzing fs/one.c"* ]]
    echo '/* a comment */' >>common/parts.h
    run -0 analyze
    [[ $output != *analyzing* ]]
    echo '#define PARTS 0' >common/parts.h
    for _ in first second; do
        run -1 analyze
        [[ $output == *"fs/share.c:2:"*"Division by zero"* && $output != *fs/one.c* ]]
    done
}

# plant FOLDER CALL: copies the pure folders and their objects, and adds a file to FOLDER that makes this call.
plant()
{
    local clone=$BATS_TEST_DIRNAME/..
    mkdir -p server fs common build/obj/{server,fs}
    cp "$BATS_TEST_DIRNAME"/{tidy.sh,layers.txt} tests
    cp -rsn "$clone"/server/{tree,raft} server
    cp -rsn "$QUORUMFS_TESTS"/../obj/server/{tree,raft} build/obj/server
    cp -rsn "$clone"/fs/ctl fs
    cp -rsn "$QUORUMFS_TESTS"/../obj/fs/ctl build/obj/fs
    touch build/flags
    echo "long $2(void *); long planted(void) { return $2(0); }" >"$1/planted.c"
    gcc -w -c -o "build/obj/$1/planted.o" "$1/planted.c"
}

@test "a folder of the tree may call only the folders before it" {
    plant server/tree/ops tree_remove
    BUILD=build run -0 tests/tidy.sh calls
    plant server/tree/nodes tree_remove
    BUILD=build run -1 tests/tidy.sh calls
    [ "${lines[2]}" = "# server/tree/nodes/planted.c: may not use tree_remove of server/tree/ops/remove.c (tests/layers.txt)" ]
}

@test "a subfolder of the tree may not read the clock" {
    plant server/tree/ops time
    BUILD=build run -1 tests/tidy.sh symbols
    [[ $output == *"server/tree/ops/planted.o: may not use time"* ]]
}

@test "the machines of the deploy and the agent may do no I/O" {
    for folder in fs/ctl/{deploy,agent}/machine; do
        for call in write posix_spawn rollout_table_read; do
            plant "$folder" "$call"
            BUILD=build run -1 tests/tidy.sh symbols
            [[ $output == *"$folder/planted.o: may not use $call"* ]]
        done
        echo '#include "fs/ctl/deploy/rollout/rollout.h"' >"$folder/planted.c"
        BUILD=build run -1 tests/tidy.sh layers
        [[ $output == *"$folder/planted.c:1: may not include"* ]]
    done
}

@test "a source folder may have 45 files" {
    plant server/tree/ops time
    touch fs/{1..45}.h
    BUILD=build run -0 tests/tidy.sh sizes
    touch fs/46.h
    BUILD=build run -1 tests/tidy.sh sizes
    [[ $output == *"fs: 46 files"* ]]
}
