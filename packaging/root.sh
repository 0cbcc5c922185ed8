#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   root.sh RELEASE ROOT BUILD-FOLDER COMMAND...
#
# Runs a command in a Debian system of that release, on any Linux, as root. debootstrap makes the system in the directory
# ROOT, where it stays for the next run. These sources have the same path inside, but their directory `build` is
# BUILD-FOLDER. Processes and mounts end with the command. DEBIAN_MIRROR names another mirror.
#
# Without CAP_SYS_ADMIN, the command runs in a plain chroot on a copy of the sources. That has no /proc, so it is enough
# to build, but not to test.
set -eu
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin:/sbin

fail()
{
    echo "root.sh: $1" >&2
    exit 1
}

make_root()
{
    packaging/get.sh debootstrap
    packaging/get.sh --if-offered debian-archive-keyring
    keyring=/usr/share/keyrings/debian-archive-keyring.gpg
    if [ -e "${keyring%keyring.gpg}$release-automatic.gpg" ]; then
        set -- "--keyring=$keyring" http
    else
        echo "root.sh: this system lacks the key of Debian $release, so only HTTPS vouches for the first packages" >&2
        set -- --no-check-gpg https
    fi
    echo "root.sh: installing Debian $release in $root" >&2
    new=$(mktemp -d "$root.XXXXXX")
    chmod 755 "$new"
    # The last argument names the script, because an older debootstrap does not know the release.
    if ! $own_mounts debootstrap "$1" --merged-usr --variant=minbase --include=make "$release" "$new" \
        "${DEBIAN_MIRROR:-$2://deb.debian.org/debian}" sid >"$root.log" 2>&1; then
        tail -n 5 "$root.log" >&2
        $own_mounts rm -rf "$new"
        fail "debootstrap has failed; its output is in $root.log"
    fi
    rm "$root.log"
    mv "$new" "$root"
}

# Runs in new namespaces. Tests cannot create all their namespaces in a chroot, so it tries pivot_root first.
# shellcheck disable=SC2016 # to be expanded by the inner shell
enter='
    root=$1 build=$2 history=$3 sources=$PWD
    shift 3
    mount --bind "$root" "$root"
    mount --make-private "$root"
    for folder in ${history:+"$history"} "$sources"; do
        mkdir -p "$root$folder"
        mount --bind "$folder" "$root$folder"
        mount --make-private "$root$folder"
    done
    mount --bind "$build" "$root$sources/build"
    for folder in dev sys; do
        mount --rbind "/$folder" "$root/$folder"
        mount --make-rslave "$root/$folder"
    done
    mount -t proc proc "$root/proc"
    mount -t tmpfs -o mode=755 tmpfs "$root/run"
    cd "$root"
    has_pivoted=yes
    pivot_root . mnt 2>/dev/null || has_pivoted=
    hash -r
    # This shell stays as process 1 and collects the processes that have lost their parent.
    exec chroot . /usr/bin/env PATH=/usr/sbin:/usr/bin HOME=/root LANG=C.UTF-8 sh -ec "
        ${has_pivoted:+umount -l /mnt}
        cd \"\$0\"
        \"\$@\"
        exit" "$sources" "$@"'

# BUILD-FOLDER becomes a link into the root.
run_in_chroot()
{
    # A link in the path, such as /var/run, could lead from the root back to the sources, which rm would then remove.
    cd -P .
    mkdir -p "$root$PWD"
    if [ ! -L "$build" ]; then
        rm -rf "${root:?}$PWD/build"
        mv "$build" "$root$PWD/build"
        ln -s "$root$PWD/build" "$build"
    fi
    for name in ./*.md LICENSE Makefile common docs fs packaging server tests; do
        rm -rf "${root:?}$PWD/$name"
        cp -a "$name" "$root$PWD"
    done
    # shellcheck disable=SC2016 # to be expanded by the inner shell
    exec chroot "$root" /usr/bin/env PATH=/usr/sbin:/usr/bin HOME=/root LANG=C.UTF-8 sh -ec 'cd "$0"; exec "$@"' "$PWD" "$@"
}

[ "$(id -u)" -eq 0 ] || fail "only root can run a Debian $1 on this system"
command -v unshare >/dev/null || packaging/get.sh unshare util-linux
# In a chroot, the propagation of / cannot be changed.
own_mounts='unshare --mount'
$own_mounts true 2>/dev/null || own_mounts='unshare --mount --propagation unchanged'
$own_mounts true 2>/dev/null || own_mounts=
kill_child=$(unshare --help 2>&1 | grep -o -e --kill-child | head -n 1)

mkdir -p "$(dirname "$2")" "$3" build
release=$1 root=$(cd "$(dirname "$2")" && pwd)/$(basename "$2") build=$(cd "$3" && pwd)
shift 3
[ -e "$root" ] || make_root
for file in /etc/hosts /etc/resolv.conf; do
    [ ! -e "$file" ] || cat "$file" >"$root$file"
done
for name in $(env | sed -n 's/^\(\(QUORUMFS\|PKG_CONFIG\|LD\|LC\)_[A-Z_]*\)=.*/\1/p'); do
    unset "$name"
done
unset BUILD CC MAKEFLAGS MAKELEVEL ROCKSDB TMPDIR
[ -n "$own_mounts" ] || run_in_chroot "$@"
history=$(cd "$(git rev-parse --git-common-dir 2>/dev/null || echo /none)" 2>/dev/null && pwd) || history=
# shellcheck disable=SC2086 # words are wanted
exec $own_mounts --pid --fork $kill_child sh -ec "$enter" - "$root" "$build" "$history" "$@"
