# shellcheck shell=bash disable=SC2016
# SPDX-License-Identifier: Apache-2.0
#
# The lines of docs/reference/filesystem.md, "Lost writes", and the barriers that we ship. tests/coreutils.sh repeats the forms
# with uutils and busybox.
#
# bats file_tags=large

: "${REPLICAS:=1}"
load ../lib/mounts
load ../lib/recipes

setup()
{
    mounts_setup
    PATH=$T/bin:$QUORUMFS_BIN:$PATH
    mkdir "$A/d"
    ctl 1 quota --bytes 4000 /d
    echo old >"$A/d/f"
}

# run_form N REPORT: runs the page's N-th form, with these commands as the program `report`. The form's shell closes the file
# last, and ignores the error.
run_form()
{
    local form
    form=$(recipe safe-forms | sed -n "$1p" | grep report)
    printf '#!/bin/sh\n%s\n' "$2" | script report
    (cd "$A/d" && dash -c "$form")
}

# The quota shrinks between the write and the close, so that even twice its size is too small.
LOSES_ITS_DATA='printf %3000s new; quorumctl --server "unix:$T/1/sock" quota --bytes 1000 /d >&2'

@test "each safe form writes its file" {
    local form
    for form in 1 2 3; do
        run_form "$form" "echo new$form"
        prints "new$form" ctl 1 get /d/f
    done
}

@test "each safe form fails if its data is lost" {
    local form
    for form in 1 2 3; do
        run ! run_form "$form" "$LOSES_ITS_DATA"
        prints old ctl 1 get /d/f
        ctl 1 quota --bytes 4000 /d
    done
}

@test "the form with mv does not install the half file of an earlier run" {
    run ! run_form 2 'echo half; false'
    run ! run_form 2 "$LOSES_ITS_DATA"
    prints old ctl 1 get /d/f
}

@test "an agent's barrier reaches its mount with the sync of uutils" {
    script sync <<'SCRIPT'
#!/bin/sh
exec strace -y -e trace=fsync,fdatasync -o "$T/calls" /usr/lib/cargo/bin/coreutils/sync "$@"
SCRIPT
    printf '%s\n' "mount = $B" 'path = /d/f' "state = $T/state" "exec = cp $T/calls $T/before_exec" >"$T/watch"
    in_background quorumctl watch --file "$T/watch"
    wait_for 20 grep -F "<$B>" "$T/before_exec"
}

# install.sh writes to a local disk, also on RHEL 7, whose sync has no options.
@test "no page, example or message gives sync a path without -d" {
    cd "$BATS_TEST_DIRNAME/../.." || return 1
    run -1 grep -rnIE --exclude={CHANGELOG.md,install.sh} '(^ *|[;&|({] *|[`'\'']|: |until )sync +([\\"$/.]|FILE|DIR|[a-z]+/|[b-f]\b)' \
        README.md docs packaging fs
}
