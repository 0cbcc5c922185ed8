#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Builds for arm64 with Debian's cross compiler and tests the result under qemu-user, as root: the unit tests, replicas
# with two mounts from the Debian packages, the archive, and ensembles of both architectures.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ "$(dpkg --print-architecture)" = arm64 ]; then
    echo "arm64.sh: this machine is arm64, so make check tests it"
    exit 0
fi
make ARCH=arm64 unit
make ARCH=arm64 deb static-packages FORMATS=tar

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
emulator="qemu-aarch64 -L /usr/local/lib/quorumfs-cross/arm64"
for package in build/deb/quorumfs{,-server}_*_arm64.deb; do
    # Libraries that dpkg-shlibdeps has not found would be missing here.
    dpkg-deb --field "$package" Depends | grep libuv1
    dpkg-deb --extract "$package" "$work"
done
tar -C "$work" -xf build/static-arm64/dist/*.tar.gz
for program in "$work"/quorumfs-*-linux-arm64/bin/quorum{d,fs,ctl}; do
    qemu-aarch64 "$program" --version | grep '^GCC [0-9]'
done
mkdir "$work/bin"
for program in sbin/quorumd bin/quorumfs bin/quorumctl; do
    # Run qemu under the program's name, because the tests find processes by name.
    ln -s "$(command -v qemu-aarch64)" "$work/${program#*/}"
    printf '#!/bin/sh\nexec %s "$@"\n' "$work/${program#*/} ${emulator#* } $work/usr/$program" >"$work/bin/${program#*/}"
done
chmod +x "$work"/bin/*

OTHER_QUORUMD=$work/bin/quorumd SLOWNESS=4 make mixed-tests
# Run only these tests. Under qemu-user the mount cannot re-execute itself, and lacks openat2, which it needs to replay
# changes for inotify.
QUORUMFS_BIN=$work/bin QUORUMFS_TESTS=$PWD/build/release/tests SLOWNESS=4 \
    tests/bats.bash tests/mount/{publish,xattr}.bats
