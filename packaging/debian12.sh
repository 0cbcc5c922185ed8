#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   debian12.sh TARGET [VARIABLE=VALUE...]
#
# Runs make in a Debian 12 below build/debian12, for systems whose own libraries are incompatible. build/static then leads
# to the static programs that were built there.
set -eu
cd -P "$(dirname "$0")/.."

in_root() { packaging/root.sh bookworm build/debian12/root build/debian12/build "$@"; }

# The tests need /proc, which only a mount could bring into the root. So they run outside, with the root's libraries.
test_outside()
{
    in_root sh -ec "packaging/deps.sh small; make -j $(nproc) everything LIBRARY_ROOT=\"\$0\"" "$PWD/build/debian12/root"
    for tool in bash cc:gcc curl faketime getfacl:acl git ip:iproute2 jq openssl pgrep:procps python3 rsync setfattr:attr \
        strace xz:xz-utils; do
        packaging/get.sh "${tool%:*}" "${tool#*:}"
    done
    BUILD=build/debian12/build/release
    QUORUMFS_BIN=$PWD/$BUILD/bin QUORUMFS_TESTS=$PWD/$BUILD/tests tests/run.sh --small
}

case $1 in
static*)
    in_root env QUORUMFS_VERSION="$(packaging/version.sh)" make "$@" # The system inside has no git.
    for folder in build/debian12/build/static*; do
        rm -rf "build/${folder##*/}"
        ln -s "${folder#build/}" build
    done
    ;;
*)
    packaging/get.sh unshare util-linux
    if unshare --mount --propagation unchanged true 2>/dev/null; then
        in_root make "$@"
    elif [ "$1" = test ]; then
        test_outside
    else
        echo "make $1: this system needs root and permission to mount for that; give a container --cap-add SYS_ADMIN" >&2
        exit 1
    fi
    ;;
esac
