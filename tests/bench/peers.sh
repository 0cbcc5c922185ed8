#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/peers.sh [quorumfs] [gluster] [ceph] [moosefs]` compares a mount with other replicated filesystems: times
# next to the servers, and round trips on a host that is 20 ms away. Needs root, 8 GB in TMPDIR on a disk with extended
# attributes, and the packages of `packaging/deps.sh peers`. Takes four minutes.
#
# Everything runs in new network, mount and process namespaces, which end with the script.
set -eu

cd "$(dirname "$0")/../.."
: "${QUORUMFS_BIN:=$PWD/build/release/bin}" "${QUORUMFS_TESTS:=$PWD/build/release/tests}"
WORK=$(mktemp -d "${TMPDIR:-/var/tmp}/quorumfs-peers.XXXXXX")
trap 'rm -rf --one-file-system "$WORK"' EXIT
export QUORUMFS_BIN QUORUMFS_TESTS WORK

# The shell is process 1 of the namespace, and collects the processes that have lost their parent.
LC_ALL=C HOME=$WORK timeout --foreground -s KILL 900 \
    unshare --net --mount --uts --ipc --pid --fork --kill-child --mount-proc \
    bash -c '/usr/bin/python3 -B tests/bench/peers.py "$@"; exit' - "$@"
