#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
#   bats.bash [-f WORD] [-t TAG,!TAG...] FILE...
#
# Runs the tests of bats files as bats does, and writes TAP. -f selects tests by name, -t by the tags that they have or,
# after `!`, do not have. It fails if no test is selected.
# Starting processes is the main cost of a short test, and bats itself starts thirty for each.
#
# shellcheck disable=SC2034,SC2317 # the files use it
set -eE

NO_TEST=64 # the status of a file in which no test is selected
word=
wanted_tags=()
while getopts f:t: option; do
    case $option in
    f) word=$OPTARG ;;
    t) IFS=, read -ra wanted_tags <<<"$OPTARG" ;;
    *) exit 2 ;;
    esac
done
shift $((OPTIND - 1))
work=$(mktemp -d "${TMPDIR:-/tmp}/quorumfs-bats.XXXXXX")
trap 'rm -rf "$work"' EXIT
exec 3>&1
# On a host that has joined an ensemble, a quorumctl without servers would reach that ensemble.
export QUORUMFS_HOST_CONF=/nonexistent

# ---- the functions of bats that the files use ----

load()
{
    # shellcheck disable=SC1090
    . "$BATS_TEST_DIRNAME/$1.bash"
}

setup_file() { :; }
teardown_file() { :; }
setup() { :; }
teardown() { :; }
bats_require_minimum_version() { :; }

# run [-STATUS | !] [--separate-stderr] COMMAND...
run()
{
    local wanted=any errors=/dev/stdout
    case $1 in
    -[0-9]*) wanted=${1#-} && shift ;;
    !) wanted=failure && shift ;;
    esac
    [ "$1" != --separate-stderr ] || { errors=$BATS_TEST_TMPDIR/stderr && shift; }
    status=0
    output=$("$@" 2>"$errors") || status=$?
    IFS=$'\n' read -r -d '' -a lines <<<"$output" || true
    if [ "$errors" != /dev/stdout ]; then
        stderr=$(<"$errors")
        IFS=$'\n' read -r -d '' -a stderr_lines <<<"$stderr" || true
    fi
    case $wanted in
    any | "$status") return 0 ;;
    failure) [ "$status" -eq 0 ] || return 0 ;;
    esac
    echo "status $status instead of $wanted: $*"$'\n'"$output"
    return 1
}

# skip REASON: skips the current test. When called from setup_file, skips all tests of the file.
skip()
{
    echo "$1" >"$work/skip"
    BATS_TEST_COMPLETED=1
    exit 0
}

# ---- a file ----

# `make test` and `make check` must not depend on chance. The soak, and a run of one kind or file, get new seeds.
fix_seed() { [ -z "${TIER:-}" ] || [ -n "${SOAK:-}" ] || RANDOM=1; }

# has_wanted_tags TAG,TAG...: true if a test with these tags is selected by -t.
has_wanted_tags()
{
    local tag
    for tag in "${wanted_tags[@]}"; do
        if [[ $tag == '!'* ]]; then
            [[ ,$1, != *",${tag#!},"* ]] || return 1
        else
            [[ ,$1, == *",$tag,"* ]] || return 1
        fi
    done
}

# Defines the tests as the functions test_0, test_1... and puts the names of the selected tests into the array `names`.
read_file()
{
    local line name count=0 file_tags='' test_tags='' pattern='^@test "(.*)" \{$'
    names=()
    while IFS= read -r line; do
        if [[ $line =~ $pattern ]]; then
            name=${BASH_REMATCH[1]}
            if [[ $name == *"$word"* || $name =~ $word ]] && has_wanted_tags "$file_tags,$test_tags"; then
                names[count]=$name
            fi
            line="test_$((count++)) () {"
            test_tags=
        elif [[ $line == '# bats '*_tags=* ]]; then
            declare "${line#\# bats }"
        fi
        echo "$line"
    done <"$1" >"$work/${1##*/}"
    # shellcheck disable=SC1090
    . "$work/${1##*/}"
}

# note_failure LINE COMMAND: records the command and the call stack.
note_failure()
{
    local at=$1 i
    {
        echo "$2"
        for ((i = 1; i < ${#FUNCNAME[@]} - 2; i++)); do
            [ "${FUNCNAME[i]}" != run_test ] || break
            echo "  ${BASH_SOURCE[i]##*/}, line $at"
            at=${BASH_LINENO[i]}
        done
    } >>"$work/trace"
}

end_test()
{
    local status=$?
    teardown
    exit "$status"
}

# Runs one test, in a subshell.
run_test()
{
    trap end_test EXIT
    trap 'note_failure "$LINENO" "$BASH_COMMAND"' ERR
    BATS_TEST_COMPLETED=
    fix_seed
    setup
    "test_$1"
    BATS_TEST_COMPLETED=1
}

# tell STATUS NAME: prints the result and its seconds, and the output of a failed test.
tell()
{
    local result=ok remark=" ($((SECONDS - begin)) s)"
    if [ "$1" -ne 0 ]; then
        result='not ok'
        failed=1
    elif [ -e "$work/skip" ]; then
        remark=" # skip $(<"$work/skip")"
    fi
    echo "$result $((++number)) $2$remark" >&3
    [ "$1" -eq 0 ] || cat "$work/trace" "$work/output" 2>/dev/null | sed 's/^/# /' >&3
}

end_file()
{
    local status=1 name
    if [ "$number" -eq 0 ]; then # setup_file has failed or skipped, or a signal has ended the first test.
        [ ! -e "$work/skip" ] || status=0
        for name in "${names[@]}"; do
            tell "$status" "$name"
            rm -f "$work/trace" "$work/output" # they are the same for all tests
        done
    fi
    teardown_file >&2
    exit "$failed"
}

# Runs one file, in a subshell.
run_file()
{
    local i folders status
    number=0 failed=0 begin=$SECONDS # not local: end_file needs them
    export BATS_TEST_DIRNAME BATS_FILE_TMPDIR=$work/file BATS_TEST_TMPDIR
    BATS_TEST_DIRNAME=$(cd "$(dirname "$1")" && pwd)
    fix_seed
    read_file "$1"
    echo "1..${#names[@]}"
    rm -rf "${work:?}"/*
    [ "${#names[@]}" -ne 0 ] || exit "$NO_TEST"
    folders=("${!names[@]}")
    mkdir "$work/file" "${folders[@]/#/$work/}"
    trap end_file EXIT
    trap 'note_failure "$LINENO" "$BASH_COMMAND"' ERR
    setup_file >"$work/output" 2>&1
    trap - ERR
    BATS_TEST_COMPLETED=1
    for i in "${!names[@]}"; do
        [ ! -e "$work/skip" ] || rm "$work/skip"
        : >"$work/trace"
        BATS_TEST_TMPDIR=$work/$i
        begin=$SECONDS
        set +e # Using `||` instead would disable `set -e` inside the test.
        (set -e; run_test "$i") >"$work/output" 2>&1
        status=$?
        set -e
        tell "$status" "${names[i]}"
    done
}

status=0 has_run=
for file; do
    set +e
    (set -e; run_file "$file")
    result=$?
    set -e
    [ "$result" -eq "$NO_TEST" ] || status=$((status | result)) has_run=yes
done
if [ -z "$has_run" ]; then
    echo "bats.bash: no test in $* matches${word:+ \"$word\"}${wanted_tags[*]:+ the tags ${wanted_tags[*]}}" >&2
    exit 1
fi
exit "$status"
