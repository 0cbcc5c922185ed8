#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Builds and tests this clone on a fresh Debian 13, as root.
#
#   debian13.sh              `make up`, the unit tests, a selection of the others, and ensembles of both releases
#   debian13.sh COMMAND...   runs the command there, such as `make check` or `bash`
#
# debootstrap makes the system in the folder DEBIAN13_ROOT, where it stays for the next run. The clone has the same path
# inside, but its folder `build` is build/debian13 of this machine. Processes and mounts end with the command.
set -euo pipefail
cd "$(dirname "$0")/.."

root=$(realpath -m "${DEBIAN13_ROOT:-/var/cache/quorumfs-tests/debian13}")

# The tests that depend most on the release's libraries and programs: RocksDB, libfuse, OpenSSL, systemd, dpkg,
# coreutils.
selection='unit/ raft/ cluster/demo cluster/disk cluster/encrypted cluster/ensemble cluster/packages cluster/replica
    clients/x509 mount/files mount/inotify mount/large mount/locks mount/options mount/programs mount/recipes'

make_root()
{
    packaging/deps.sh soak
    echo "debian13.sh: making a Debian 13 in $root" >&2
    mkdir -p "${root%/*}"
    local new
    new=$(mktemp -d "$root.XXXXXX")
    chmod 755 "$new"
    unshare --mount debootstrap --variant=minbase --include=make trixie "$new" >"$new.log" 2>&1 || {
        tail "$new.log" >&2
        rm -rf --one-file-system "$new" "$new.log"
        exit 1
    }
    rm "$new.log"
    mv -T "$new" "$root"
}

# inside COMMAND...: runs the command in the Debian 13 system. It uses pivot_root, because tests cannot create all their
# namespaces in a chroot.
inside()
{
    mkdir -p build/debian13
    # shellcheck disable=SC2016 # to be expanded by the inner shell
    unshare --mount --pid --fork --kill-child bash -e -c '
        root=$1 history=$2 clone=$PWD
        shift 2
        mount --bind "$root" "$root"
        for folder in ${history:+"$history"} "$clone"; do
            mkdir -p "$root$folder"
            mount --bind "$folder" "$root$folder"
        done
        mount --bind build/debian13 "$root$clone/build"
        mount --rbind /dev "$root/dev"
        mount --rbind /sys "$root/sys"
        mount -t proc proc "$root/proc"
        mount -t tmpfs -o mode=755 tmpfs "$root/run"
        cp /etc/hosts /etc/resolv.conf "$root/etc"
        cd "$root"
        pivot_root . mnt
        export PATH=/usr/sbin:/usr/bin HOME=/root LANG=C.UTF-8
        hash -r
        umount -l /mnt
        cd "$clone"
        unset BUILD CC MAKEFLAGS MAKELEVEL TMPDIR "${!QUORUMFS_@}"
        # This shell stays as process 1 and collects the processes that have lost their parent.
        "$@"
        exit' - "$root" "$(git rev-parse --path-format=absolute --git-common-dir 2>/dev/null)" "$@"
}

if [ "$(id -u)" -ne 0 ]; then
    echo "debian13.sh: needs root" >&2
    exit 1
fi
[ -e "$root" ] || make_root
if [ $# -ne 0 ]; then
    inside "$@"
    exit
fi

# In a separate network namespace the demo's ports are free.
inside packaging/deps.sh build
inside make -j"$(nproc)"
inside packaging/deps.sh test
inside unshare --net sh -ec 'ip link set lo up; make up RUN=/run/demo; make down RUN=/run/demo'
inside make check ONLY="$selection"

# The replicas of Debian 13 run on this machine, with their own loader and libraries.
libraries=$root/usr/lib/$(gcc -print-multiarch)
OTHER_QUORUMD="$(echo "$libraries"/ld-linux*.so.?) --library-path $libraries $PWD/build/debian13/release/bin/quorumd" \
    make mixed-tests
