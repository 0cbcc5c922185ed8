# SPDX-License-Identifier: Apache-2.0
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
    # A release is built on Debian 12. podman needs the privileges to build the image.
    container:
      image: debian:12
      options: --privileged --init
    env:
      # A container has no overlay on its own overlay, and no cgroups to give away.
      STORAGE_DRIVER: vfs
      BUILDAH_ISOLATION: chroot
    steps:
      # Without git, the checkout would be no clone.
      - run: apt-get update && apt-get install --yes --no-install-recommends ca-certificates git make podman buildah
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$PWD"
      - name: Check that the tag names the version
        run: test "$GITHUB_REF_NAME" = "v$(packaging/version.sh | cut -d + -f 1)"
      - run: make release
      - run: make release ARCH=arm64
      - name: Build the container image
        run: |
          version=${GITHUB_REF_NAME#v}
          QUORUMFS_VERSION=$version make image
          podman save --output "build/dist/quorumfs-$version-image-amd64.tar" localhost/quorumfs
          gzip --no-name "build/dist/quorumfs-$version-image-amd64.tar"
          cd build/dist
          sha256sum "quorumfs-$version-image-amd64.tar.gz" >>SHA256SUMS
      - name: Take the notes from the changelog
        run: awk '/^## /{ sections++; next } sections == 1' docs/CHANGELOG.md >build/notes.md
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: |
            build/dist
            build/notes.md

  # Only this job may write to the repository, and it runs none of its code.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - run: cd dist && sha256sum --check --strict SHA256SUMS
      - name: Attach the files to the release, which may exist already
        run: |
          gh release view "$GITHUB_REF_NAME" >/dev/null ||
              gh release create "$GITHUB_REF_NAME" --verify-tag --title "quorumfs ${GITHUB_REF_NAME#v}" --notes-file notes.md
          gh release upload --clobber "$GITHUB_REF_NAME" dist/*
