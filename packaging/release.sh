#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   release.sh FOLDER
#
# Implements `make release`: replaces FOLDER by one with the source archive, the Debian packages and SHA256SUMS.
#
# The packages are built from the archive, so no earlier build and no ignored file can reach them. Their bytes depend
# only on the commit and on the installed compiler, libraries and packaging tools.
set -eu
umask 022
folder=$(realpath -m "$1")
cd "$(dirname "$0")/.."

work=$(mktemp -d "${TMPDIR:-/tmp}/quorumfs-release.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM HUP

# must_be_release NAME VERSION
must_be_release()
{
    if [ "$2" != "$version" ]; then
        echo "release.sh: $1 has the version '$2' instead of $version" >&2
        exit 1
    fi
}

version=$(packaging/archive.sh "$work/out")
tar -C "$work" -xf "$work/out/quorumfs-$version.tar.gz" --no-same-owner --no-same-permissions
source=$work/quorumfs-$version

# make and dpkg obey many variables, so the build gets an empty environment.
env -i PATH="$PATH" LC_ALL=C.UTF-8 TZ=UTC SOURCE_DATE_EPOCH="$(git show --no-patch --no-show-signature --format=%ct)" \
    REPRODUCIBLE=1 make -C "$source" deb

for program in quorumctl quorumd quorumfs; do
    must_be_release "$program" "$("$source/build/release/bin/$program" --version | cut -d ' ' -f 2)"
done
for package in "$source"/build/deb/*.deb; do
    must_be_release "${package##*/}" "$(dpkg-deb --field "$package" Version)"
    mv "$package" "$work/out"
done
(cd "$work/out" && sha256sum quorumfs* | LC_ALL=C sort -k 2 >SHA256SUMS)

rm -rf "$folder"
mkdir -p "${folder%/*}"
mv "$work/out" "$folder"
echo "Release $version is in $1:"
cat "$folder/SHA256SUMS"
