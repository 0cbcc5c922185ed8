#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# An open file shows one version to its readers, and a new file is not read before its first content is there.
# bats file_tags=kernel

load ../lib/mounts

teardown()
{
    umount "$T"/bound-* 2>/dev/null || true
    ensemble_teardown
}

one_version() { timeout 900 python3 "$BATS_TEST_DIRNAME/one_version.py" "$1" "$A" "$B" "$T" "${2:-0}"; }

# bats test_tags=uml
@test "one version: every way to read keeps the old content of a file that is changed once, by any host" {
    one_version each_file_once "${CASE_STEP:-1}"
}

# bats test_tags=uml,uml_long
@test "one version: a reader through a bind mount keeps its content, and the next one gets the new" {
    one_version bind_mount
}

# bats test_tags=uml
@test "one version: no read is mixed while both hosts rewrite files with other lengths" {
    one_version crowd "${CROWD_READS:-8000}"
}

# bats test_tags=uml,uml_long
@test "one version: a reader sees appended bytes at once" {
    one_version growing
}

# bats test_tags=uml,uml_long
@test "one version: a file that this host has only emptied is read as it was" {
    one_version own_host
}

# bats test_tags=uml
@test "one version: a locker sees the newest content, and readers beside it keep theirs" {
    one_version lockers
}

# bats test_tags=uml,uml_long
@test "one version: all names of a file lead to the new content" {
    one_version hard_links
}

# bats test_tags=uml,uml_long
@test "one version: a script reads all lines of the old file" {
    local line seen=
    printf 'old%s\n' 1 2 3 4 >"$A/f"
    sync "$B"
    while read -r line; do
        seen+=$line
        printf 'newer%s\n' 1 2 3 4 5 >"$A/f"
        sync "$B"
    done <"$B/f"
    [ "$seen" = old1old2old3old4 ]
}

@test "tail -f follows a file that a program of its host writes anew" {
    echo old >"$B/log"
    exec 7>"$B/log"
    in_background sh -c "exec tail -s 0.05 -f '$B/log' >'$T/out' 2>&1 7>&-"
    wait_for 10 grep -q truncated "$T/out"
    echo new >&7
    wait_for 10 grep -qx new "$T/out"
    exec 7>&-
}

@test "a host that waits for a new file reads its content" {
    one_version new_files 60
}

@test "a new file that stays empty is read when it is closed or locked, or after a second" {
    : >"$A/closed"
    exec 7>"$A/locked" 9>"$A/open"
    flock 7
    sync "$B"
    [ -z "$(cat "$B/closed" "$B/locked" "$B/open")" ]
    [ "$(getfattr --absolute-names --only-values -n user.znode.version "$B/closed")" = 0 ]
    # Reads no longer wait for these files: 60 waits would take two minutes.
    timeout 20 sh -c "for i in $(seq -s ' ' 20); do cat '$B/closed' '$B/locked' '$B/open'; done"
    exec 7>&- 9>&-
    run sh -c "set -C; : >'$B/open'"
    [ "$status" -ne 0 ]
}

# bats test_tags=uml
@test "one version: watchers and listeners of fanotify hear a writer beside a reader" {
    one_version listeners
}

# bats test_tags=uml,uml_long
@test "one version: a server that keeps a descriptor and takes the length from the name gets the new content" {
    one_version cached_descriptor
}

# bats test_tags=uml,uml_long
@test "one version: watches from before and after a change hear that the file is removed" {
    one_version two_watches
}
