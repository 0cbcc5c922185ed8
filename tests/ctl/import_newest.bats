#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2317 # the guide's hosts call systemctl_everywhere
#
# The guide's move imports from the ZooKeeper server that has logged the most, with files that the test writes.

load ../lib/cluster
load ../lib/move_guide

zk_files() { python3 -IS "$BATS_TEST_DIRNAME/../lib/zk_files.py" "$@"; }
systemctl_everywhere() { echo "$1" >>"$T/asked"; }

# has_logged_up_to I EPOCH ZXID: gives host I the files of a ZooKeeper server.
has_logged_up_to()
{
    zk_files "$T/$1/zookeeper" 0x100000000
    zk_files --log "$T/$1/zookeeper" 0x100000001 "$3"
    echo "$2" >"$T/$1/zookeeper/currentEpoch"
}

@test "--last-logged reads the last entry of the log, and needs no ensemble" {
    has_logged_up_to 1 12 0x10000000a
    zk_files --log "$T/1/zookeeper" 0x10000000b 0
    position() { quorumctl --server "unix:$T/none" import --last-logged --files "$T/1/zookeeper" "$@"; }
    prints 'epoch 0000000012 zxid 0x000000010000000a' position
    gives '. == {epoch: 12, zxid: 4294967306}' position --json
    fails 0 '*no transaction log*zxid 0x0000000000000000' position --logs "$T/1"
    fails 1 '*No such file*' position --logs "$T/none"
    fails 2 '*takes only --logs*' position /
    printf X | dd of="$T/1/zookeeper/log.100000001" bs=1 seek=40 conv=notrunc
    fails 1 '*the log is damaged after zxid 0x100000000*' position
}

# bats test_tags=large
@test "the guide's block takes the longest log of the newest epoch" {
    start_ensemble 3
    has_logged_up_to 1 10 0x100000009
    has_logged_up_to 2 10 0x100000010
    has_logged_up_to 3 9 0x100000011 # No majority had the last entry, so the next leader has dropped it.
    run_guide_block move 3
    prints '*restart quorumd' cat "$T/asked"
    ctl 2 stat /n100000010
    not ctl 2 stat /n100000011
}

# bats test_tags=large
@test "the guide's block imports nothing unless it can read the logs of all servers" {
    start_ensemble 3
    has_logged_up_to 1 1 0x100000009
    has_logged_up_to 3 1 0x100000009
    run_guide_block move 3
    grep 'The client port stays closed' "$T/guide/out"
    prints '' ctl 1 ls /
}
