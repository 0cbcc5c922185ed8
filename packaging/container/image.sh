#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# image.sh FOLDER
#
# Builds the container image from the Debian packages in FOLDER, for `make image`. Environment: IMAGE, its name; BASE, the
# base image; ENGINE, podman or docker.
set -eu
here=$(dirname "$0")
architecture=${QUORUMFS_CROSS:-$(dpkg --print-architecture)}
: "${IMAGE:=localhost/quorumfs}" "${ENGINE:=$(command -v podman || command -v docker || true)}"
# The base image must be the Debian release that built the packages, because they need its libraries.
: "${BASE:=docker.io/library/debian:$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)-slim}"

if [ -z "$ENGINE" ]; then
    echo "image.sh: needs podman or docker: apt install podman" >&2
    exit 1
fi
context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT
cp "$here/entry.sh" "$1"/quorumfs_*_"$architecture".deb "$1"/quorumfs-server_*_"$architecture".deb "$context"
"$ENGINE" build --platform "linux/$architecture" --file "$here/Containerfile" --build-arg "BASE=$BASE" --tag "$IMAGE" "$context"
