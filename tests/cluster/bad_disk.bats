#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Disks fail below the page cache, or with EIO (docs/internals/consensus.md, "Corruption" and "Scrubs").
#
# bats file_tags=large
# shellcheck disable=SC2034 # the libraries read SETTINGS and PREFIX

load ../lib/cluster
load ../lib/bad_disk

SETTINGS=$SMALL_SEGMENTS
PREFIX=with_bad_sectors
printf -v LARGE '%09000d-middle-%09000d' 0 0

setup()
{
    ensemble_setup
    build_bad_sectors
}

start_with_files()
{
    start_replicas
    ctl 1 verify # This works right after the founding.
    ctl 1 create /large "$LARGE"
    ctl 1 create /small small-text
    ctl 1 verify
}

# last I damage|scrub: prints that time from the metrics.
last() { curl -fsS --noproxy '*' "http://${HTTP[$1]}/metrics" | sed -n "s/^quorumfs_last_$2_seconds.* //p"; }

# reboot_disk I: the replica restarts with an empty page cache.
reboot_disk()
{
    kill_replica "$1"
    umount "$T/disk$1"
    mount -o loop "$T/image$1" "$T/disk$1"
    revive "$1"
}

is_repaired()
{
    wait_for 60 has_logged "$1" event=snapshot_installed
    wait_for 60 ctl "$1" verify
    holds /large "$LARGE" "$1"
}

@test "a scrub finds damage below the page cache, and the metrics show it after the repair and a reboot" {
    give_http_ports 3
    write_configs 3
    on_small_disk 200 2
    start_with_files
    prints 0 last 2 damage
    damage rot 2 middle "$T"/disk2/data/store/*.blob
    run ctl 1 verify # The repair can end before its last poll.
    is_repaired 2
    reboot_disk 2
    [ "$(last 2 damage)" -gt 0 ]
    [ "$(last 2 scrub)" -ge "$(last 2 damage)" ]
    prints 0 last 1 damage
}

@test "a scrub leaves the last good copy in the page cache" {
    write_configs 1
    on_small_disk 200 1
    start_with_files
    damage rot 1 middle "$T"/disk1/data/store/*.blob
    fails 1 '*member 1 has a damaged store*' ctl 1 verify
    ctl 1 snapshot save "$T/backup"
}

@test "a single replica replaces each other damaged file that its restart needs" {
    write_configs 1
    on_small_disk 200 1
    start_with_files
    for kind in rot unreadable; do
        for file in identity log/vote 'log/*.log' store/CURRENT 'store/MANIFEST-*'; do
            [[ $kind != unreadable || $file != store/* ]] || continue # That damages the store.
            : >"$T/1/log"
            # shellcheck disable=SC2086 # a pattern
            damage "$kind" 1 '' "$T"/disk1/data/$file
            wait_for 60 ctl 1 verify # The replica is offline during the repair.
            # The flush of a scrub appends to the MANIFEST, which writes its last block again.
            [[ $file == */MANIFEST* ]] || has_logged 1 event=file_damaged
            reboot_disk 1
            not has_logged 1 event=log_damaged
            holds /large "$LARGE" 1
        done
    done
}

@test "a scrub replaces files that were removed or cut short" {
    write_configs 1
    start_with_files
    for harm in rm 'truncate -s 0'; do
        for file in identity log/vote 'log/*.log'; do
            : >"$T/1/log"
            # shellcheck disable=SC2086 # several words, and a pattern
            $harm "$T"/1/data/$file
            wait_for 60 ctl 1 verify
            has_logged 1 event=file_damaged
            kill_replica 1
            revive 1
            holds /large "$LARGE" 1
        done
    done
}

@test "a log that was removed under a steady writer returns with each acknowledged change" {
    write_configs 1
    start_with_files
    # shellcheck disable=SC2016 # to be expanded by that shell
    in_background sh -c 'while :; do quorumctl --server "$0" create /n$((i += 1)) x; done' "unix:$T/1/sock" >"$T/made"
    writer=$!
    wait_for 20 grep n3 "$T/made"
    rm "$T"/1/data/log/*.log
    wait_for 60 ctl 1 verify
    end_process "$writer"
    kill_replica 1
    revive 1
    made=$(tr -d / <"$T/made" | sort)
    prints '' comm -23 <(echo "$made") <(ctl 1 ls / | sort)
}

@test "verify says if it cannot read past the page cache" {
    NO_DIRECT=1 start_ensemble 1
    fails 0 '*member 1 has no O_DIRECT*' ctl 1 verify
}

@test "an unreadable table, blob or MANIFEST is repaired without an exit" {
    write_configs 3
    start_with_files
    for place in 'middle *.blob' 'small-text *.sst' 'Comparator MANIFEST-*'; do
        : >"$T/2/log"
        # shellcheck disable=SC2086 # a pattern
        damage unreadable 2 "${place% *}" "$T"/2/data/store/${place#* }
        run ctl 1 verify
        is_repaired 2
    done
}

@test "an unreadable sector in a snapshot gets its sender repaired" {
    write_configs 3
    start_with_files
    outrun_the_log
    sender=$(leader)
    damage unreadable "$sender" middle "$T/$sender"/data/store/*.blob
    wipe 3
    start_replica 3
    is_repaired 3
    is_repaired "$sender"
}

@test "an unreadable sector in deleted data does not spoil a snapshot" {
    write_configs 3
    start_replicas
    outrun_the_log
    ctl 1 create /deleted "${LARGE/middle/deleted}"
    ctl 1 create /large "$LARGE"
    wait_for 60 ctl 1 verify # Both values go into one blob file.
    ctl 1 rm /deleted
    for i in 1 2; do
        damage unreadable "$i" -deleted- "$T/$i"/data/store/*.blob
    done
    wipe 3
    start_replica 3
    is_repaired 3
    not has_logged 3 event=not_taken
}

@test "an unreadable entry that the store holds does not keep a single replica down" {
    write_configs 1
    start_with_files
    stop_replica 1
    damage unreadable 1 middle "$T"/1/data/log/*.log
    revive 1
    has_logged 1 event=log_damaged
    holds /large "$LARGE" 1
}

@test "a read that fails once, or that ends early as on Linux 5.10, is no damage" {
    write_configs 1
    start_replicas
    ctl 1 create /first "${LARGE/middle/first}"
    ctl 1 create /large "$LARGE"
    for kind in unreadable-once early-end; do
        restart_replica 1
        ctl 1 get /first >/dev/null # RocksDB opens the file.
        damage "$kind" 1 middle "$T"/1/data/store/*.blob
        holds /large "$LARGE" 1
        not has_logged 1 damaged
    done
}

@test "random rot and unreadable sectors under writes give no wrong byte, and lose nothing" {
    write_configs 3
    on_small_disk 400 1 2 3
    python3 -BES "$BATS_TEST_DIRNAME/bad_bits.py" "$T" "${SEED:-1}" "${BITS:-4}" rot unreadable 8>&- >&3
}
