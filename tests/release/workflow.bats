#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The whole release workflow, with the job `build` in a new Debian 12 on an overlay; a stage of `make soak`. It needs Debian's
# mirror, and Linux 6.7, from which a user namespace has emulators of its own. KEEP=FOLDER keeps the release.
#
# Debian's images on Docker Hub are replaced by two that debootstrap makes. They stay in build/workflow for the next run.

load ../lib/cluster
load ../lib/podman
load ../lib/repository
load ../lib/github

ROOTS=$SOURCES/build/workflow

# make_root ARCHITECTURE: the second stage of debootstrap runs as a job, because only a job may register an emulator.
make_root()
{
    local root=$ROOTS/$1
    [ ! -e "$root" ] || return 0
    rm -rf "$root.new"
    mkdir -p "$ROOTS"
    unshare --mount debootstrap --foreign --arch="$1" --variant=minbase bookworm "$root.new" http://deb.debian.org/debian >"$T/root.log"
    cat >"$T/root.yml" <<YAML
jobs:
  root:
    steps:
      - run: mount -t binfmt_misc binfmt_misc /proc/sys/fs/binfmt_misc
      - run: sed 's|/usr/libexec|$ROOTS/qemu&|' $ROOTS/qemu/usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register
      - run: mount --rbind /dev $root.new/dev && container=lxc chroot $root.new /debootstrap/debootstrap --second-stage
YAML
    python3 -B "$SOURCES/tests/lib/workflow.py" "$T/root.yml" root "$T" >>"$T/root.log"
    printf 'deb http://deb.debian.org/%s main\n' 'debian bookworm'{,-updates} 'debian-security bookworm-security' \
        >"$root.new/etc/apt/sources.list"
    rm -rf "$root.new"/dev/* "$root.new"/var/cache/apt/archives/*.deb "$root.new"/var/lib/apt/lists/*_*
    mv "$root.new" "$root"
}

# Serves both roots as debian:bookworm-slim, and makes $T/image, whose podman asks that registry instead of Docker Hub.
start_hub()
{
    local hub architecture
    hub=127.0.0.1:$(free_ports 1)
    registry_config hub "$hub" >"$T/hub.yml"
    in_background docker-registry serve "$T/hub.yml" >"$T/hub.log" 2>&1
    wait_for 30 curl --silent --fail "http://$hub/v2/"
    podman manifest create debian
    for architecture in amd64 arm64; do
        tar -c -C "$ROOTS/$architecture" . | podman import --quiet --arch "$architecture" \
            --change ENV=PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin - "localhost/debian:$architecture"
        podman manifest add debian "containers-storage:localhost/debian:$architecture"
    done
    nsenter --target "$CONTAINER_HOST_PID" --mount --pid \
        podman manifest push --quiet --all --tls-verify=false debian "docker://$hub/library/debian:bookworm-slim"
    cp -a "$ROOTS/amd64" "$T/image"
    echo force-unsafe-io >"$T/image/etc/dpkg/dpkg.cfg.d/docker-apt-speedup" # as in Debian's image
    mkdir -p "$T/image/etc/containers/registries.conf.d"
    printf '[[registry]]\nprefix = "docker.io"\nlocation = "%s"\ninsecure = true\n' "$hub" \
        >"$T/image/etc/containers/registries.conf.d/hub.conf"
}

# version_of ARCHITECTURE PROGRAM: prints the --version of a static program, which names the libraries in it.
version_of()
{
    local emulator=()
    [ "$1" = amd64 ] || emulator=("$ROOTS/qemu/usr/bin/qemu-aarch64-static")
    "${emulator[@]}" "$T"/static/quorumfs-*-linux-"$1/bin/$2" --version
}

expect_the_same_libraries()
{
    local archive program
    mkdir "$T/static"
    for archive in "$T"/release/files/quorumfs-*-linux-{amd64,arm64}.tar.gz; do
        tar -C "$T/static" -xf "$archive"
    done
    for program in quorumd quorumfs quorumctl; do
        prints '*OpenSSL 3.*glibc 2.*' version_of arm64 "$program"
        diff <(version_of amd64 "$program") <(version_of arm64 "$program")
    done
}

# expect_image ARCHITECTURE: the pushed image has the packages of this version and architecture.
expect_image()
{
    local root
    podman pull --quiet --tls-verify=false --creds actor:token --arch "$1" "$REGISTRY/$IMAGE_NAME:$VERSION"
    root=$(podman image mount "$REGISTRY/$IMAGE_NAME:$VERSION")
    prints "$VERSION $1" on_host dpkg-query --admindir="$root/var/lib/dpkg" --show -f "\${Version} \${Architecture}" quorumfs-server
}

@test "a tag gives a public release for both architectures, whose programs have the same libraries" {
    enter_new_repository "$T/repository"
    VERSION=$(packaging/version.sh | cut -d + -f 1)
    git tag "v$VERSION"
    use_github "$VERSION"
    [ -e "$ROOTS/qemu" ] || packaging/unpack.sh --alone bookworm amd64 "$ROOTS/qemu" qemu-user-static
    make_root amd64
    make_root arm64
    start_container_host
    start_hub

    python3 -B "$SOURCES/tests/lib/workflow.py" "$WORKFLOW" build "$T" --image "$T/image" >"$T/build.log" 2>&1 ||
        { tail -n 40 "$T/build.log" && false; }
    [ -z "${KEEP:-}" ] || cp -rT "$T/artifacts/release" "$KEEP"
    start_registry
    run_job publish
    is_published
    grep -F "($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/v$VERSION/docs/using/upgrading.md#the-steps)" "$T/release/notes"
    expect_the_same_libraries
    expect_image amd64
    expect_image arm64
    end_container_host
}
