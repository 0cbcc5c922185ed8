#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   archive.sh FOLDER
#
# Writes the source archive of a release into FOLDER, and prints its version. The bytes depend only on the commit.
# Refuses a tree that differs from its commit, and files that name different versions.
set -eu
folder=$(realpath -m "$1")
cd "$(dirname "$0")/.."

refuse()
{
    printf 'archive.sh: %s\n' "$1" >&2
    exit 1
}

# must_name_version FILE SED-SCRIPT: the first line that the script prints must be the version of the programs.
must_name_version()
{
    found=$(sed -n "$2" "$1" | head -n 1)
    [ "$found" = "$version" ] || refuse "common/base/version.h has the version $version, but $1 has '$found'; make them equal"
}

[ -e .git ] || refuse "a release is made in a git clone; here, use make deb"
changes=$(git status --porcelain --untracked-files=normal)
[ -z "$changes" ] || refuse "the tree differs from its commit; commit or remove these changes:
$changes"

version=$(packaging/version.sh)
version=${version%%+*}
must_name_version packaging/debian/changelog 's/^quorumfs (\(.*\)) .*/\1/p'
must_name_version packaging/quorumfs.spec 's/^Version: *//p'
must_name_version docs/CHANGELOG.md 's/^## \([^, ]*\).*/\1/p'
grep -q "^## $version, 20[0-9][0-9]-[01][0-9]-[0-3][0-9] " docs/CHANGELOG.md ||
    refuse "the section of $version in docs/CHANGELOG.md has no date; write '## $version, YYYY-MM-DD (feature level N)'"

# These settings of the user would change the archive.
mkdir -p "$folder"
git -c tar.umask=022 -c core.autocrlf=false -c core.attributesFile=/dev/null -c tar.tar.gz.command='gzip -9cn' \
    archive --prefix="quorumfs-$version/" --output="$folder/quorumfs-$version.tar.gz" HEAD
echo "$version"
