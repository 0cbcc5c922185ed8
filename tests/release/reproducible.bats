#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# `make release` in two clones; a stage of `make soak`. KEEP=FOLDER keeps the release.

load ../lib/cluster
load ../lib/repository

@test "two clones give releases with the same bytes, whatever their directories, umask and environment" {
    enter_new_repository "$T/one"
    git clone --quiet . "$T/another clone"
    make release
    [ -z "${KEEP:-}" ] || cp -rT build/dist "$KEEP"
    (cd build/dist && sha256sum --check --strict SHA256SUMS)
    prints 'SHA256SUMS*-sources.tar*-linux-*.tar.gz*quorumfs-*.tar.gz*server_*.deb*static-*.rpm*static_*.deb*quorumfs_*.deb' \
        env LC_ALL=C ls build/dist
    prints '' git status --porcelain

    mkdir "$T/temporary"
    umask 077
    TMPDIR=$T/temporary TZ=Asia/Tokyo LC_ALL=C DEB_BUILD_OPTIONS=nostrip make -C "$T/another clone" release
    diff -r build/dist "$T/another clone/build/dist"
}
