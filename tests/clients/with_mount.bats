# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# ZooKeeper's clients and mounts share one tree (with_mount.py). ONLY_TEST=WithMount.test_a_lock_is_listed runs one case.

load ../lib/clients

@test "a client and a mount on one replica see each other's changes" {
    start_ensemble 1
    mount_tree m 1
    py with_mount "$(address 1)" "$T/m" ${ONLY_TEST:+"$ONLY_TEST"}
}

@test "a client and a mount on different replicas see each other's changes" {
    start_ensemble 3
    mount_tree m 1
    py with_mount "$(address 2)" "$T/m" ${ONLY_TEST:+"$ONLY_TEST"}
}
