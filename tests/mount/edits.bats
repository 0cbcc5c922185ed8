# shellcheck shell=bats disable=SC2119
# SPDX-License-Identifier: Apache-2.0
#
# A change does not take from the cache what a host has read (docs/reference/filesystem.md, "Outages"). SEED chooses the cases.

load ../lib/mounts

own_replicas

# reads_in_outage COUNT|pairs|moves [OPTION]
reads_in_outage()
{
    needs_root
    start_ensemble 1
    mount_tree b
    OPTIONS="-o soft,timeo=5${2:+,$2}" mount_tree a
    run_script edits.py "${PIDS[1]}" "$1"
}

@test "a file stays readable in an outage after a change by any host, and revoked access stays revoked" {
    reads_in_outage 60
}

@test "an open file that this host renames over another one has the new name" {
    start_ensemble 1
    mount_tree a
    echo old >"$A/state"
    exec 8>"$A/state.new"
    mv "$A/state.new" "$A/state"
    ctl 1 create /later
    sync "$A" # The kernel has now got all earlier invalidations.
    prints "$A/state" readlink /proc/self/fd/8
    exec 8>&-
}

# bats file_tags=large

@test "that holds for each combination of change, host, reader and attributes" {
    reads_in_outage 0
}

@test "and without the name cache" {
    reads_in_outage 200 no_name_cache
}

@test "and if a second change comes before the mount has fetched the first" {
    reads_in_outage pairs
}

@test "and if this host renames a directory just after another has changed it" {
    reads_in_outage moves no_name_cache
}
