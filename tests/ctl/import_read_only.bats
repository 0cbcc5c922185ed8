#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The restart that opens the client ports after a move leaves the first replica without a majority. With zk_read_only, it
# already serves the clients that return from ZooKeeper.
#
# bats file_tags=large

load ../lib/cluster

ONE=0x100000012340000
TWO=0x100000012340001
AHEAD=0x100000012340002
ZXID=0x300000020

zk_files() { python3 -IS "$BATS_TEST_DIRNAME/../lib/zk_files.py" "$@"; }
visit() { READ_ONLY=1 zk_connect 1 "$(zk_files "$1")" "$2"; }

@test "a read-only visit leaves a returning client its zxid, and so its session" {
    SETTINGS='zk_read_only = true' start_ensemble 2
    zk_files "$T/files" $ZXID $ONE=600000 $TWO=600000 $AHEAD=600000 /one=$ONE /two=$TWO
    ctl 1 import --stale --files "$T/files" /
    prints "$(zk_files $TWO)" zk_connect 1 "$(zk_files $TWO)" $ZXID
    stop_replica 2
    wait_for 60 prints '0x*' visit $ONE $ZXID
    prints "$(printf '%s\n' $ZXID $ZXID $ZXID $ZXID)" visit $ONE $ZXID
    prints '0x4*' visit $TWO $ZXID
    prints expired visit $AHEAD 0x300000021
    revive 2
    wait_for 60 takes_changes 1
    prints "$(zk_files $ONE)" zk_connect 1 "$(zk_files $ONE)" $ZXID
}
