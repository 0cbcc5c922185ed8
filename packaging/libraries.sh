#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   libraries.sh build ROCKSDB [COMPILER-FLAG...]   names everything that the build of the programs lacks
#   libraries.sh test                               does the same for the unit tests
#   libraries.sh rocksdb ROCKSDB                    refuses a RocksDB that can lose data
#   libraries.sh suit ROCKSDB [COMPILER-FLAG...]    installs what is missing; exits with 3 if the system cannot build
#
# Works on any Linux system.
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

check_build()
{
    need_programs "${CC%% *}:gcc" pkg-config:pkgconf
    stop_if_missing
    need_programs protoc:protobuf-compiler protoc-gen-c:protobuf-c-compiler
    need_modules "$rocksdb:librocksdb-dev" 'fuse3 >= 3.11:libfuse3-dev' jansson:libjansson-dev krb5:libkrb5-dev \
        libmicrohttpd:libmicrohttpd-dev libprotobuf-c:libprotobuf-c-dev libsasl2:libsasl2-dev \
        libtcmalloc_minimal:libgoogle-perftools-dev libuv:libuv1-dev libxxhash:libxxhash-dev 'openssl >= 3:libssl-dev' \
        snappy:libsnappy-dev zlib:zlib1g-dev
    need_headers bsd/sys/tree.h:libbsd-dev utlist.h:uthash-dev zookeeper/zookeeper.h:libzookeeper-mt-dev
    stop_if_missing
}

# Prints the version of RocksDB if it can lose data. One that is not installed yet counts as the one that apt offers.
harmful_rocksdb()
{
    version=$(pkg_config --modversion "$rocksdb" 2>/dev/null ||
        LC_ALL=C apt-cache policy librocksdb-dev 2>/dev/null | sed -n 's/ *Candidate: \([0-9.]*\).*/\1/p')
    case $version in
    8.9.* | 8.1[01].* | 9.[0-4].*) echo "$version" ;;
    esac
}

unsuited()
{
    echo "This system's libraries are incompatible ($1), so the build runs in a Debian 12 below build/." >&2
    exit 3
}

refuse_harmful_rocksdb() { [ -z "$(harmful_rocksdb)" ] || unsuited "RocksDB $(harmful_rocksdb) can lose data on a full disk"; }

# The cheap checks come first, so that an unsuited system gets no packages in vain.
check_system()
{
    glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null) || unsuited 'it has no glibc'
    case $glibc in
    *' 2.'[12]? | *' 2.3'[0-5]) unsuited "$glibc is older than 2.36" ;;
    esac
    refuse_harmful_rocksdb
    if grep -sqx ID=debian /etc/os-release; then
        "$(dirname "$0")/deps.sh" build
    else
        "$(dirname "$0")/deps.sh" build >/dev/null 2>&1 || true
    fi
    refuse_harmful_rocksdb
    said=$(check_build 2>&1) ||
        unsuited "it lacks $(echo "$said" | sed -n 's/^    \(.*\) (.*/\1/p' | tr '\n' , | sed 's/,$//; s/,/, /g')"
}

command=$1 rocksdb=${2:-}
shift $(($# < 2 ? 1 : 2))
flags=$*
case $command in
build) check_build ;;
suit) check_system ;;
test)
    need_modules cmocka:libcmocka-dev
    stop_if_missing
    ;;
rocksdb)
    if [ -n "$(harmful_rocksdb)" ]; then
        echo "RocksDB $(harmful_rocksdb) can lose a replica's store when the disk is full (8.9 to 9.4 can), so quorumd is not" \
            "built. Run 'make static', or link in another version with ROCKSDB=PREFIX: see docs/CONTRIBUTING.md" >&2
        exit 1
    fi
    ;;
esac
