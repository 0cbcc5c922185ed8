#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# A stage of `make soak`: runs the manual's commands with uutils, as on Ubuntu 26.04, and its barriers and safe forms with
# busybox. The second mount lags, so a missing barrier fails. The uutils of Debian unstable are unpacked into build/uutils, with
# their libraries; nothing is installed. Remove that directory to get newer ones.
set -euo pipefail
cd "$(dirname "$0")/.."

root=$PWD/build/uutils
libraries=$root/usr/lib/$(gcc -print-multiarch)
[ -e "$root" ] || packaging/unpack.sh sid "$(dpkg --print-architecture)" "$root" rust-coreutils
make -s -j"$(nproc)" all build/release/tests/cluster/free_ports

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work"/{bin,uutils,busybox}
ln -s "$PWD"/build/release/bin/quorum{d,ctl} "$work/bin"
ln -s "$PWD/tests/mount/lagging_mount.py" "$work/bin/quorumfs"
export QUORUMFS_BIN=$work/bin QUORUMFS_TESTS=$PWD/build/release/tests REAL_QUORUMFS=$PWD/build/release/bin/quorumfs

for program in "$root"/usr/lib/cargo/bin/coreutils/*; do
    printf '#!/bin/sh\nexec %q --library-path %q %q "$@"\n' "$libraries"/ld-linux*.so.? "$libraries" "$program" \
        >"$work/uutils/${program##*/}"
done
chmod +x "$work"/uutils/*
"$work/uutils/sync" --version
for name in cat mv sync; do
    ln -s "$(command -v busybox)" "$work/busybox/$name"
done

status=0
for name in uutils busybox; do
    echo "== $name"
    export COREUTILS=$work/$name
    tests/bats.bash -f '^(each example of the README|each line of the tour|the commands that make up)' tests/packaging/demo.bats || status=1
    tests/bats.bash -f form tests/mount/safe_forms.bats || status=1
    [ "$name" = busybox ] || tests/bats.bash tests/packaging/examples.bats || status=1
done
exit "$status"
