# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Files that stay open (docs/reference/filesystem.md, "Files that stay open"). The unit tests of publish.c have the times.

load ../lib/mounts

: "${REPLICAS:=1}"

setup()
{
    join_replicas
    export_folders
    OPTIONS='-o publish_after=1' mount_tree a
    mount_tree b
}

scenario() { run_script publish_after.py "$@"; }

@test "state files, logs and written-back pages reach other hosts while they are open" {
    scenario open_files
}

@test "a writer that never pauses is published again and again, and loses nothing" {
    scenario steady_writer
}

@test "O_TRUNC alone, a conditional change and a file without a name wait for their writers" {
    scenario exceptions
}

# bats test_tags=large
@test "a reload finds its moment beside daemons that always write again, and keeps the option" {
    umount "$A"
    OPTIONS='-o publish_after=3' mount_tree a
    scenario reload "${HOLDERS[a]}" "${MOUNT_PIDS[a]}"
}

# bats test_tags=large
@test "by default an open file is published after 30 s, and the log names a change that must wait" {
    scenario default
}
