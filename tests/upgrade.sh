#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   upgrade.sh [COMMIT]
#
# Builds an earlier commit outside the repository, starts an ensemble with it, and upgrades that ensemble while clients
# write (tests/upgrade/rolling.bats). Then an old watch takes part in deploys, and the new program takes over mounts of
# the old one. COMMIT defaults to the last release. Set OLD_BIN to use an existing old build.
set -eu

cd "$(dirname "$0")/.."
if [ -z "${OLD_BIN:-}" ]; then
    old=$(mktemp -d "${TMPDIR:-/tmp}/quorumfs-old.XXXXXX")
    trap 'rm -rf "$old"' EXIT
    git archive -o "$old/source.tar" "${1:-$(cat tests/last_release)}"
    tar -C "$old" -xf "$old/source.tar"
    "$old/packaging/deps.sh" build
    make -s -C "$old" -j"$(nproc)"
    OLD_BIN=$old/build/release/bin
fi
make -s -j"$(nproc)" all build/release/tests/cluster/free_ports build/release/tests/cluster/write_load
export OLD_BIN QUORUMFS_BIN="$PWD/build/release/bin" QUORUMFS_TESTS="$PWD/build/release/tests"
tests/bats.bash tests/upgrade/rolling.bats
tests/bats.bash -f 'previous release' tests/cluster/chores.bats
tests/bats.bash -f 'overlapping deploys' tests/deploy/deploy.bats
tests/bats.bash tests/deploy/rollback_units.bats
tests/bats.bash tests/deploy/batch_units.bats
OTHER_QUORUMFS=$OLD_BIN/quorumfs tests/bats.bash tests/mount/recover.bats
OTHER_QUORUMFS=$OLD_BIN/quorumfs tests/bats.bash -f reload tests/mount/offsets.bats
