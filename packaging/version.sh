#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# Prints the version of these sources: the release from common/base/version.h and, in a clone, the time (UTC) and commit,
# so that a newer build is a newer package. A copy without git history has the version in the file `version`, or
# in QUORUMFS_VERSION.
set -eu
cd "$(dirname "$0")/.."
release=$(sed -n 's/^#define QUORUMFS_RELEASE "\(.*\)"/\1/p' common/base/version.h)
if [ -n "${QUORUMFS_VERSION:-}" ]; then
    echo "$QUORUMFS_VERSION"
elif [ -f version ]; then
    cat version
elif [ -e .git ] && build=$(TZ=UTC git -c safe.directory='*' log -1 --abbrev=8 --date=format-local:%Y%m%d.%H%M%S \
    --format=%cd.%h 2>/dev/null); then
    echo "$release+$build"
else
    echo "$release"
fi
