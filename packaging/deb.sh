#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# deb.sh FOLDER
#
# Builds the Debian packages into FOLDER, for `make deb`, from what `make` has built.
set -eu
folder=$(mkdir -p "$1" && cd "$1" && pwd)
cd "$(dirname "$0")/.."

# Build in a copy, because dpkg writes into the source directory and its parent. The copy shares the existing build.
source=$folder/source
rm -rf "$source" "$folder"/quorumfs*
mkdir "$source"
ln -s "$PWD/build" "$source/build"
for each in *; do
    case $each in
    build | run | quorum-data) ;;
    *) cp -a --one-file-system "$each" "$source" ;;
    esac
done
version=$(packaging/version.sh)
cd "$source"
cp -aL packaging/debian . # dpkg looks only there
# The copied source tree has no git history, so store the version in a file.
echo "$version" >version
sed -i "1s/(.*)/($version)/" debian/changelog
# The libraries of another architecture are unpacked, not installed, so dpkg would report them as missing.
dpkg-buildpackage --build=binary --no-pre-clean --unsigned-changes --unsigned-buildinfo \
    ${QUORUMFS_CROSS:+"--host-arch=$QUORUMFS_CROSS" --no-check-builddeps}
rm -rf "$source"
