#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   upgrade.sh [COMMIT]
#
# Builds an earlier commit outside of the repository and upgrades an ensemble of it while clients write
# (tests/upgrade/rolling.bats). The default is the last release. OLD_BIN names programs that are built already.
set -eu

cd "$(dirname "$0")/.."
if [ -z "${OLD_BIN:-}" ]; then
    old=$(mktemp -d "${TMPDIR:-/tmp}/quorumfs-old.XXXXXX")
    trap 'rm -rf "$old"' EXIT
    git archive -o "$old/source.tar" "${1:-37f8c7f}"
    tar -C "$old" -xf "$old/source.tar"
    make -s -C "$old" -j"$(nproc)"
    OLD_BIN=$old/build/release/bin
fi
make -s -j"$(nproc)" all build/release/tests/cluster/free_ports build/release/tests/cluster/write_load
export OLD_BIN QUORUMFS_BIN="$PWD/build/release/bin" QUORUMFS_TESTS="$PWD/build/release/tests"
tests/bats.bash tests/upgrade/rolling.bats
