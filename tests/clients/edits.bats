# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Edits of a client's nodes by a mount or by `put` (edits.py). ONLY_TEST=Edits.test_put_fills_an_empty_node runs one case.

load ../lib/clients

@test "a file that replaces a file is new data of the same node" {
    start_ensemble 1
    mount_tree m 1
    py edits "$(address 1)" "$T/m" "$T/1/sock" "$QUORUMFS_BIN/quorumctl" ${ONLY_TEST:+"$ONLY_TEST"}
}

@test "below feature level 22 a file that replaces a file is a new node" {
    start_with 1 'feature_level = 21'
    mount_tree m 1
    echo 0 >"$T/m/old"
    echo 1 >"$T/m/conf"
    zk "
import os, queue
events, old = queue.Queue(), zk.exists('/old')
zk.get('/conf', watch=events.put)
os.rename('$T/m/old', '$T/m/conf')
assert events.get(timeout=15).type == 'DELETED'
assert zk.exists('/conf') == old"
    restart_with /^feature_level/d
    is_raised() { [ "$(ctl 1 --json status | jq .feature_level)" -ge 22 ]; }
    wait_for 10 is_raised
    zk "assert zk.exists('/conf').mzxid < zk.exists('/').pzxid"
}
