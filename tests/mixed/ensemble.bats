# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Replicas of this machine beside static ones, or those of another release of Debian or another architecture.
# OTHER_QUORUMD is the command that starts the other one; stages of the soak set it.

load ../lib/ensemble

setup()
{
    ensemble_setup
    mkdir "$T/other"
    printf '#!/bin/sh\nexec %s "$@"\n' "${OTHER_QUORUMD:?}" >"$T/other/quorumd"
    chmod +x "$T/other/quorumd"
    declare -gA PROGRAMS=([ours]=$QUORUMFS_BIN [other]=$T/other)
    mkdir "$T/expected"
}

teardown() { ensemble_teardown; }

# start_as ours|other I
start_as() { QUORUMFS_BIN=${PROGRAMS[$1]} start_replica "$2"; }

# write_files NAME: writes more entries than the interval between two digests, and a file so large that RocksDB stores
# it separately from its key.
write_files()
{
    mkdir "$T/expected/$1"
    seq 1100 | split -l 1 -a 3 - "$T/expected/$1/"
    head -c 3M /dev/urandom >"$T/expected/$1/large"
    cp -r "$T/expected/$1" "$T/a"
}

# has_all_files I: a new mount that uses only replica I finds all expected files.
has_all_files()
{
    local name=check$((++CHECKS))
    wait_for 20 takes_changes "$1"
    COUNT=0 mount_tree "$name" "$1"
    sync "$T/$name"
    diff -r "$T/expected" "$T/$name"
    umount "$T/$name"
}

# lead I
lead() { [ "$(leader)" = "$1" ] || { ctl_any members transfer "$1" && [ "$(leader)" = "$1" ]; }; }

@test "an ensemble of both builds agrees under each leader, and each rebuilds the other from a snapshot" {
    SETTINGS=$'log_keep_mib = 16\nelection_min_ms = 1500\nelection_max_ms = 3000' write_configs 3
    start_as ours 1
    start_as other 2
    start_as ours 3
    wait_for 20 takes_changes 2
    mount_tree a 1 2 3
    local turn leading lost kind
    for turn in '1 2 other' '2 3 ours'; do
        read -r leading lost kind <<<"$turn"
        wait_for 20 lead "$leading"
        write_files "under-$leading"
        # Write until the leader has compacted its log.
        for _ in 1 2 3; do
            head -c 20M /dev/zero | ctl_any --timeout 60 set "/under-$leading/aaa" -
        done
        cp "$T/expected/under-$leading/aaa" "$T/a/under-$leading"
        kill_replica "$lost"
        rm -r "$T/$lost/data" "$T/$lost/log"
        start_as "$kind" "$lost"
        wait_for 60 grep event=snapshot_installed "$T/$lost/log"
        has_all_files "$lost"
    done
    ! grep -E 'event=(state_diverged|states_differ)' "$T"/?/log
}

@test "each build opens the data folder of the other, after a stop and after a kill" {
    local turn kind end
    write_configs 1
    for turn in 'ours stop' 'other stop' 'ours kill' 'other kill'; do
        read -r kind end <<<"$turn"
        start_as "$kind" 1
        has_all_files 1
        is_mounted a || mount_tree a 1
        write_files "$kind-$end"
        "${end}_replica" 1
    done
    start_as ours 1
    has_all_files 1
}
