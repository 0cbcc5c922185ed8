#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   libraries.sh build ROCKSDB [COMPILER-FLAG...]
#   libraries.sh test
#
# Checks on any Linux system that the programs or the unit tests can be built, and names everything that is missing.
# ROCKSDB is the name or the file of RocksDB for pkg-config. make sets CC and PKG_CONFIG.
set -eu

missing=

# lacks THING PACKAGE: notes a missing thing, with the package that has it in Debian.
lacks() { missing="$missing$(printf '\n    %s (Debian: %s)' "$1" "$2")"; }

stop_if_missing()
{
    [ -n "$missing" ] || return 0
    echo "The build needs these programs and libraries. Install them, with their development files:$missing" >&2
    exit 1
}

# PKG_CONFIG may begin with variables.
# shellcheck disable=SC2086
pkg_config() { env $PKG_CONFIG "$@"; }

# Each of these takes pairs of the form NAME:PACKAGE.
need_programs()
{
    for pair; do
        command -v "${pair%:*}" >/dev/null || lacks "${pair%:*}" "${pair##*:}"
    done
}

need_modules()
{
    for pair; do
        pkg_config --exists "${pair%:*}" || lacks "${pair%:*}" "${pair##*:}"
    done
}

need_headers()
{
    for pair; do
        # shellcheck disable=SC2086 # words are wanted
        printf '#if !__has_include(<%s>)\n#error\n#endif\n' "${pair%:*}" | $CC $flags -E - >/dev/null 2>&1 ||
            lacks "${pair%:*}" "${pair##*:}"
    done
}

if [ "$1" = test ]; then
    need_modules cmocka:libcmocka-dev
    stop_if_missing
    exit 0
fi

rocksdb=$2
shift 2
flags=$*

need_programs "${CC%% *}:gcc" pkg-config:pkgconf
stop_if_missing
need_programs protoc:protobuf-compiler protoc-gen-c:protobuf-c-compiler
need_modules "$rocksdb:librocksdb-dev" fuse3:libfuse3-dev jansson:libjansson-dev krb5:libkrb5-dev \
    libmicrohttpd:libmicrohttpd-dev libprotobuf-c:libprotobuf-c-dev libsasl2:libsasl2-dev \
    libtcmalloc_minimal:libgoogle-perftools-dev libuv:libuv1-dev libxxhash:libxxhash-dev openssl:libssl-dev \
    snappy:libsnappy-dev zlib:zlib1g-dev
need_headers bsd/sys/tree.h:libbsd-dev utlist.h:uthash-dev zookeeper/zookeeper.h:libzookeeper-mt-dev
stop_if_missing

version=$(pkg_config --modversion "$rocksdb")
case $version in
8.9.* | 8.1[01].* | 9.[0-4].*)
    echo "RocksDB $version can lose a replica's store when the disk is full (8.9 to 9.4 can)." \
        "Link in another version with ROCKSDB=PREFIX: see docs/using/installing.md" >&2
    exit 1
    ;;
esac
