#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# The stage `machines` of the soak (docs/internals/testing.md, "Separate machines"). Needs root.
#
#   ONLY      runs only the scenes whose name matches this regular expression
#   ARCHIVE   the archive to install; by default the script builds it
#   SITE      a directory that keeps the machines as they are after the first hour. If it has them, the scenes start from those,
#             whatever the archive is
set -euo pipefail
cd "$(dirname "$0")/../.."

[ "$(uname -m)" = x86_64 ] || { echo "machines: needs amd64" && exit 77; }
if [ -z "${ARCHIVE:-}" ]; then
    make static-packages FORMATS=tar
    ARCHIVE=$(echo build/static/dist/*.tar.gz)
fi
export ARCHIVE IMAGE=$PWD/build/machines/image QUORUMFS_BIN=$PWD/build/static/bin
tests/machines/image.sh "$IMAGE"
# The machines have no way out of this network, and end with its first process.
exec unshare --net --pid --fork --kill-child --mount-proc tests/bats.bash -f "${ONLY:-}" tests/machines/scenes.bats
