# SPDX-License-Identifier: Apache-2.0
#
# tests/lib/workflow.py plays the `run` steps of these jobs, in tests/packaging/release_workflow.bats and tests/release/workflow.bats.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # A release is built on Debian 12. podman needs the privileges to build the images.
    container:
      image: debian:12
      options: --privileged --init
    env:
      # A container has no cgroups to give away.
      BUILDAH_ISOLATION: chroot
    steps:
      # The static programs contain the installed libraries, so these need their updates.
      - run: apt-get update && apt-get upgrade --yes
      # Without git, the checkout would be no clone.
      - run: apt-get install --yes --no-install-recommends ca-certificates git make podman buildah qemu-user-static
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - name: Check that the tag names the version
        run: test "$GITHUB_REF_NAME" = "v$(packaging/version.sh | cut -d + -f 1)"
      - run: make release
      - run: make release ARCH=arm64
      - name: Emulate arm64, because its image runs apt
        run: |
          mount -t binfmt_misc binfmt_misc /proc/sys/fs/binfmt_misc
          test -e /proc/sys/fs/binfmt_misc/qemu-aarch64 ||
              cat /usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register
      - name: Build the container images
        run: |
          # A container has no overlay on its own overlay. Without this file, `podman save` ignores STORAGE_DRIVER.
          printf '%s\n' '[storage]' 'driver = "vfs"' 'runroot = "/run/containers/storage"' \
              'graphroot = "/var/lib/containers/storage"' >/etc/containers/storage.conf
          for architecture in amd64 arm64; do
              file=quorumfs-${GITHUB_REF_NAME#v}-image-$architecture.tar
              make image DEBS=build/dist ARCH="$architecture"
              podman save --output "build/dist/$file" localhost/quorumfs
              gzip --no-name "build/dist/$file"
              (cd build/dist && sha256sum "$file.gz" >>SHA256SUMS)
          done
      - name: Take the notes from the changelog
        run: packaging/notes.sh "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME" >build/notes.md
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            build/dist
            build/notes.md

  # Only this job may write to the repository, and it runs none of its code. An immutable release accepts no file once it is
  # public, so that step comes last. The job can be run again after a failure.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
      REGISTRY: ghcr.io
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - run: cd dist && sha256sum --check --strict SHA256SUMS
      - name: Attach the files to a draft, which may exist already
        run: |
          gh release view "$GITHUB_REF_NAME" >/dev/null ||
              gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "quorumfs ${GITHUB_REF_NAME#v}" --notes-file notes.md
          gh release upload --clobber "$GITHUB_REF_NAME" dist/*
      - name: Push the image of both architectures
        run: |
          # The name of an image has no capitals.
          image=$REGISTRY/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          podman login --username "$GITHUB_ACTOR" --password-stdin "$REGISTRY" <<<"$GH_TOKEN"
          podman manifest create release
          for architecture in amd64 arm64; do
              gunzip <"dist/quorumfs-${GITHUB_REF_NAME#v}-image-$architecture.tar.gz" | podman load
              podman tag localhost/quorumfs "localhost/quorumfs:$architecture"
              podman manifest add release "containers-storage:localhost/quorumfs:$architecture"
          done
          podman manifest push --all release "docker://$image"
      - name: Make the release public
        run: gh release edit "$GITHUB_REF_NAME" --draft=false
