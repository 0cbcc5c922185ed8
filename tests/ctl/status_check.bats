#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl status --check, and the room that a snapshot leaves to its replica.

load ../lib/cluster

# says STATUS PATTERN [OPTION...]
says() { fails "$1" "QUORUMFS $2" ctl 1 "${@:3}" status --check && [ "${#lines[@]}" = 1 ]; }

# start_on_disk MIB: a disk of its own keeps the free space of the test's machine out of the result.
start_on_disk()
{
    write_configs 1
    on_small_disk "$1" 1
    start_replicas
}

@test "the check warns without a recent snapshot and of a filling disk" {
    start_on_disk 16384
    prints '*last snapshot  never*' ctl 1 status
    says 1 'WARNING - no snapshot was ever saved'
    ctl 1 snapshot save "$T/snapshot"
    prints '*last snapshot  20*' ctl 1 status
    says 0 'OK - works; last snapshot 20*'
    fails 1 '*snapshot is overdue*' faketime -f +49h quorumctl --server "unix:$T/1/sock" status --check
    leave_free 1 1300
    wait_for 30 says 1 'WARNING - the disk of member 1 is filling*'
}

@test "the check warns of a dead member, and is critical without a majority or a replica" {
    start_ensemble 3
    kill_replica 3
    wait_for 60 says 1 'WARNING - *member 3*'
    kill_replica 2
    wait_for 60 says 2 'CRITICAL - *' --timeout 2
    kill_replica 1
    says 2 'CRITICAL - *' --timeout 0.2
    run -3 --separate-stderr ctl 1 --key "$T/none" status --check
    matches "$output" 'QUORUMFS UNKNOWN - *'
}

# bats test_tags=large
@test "a snapshot leaves its replica room, and --make-room removes only as many old ones as that takes" {
    start_on_disk 512
    backups=$T/disk1/backups
    mkdir "$backups"
    for day in 01 02 03; do
        fallocate -l 80M "$backups/2020-01-$day.snapshot"
    done
    leave_free 1 120 # The replica needs about 150 MiB.
    fails 1 '*the replica needs * of free space*' ctl 1 snapshot save "$backups/new"
    ctl 1 snapshot save "$T/elsewhere"
    ctl 1 snapshot save --make-room "$backups/new"
    prints $'2020-01-02.snapshot\n2020-01-03.snapshot\nnew' ls "$backups"
    rm "$backups/new"
    leave_free 1 50
    fails 1 '*the replica needs*' ctl 1 snapshot save --make-room "$backups/new"
    prints $'2020-01-02.snapshot\n2020-01-03.snapshot' ls "$backups"
}
