#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   debian12.sh TARGET [VARIABLE=VALUE...]
#
# Runs make in a Debian 12 below build/debian12, for systems whose own libraries do not suit. build/static then leads
# to the static programs that were built there.
set -eu
cd "$(dirname "$0")/.."

in_root() { packaging/root.sh bookworm build/debian12/root build/debian12/build "$@"; }

if [ "${1#static}" = "$1" ]; then
    in_root make "$@"
else
    in_root env QUORUMFS_VERSION="$(packaging/version.sh)" make "$@" # The system inside has no git.
    for folder in build/debian12/build/static*; do
        rm -rf "build/${folder##*/}"
        ln -s "${folder#build/}" build
    done
fi
