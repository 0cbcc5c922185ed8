#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
#   libfuse.sh [RELEASE]
#
# Tests the mount with the libfuse of another Debian release (default: sid), as root. The library is unpacked into
# build/libfuse-RELEASE with the C library that it needs; nothing is installed. Remove that directory to get a newer one.
set -euo pipefail
cd "$(dirname "$0")/.."

release=${1:-sid}
build=build/libfuse-$release
root=$PWD/$build/root
libraries=$root/usr/lib/$(gcc -print-multiarch)
# The tests that depend most on libfuse: INIT and takeover, open flags, notifications, attributes, large requests.
selection=(mount/{libfuse,recover,options,rights,xattr,links,large,mapped,inotify} locks/file_locks)

[ -e "$root" ] || packaging/unpack.sh "$release" "$(dpkg --print-architecture)" "$root" libfuse3-dev
echo "libfuse.sh: testing with $(basename "$(realpath "$libraries/libfuse3.so")")"

# The program names the unpacked loader and libraries itself, so that it can execute itself again.
linking="-Wl,--dynamic-linker=$(echo "$libraries"/ld-linux*.so.?),-rpath=$libraries,--disable-new-dtags"
make -s -j"$(nproc)" BUILD="$build" TARGET_FLAGS="-isystem $root/usr/include/fuse3" \
    LIBS_fuse="$libraries/libfuse3.so $linking,--allow-shlib-undefined" "$build/bin/quorumfs"
make -s -j"$(nproc)" all build/release/tests/{cluster/free_ports,mount/exerciser}
ln -sf "$PWD"/build/release/bin/quorum{d,ctl} "$build/bin"

# The takeovers begin with a program that uses the libfuse of this machine.
export QUORUMFS_BIN=$PWD/$build/bin QUORUMFS_TESTS=$PWD/build/release/tests
export OTHER_QUORUMFS=$PWD/build/release/bin/quorumfs
for name in "${selection[@]}"; do
    tests/bats.bash "tests/$name.bats"
done
