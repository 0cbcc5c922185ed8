#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   release.sh FOLDER
#
# Implements `make release`: replaces FOLDER by one with the source archive, the Debian packages, the static programs
# as archive and packages, the sources of their LGPL libraries, and SHA256SUMS. The files of another architecture stay if
# they are of the same source archive.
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

# make and dpkg obey many variables, so the build gets an empty environment. The download comes first, because a
# mirror may lack a source.
env -i PATH="$PATH" LC_ALL=C.UTF-8 TZ=UTC SOURCE_DATE_EPOCH="$(git show --no-patch --no-show-signature --format=%ct)" \
    REPRODUCIBLE=1 make -C "$source" static-sources deb static-packages ${QUORUMFS_CROSS:+"ARCH=$QUORUMFS_CROSS"}

if [ -z "${QUORUMFS_CROSS:-}" ]; then
    for program in "$source"/build/release/bin/* "$source"/build/static/bin/*; do
        must_be_release "${program##*/}" "$("$program" --version | sed -n '1s/.* //p')"
    done
fi
for package in "$source"/build/deb/*.deb "$source"/build/static*/dist/*.deb; do
    must_be_release "${package##*/}" "$(dpkg-deb --field "$package" Version)"
    mv "$package" "$work/out"
done
mv "$source"/build/static*/dist/* "$source"/build/static*/sources/* "$work/out"
if cmp -s "$folder/quorumfs-$version.tar.gz" "$work/out/quorumfs-$version.tar.gz"; then
    for file in "$folder"/quorumfs*; do
        [ -e "$work/out/${file##*/}" ] || cp "$file" "$work/out"
    done
fi
(cd "$work/out" && sha256sum quorumfs* | LC_ALL=C sort -k 2 >SHA256SUMS)

rm -rf "$folder"
mkdir -p "${folder%/*}"
mv "$work/out" "$folder"
echo "Release $version is in $1:"
cat "$folder/SHA256SUMS"
