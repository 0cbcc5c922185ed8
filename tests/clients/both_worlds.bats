# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# One tree for ZooKeeper's clients and for mounts: both_worlds.py.
# ONLY_TEST=BothWorlds.test_a_lock_is_listed for one of its tests.

load ../lib/ensemble
load ../lib/zookeeper

setup() { ensemble_setup; }

teardown() { ensemble_teardown; }

both_worlds()
{
    # shellcheck disable=SC2086 # no word or one
    timeout 200 "$PYTHON" -W ignore "$BATS_TEST_DIRNAME/both_worlds.py" "$1" "$T/m" ${ONLY_TEST:-}
}

@test "a client and a mount on one replica see each other's changes" {
    start_ensemble 1
    mount_tree m 1
    both_worlds "127.0.0.1:${CLIENT_PORTS[1]}"
}

@test "a client and a mount on different replicas see each other's changes" {
    start_ensemble 3
    mount_tree m 1
    both_worlds "127.0.0.1:${CLIENT_PORTS[2]}"
}
