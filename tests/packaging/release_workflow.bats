#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The parts of the release workflow that need no build and no network. tests/release/workflow.bats plays all of it.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/podman
load ../lib/repository
load ../lib/github

# Plays the step that saves the images, with a `make` whose images have one file. Then makes the artifact of the job.
build_small_images()
{
    mkdir -p "$T/build/build/dist" "$T/artifacts/release"
    cat >"$T/bin/make" <<'SCRIPT'
#!/bin/sh
tar -c -C /etc debian_version | podman import --quiet --arch "${3#ARCH=}" - localhost/quorumfs
SCRIPT
    chmod +x "$T/bin/make"
    ON_OVERLAY=1 run_job build --only 'Build the container images'
    mv "$T/build/build/dist" "$T/artifacts/release"
    echo notes >"$T/artifacts/release/notes.md"
}

@test "the images are saved on an overlay, and the release is public only when it has its files and its image" {
    needs_machine
    use_github 1.2.3
    start_container_host
    build_small_images
    prints 'SHA256SUMS*quorumfs-1.2.3-image-amd64.tar.gz*quorumfs-1.2.3-image-arm64.tar.gz' \
        env LC_ALL=C ls "$T/artifacts/release/dist"

    run -1 run_job publish
    [[ $output == *'== Push the image'*'connection refused'* ]]
    prints draft cat "$T/release/state"

    start_registry
    run_job publish
    is_published
    end_container_host
}

@test "the notes of a release have absolute links, whole lines and the steps of the upgrade" {
    local url=https://github.example/owner/quorumfs/blob/v1.1.0
    enter_new_repository "$T/clone" packaging/notes.sh
    mkdir -p docs
    cat >docs/CHANGELOG.md <<'TEXT'
# Changelog

## 1.1.0, 2020-01-02 (feature level 2)

- [One](using/upgrading.md#b) and [two](../README.md), which
  goes [on](#100).
- [Three](https://example.org/c).

## 1.0.0, 2020-01-01 (feature level 1)

- Old.
TEXT
    diff - <(packaging/notes.sh "$url") <<TEXT
Before you upgrade, read [the steps]($url/docs/using/upgrading.md#the-steps).

- [One]($url/docs/using/upgrading.md#b) and [two]($url/README.md), which goes [on]($url/docs/CHANGELOG.md#100).
- [Three](https://example.org/c).

TEXT
    "$SOURCES/packaging/notes.sh" "$SOURCES" | grep -o '](/[^)#]*' | cut -c 3- | xargs ls >/dev/null
    grep -qx '## The steps' "$SOURCES/docs/using/upgrading.md"
}

@test "the libraries of another architecture come from the suites of updates too" {
    mkdir "$T/bin"
    printf '#!/bin/sh\ncut -d " " -f 3,4 sources\nexit 100\n' >"$T/bin/apt-get"
    chmod +x "$T/bin/apt-get"
    fails 100 '*/debian bookworm*/debian bookworm-updates*/debian-security bookworm-security' \
        env "PATH=$T/bin:$PATH" "$SOURCES/packaging/unpack.sh" bookworm arm64 "$T/root" libssl-dev
    fails 100 'http://deb.debian.org/debian sid' \
        env "PATH=$T/bin:$PATH" "$SOURCES/packaging/unpack.sh" sid arm64 "$T/root" libssl-dev
}

@test "a static program of another architecture links no library that is older than the installed one" {
    local linked=$SOURCES/packaging/static/linked.sh
    mkdir -p "$T/root/var/lib/dpkg"
    awk '/^[^#]/ { print $2 }' "$SOURCES/packaging/static/libraries.txt" | xargs dpkg-query --status >"$T/status"
    cp "$T/status" "$T/root/var/lib/dpkg/status"
    [ "$(QUORUMFS_SYSROOT=$T/root "$linked" versions quorumd)" = "$("$linked" versions quorumd)" ]

    sed '/^Package: libssl-dev$/,/^$/s/^Version: .*/Version: 3.0.0-1/' "$T/status" >"$T/root/var/lib/dpkg/status"
    fails 1 "*$T/root has libssl-dev 3.0.0-1, but this system has *; remove that directory*" \
        env "QUORUMFS_SYSROOT=$T/root" "$linked" versions quorumd
}
