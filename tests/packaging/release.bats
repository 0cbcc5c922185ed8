#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The refusals and the source archive of `make release`. tests/release has the tests that build whole releases.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/repository

enter_small_repository()
{
    enter_new_repository "$T/clone" .gitignore Makefile docs/CHANGELOG.md common/base/version.h packaging
    VERSION=$(packaging/version.sh | cut -d + -f 1)
}

# release_is_refused PATTERN [VARIABLE...]
release_is_refused()
{
    fails 2 "*$1*" make release "${@:2}"
    [ ! -e build/dist ]
}

@test "make release refuses a changed, staged, removed or new file, and a directory that is no clone" {
    enter_small_repository
    echo >>packaging/debian/control
    release_is_refused 'differs from its commit* M packaging/debian/control'
    git add packaging/debian/control
    release_is_refused 'differs from its commit*M  packaging/debian/control'
    git reset --quiet --hard
    rm packaging/debian/copyright
    release_is_refused 'differs from its commit* D packaging/debian/copyright'
    git reset --quiet --hard
    git config status.showUntrackedFiles no
    touch common/new.c
    release_is_refused 'differs from its commit*?? common/new.c'
    rm -r common/new.c .git
    release_is_refused 'made in a git clone'
}

@test "make release refuses versions that differ, a changelog without a date, and another build" {
    local file
    enter_small_repository
    for file in packaging/debian/changelog packaging/quorumfs.spec docs/CHANGELOG.md common/base/version.h; do
        sed -i "s/$VERSION/$VERSION.1/" "$file"
        commit_all
        release_is_refused "$file has *$VERSION.1"
        git reset --quiet --hard HEAD^
    done
    sed -i "s/^## $VERSION,/## Unreleased\n\n&/" docs/CHANGELOG.md
    commit_all
    release_is_refused "docs/CHANGELOG.md has 'Unreleased'"
    git reset --quiet --hard HEAD^
    sed -i "s/^## $VERSION, [0-9-]*/## $VERSION/" docs/CHANGELOG.md
    commit_all
    release_is_refused 'has no date'
    git reset --quiet --hard HEAD^
    release_is_refused 'has the ordinary build' PGO=1
    release_is_refused 'has the ordinary build' SAN=address
}

@test "the archive has the same bytes from another clone with other settings, and no ignored file" {
    enter_small_repository
    mkdir build
    touch build/left-over
    prints "$VERSION" packaging/archive.sh "$T/one"
    umask 077
    git clone --quiet --config tar.umask=077 . "$T/another clone"
    git -C "$T/another clone" config core.autocrlf true
    TZ=Asia/Tokyo "$T/another clone/packaging/archive.sh" "$T/two"
    cmp "$T"/{one,two}/"quorumfs-$VERSION.tar.gz"
    tar -tf "$T/one/quorumfs-$VERSION.tar.gz" | grep -v '/$' | diff - <(git ls-files | sed "s|^|quorumfs-$VERSION/|")
}

@test "the archive runs make up without git, and its programs have the version of the release" {
    needs_fuse
    local version port
    [ "$QUORUMFS_BIN" -ef "$SOURCES/build/release/bin" ] || skip "needs the ordinary build"
    enter_new_repository "$T/clone"
    version=$(packaging/archive.sh "$T")
    tar -C "$T" -xf "$T/quorumfs-$version.tar.gz"
    cd "$T/quorumfs-$version"
    # Copies of the present objects save minutes. tests/release/reproducible.bats compiles the archive.
    mkdir -p build/release/obj "$T/bin"
    cp -a "$SOURCES"/build/release/{flags,gen} build/release
    cp -a "$SOURCES"/build/release/obj/{common,fs,server} build/release/obj
    printf '#!/bin/sh\ntouch "%s/git-ran"\nexit 127\n' "$T" >"$T/bin/git"
    chmod +x "$T/bin/git"
    port=$(free_ports 1 0 1 2 707 708 709 710 711 712)
    teardown()
    {
        make down RUN="$T/run" >/dev/null
        cluster_teardown
    }
    PATH=$T/bin:$PATH make up RUN="$T/run" PORT="$port" 3>&- 8>&-
    echo v1 >"$T/run/a/conf"
    wait_for 10 prints v1 cat "$T/run/b/conf"
    prints "quorumd $version" build/release/bin/quorumd --version
    [ ! -e "$T/git-ran" ]
}
