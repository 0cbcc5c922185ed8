#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
#   pack.sh PROGRAMS FOLDER [FORMAT...]
#
# Packs the static programs of the directory PROGRAMS into FOLDER, as `tar`, `deb` and `rpm` (the default). `sources` packs
# the sources of their LGPL libraries. The bytes depend only on the files and on SOURCE_DATE_EPOCH.
set -eu
umask 022
programs=$(realpath -m "$1") folder=$(realpath -m "$2")
shift 2
cd "$(dirname "$0")/../.."
here=packaging/static

version=$(packaging/version.sh)
architecture=${QUORUMFS_CROSS:-$(dpkg --print-architecture)}
export SOURCE_DATE_EPOCH="${SOURCE_DATE_EPOCH:-$(date +%s)}"
mkdir -p "$folder"
work=$(mktemp -d "${TMPDIR:-/tmp}/quorumfs-pack.XXXXXX")
trap 'rm -rf "$work"' EXIT

# Gives all files of a directory the same time, and modes that do not depend on the umask of the clone.
make_uniform()
{
    chmod -R u=rwX,go=rX,g-s "$1"
    find "$1" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +
}

# The archive has the layout of the sources, so that install.sh and the links of the manual work in both.
name=quorumfs-$version-linux-$architecture
archive=$work/$name

collect()
{
    mkdir -p "$archive/bin" "$archive/packaging"
    cp "$programs"/quorumd "$programs"/quorumfs "$programs"/quorumctl "$archive/bin"
    cp -r ./*.md LICENSE docs "$here/install.sh" "$here/demo.sh" "$archive"
    for each in completion demo examples install.sh man monitoring needrestart.conf quorumd.conf.example quorumfs-generator systemd watches; do
        [ ! -e "packaging/$each" ] || cp -r "packaging/$each" "$archive/packaging"
    done
    "$here/linked.sh" licences "$archive/licences"
    make_uniform "$archive"
}

make_tar() { tar -C "$work" -cf "$folder/$1.tar" --sort=name --owner=0 --group=0 --numeric-owner --format=gnu "$1"; }

pack_tar()
{
    make_tar "$name"
    gzip -fn "$folder/$name.tar"
}

pack_sources()
{
    "$here/linked.sh" sources "$archive-sources"
    make_uniform "$archive-sources"
    make_tar "$name-sources"
}

# install_to ROOT: collects the files of a package.
install_to()
{
    DESTDIR=$1 PREFIX=/usr "$archive/install.sh"
    install -D -m 644 packaging/user/quorumfs.conf "$1/usr/lib/sysusers.d/quorumfs-server.conf"
    install -D -m 644 -t "$1/usr/lib/systemd/system/quorumd.service.d" packaging/user/quorumd.service.d/user.conf
    install -D -m 644 LICENSE "$1/usr/share/doc/quorumfs/LICENSE"
}

description='quorumfs keeps one tree of files on several hosts by consensus. Every host
mounts it. This package has the replica, the mount and quorumctl as static
programs, which need no library. Its replica has no SASL.'

pack_deb()
{
    install_to "$work/deb"
    mkdir "$work/deb/DEBIAN"
    cp "$here/postinst" "$here/prerm" "$work/deb/DEBIAN"
    echo /etc/needrestart/conf.d/quorumfs.conf >"$work/deb/DEBIAN/conffiles"
    cat >"$work/deb/DEBIAN/control" <<CONTROL
Package: quorumfs-static
Version: $version
Architecture: $architecture
$(grep -E '^(Maintainer|Section|Priority):' packaging/debian/control)
Installed-Size: $(($(find "$work/deb" -type f -exec cat {} + | wc -c) / 1024))
Provides: quorumfs, quorumfs-server
Conflicts: quorumfs, quorumfs-server
Replaces: quorumfs, quorumfs-server
Suggests: attr, fuse3
Description: ZooKeeper as a filesystem: static binaries
$(echo "$description" | sed 's/^/ /')
CONTROL
    make_uniform "$work/deb"
    # Every dpkg and rpm can unpack gzip.
    dpkg-deb --root-owner-group -Zgzip -z6 --build "$work/deb" "$folder/quorumfs-static_${version}_$architecture.deb" >/dev/null
}

pack_rpm()
{
    install_to "$work/rpm"
    make_uniform "$work/rpm"
    cat >"$work/spec" <<SPEC
Name: quorumfs-static
Version: $version
Release: 1
Summary: ZooKeeper as a filesystem: static binaries
License: Apache-2.0 AND LGPL-2.1-or-later AND BSD-3-Clause AND MIT AND Zlib
Conflicts: quorumfs, quorumfs-server
AutoReqProv: no

%description
$description

%post
set -- configure
$(sed 1,2d "$here/postinst")

%preun
[ "\$1" = 0 ] || exit 0
set -- remove
$(sed 1,2d "$here/prerm")

%files
$(cd "$work/rpm" && find . -type d -path '*quorum*' -printf '%%dir /%P\n' -o ! -type d -printf '/%P\n' | LC_ALL=C sort)
SPEC
    HOME=$work rpmbuild --quiet -bb --buildroot "$work/rpm" --target "$(echo "$architecture" | sed 's/amd64/x86_64/; s/arm64/aarch64/')-linux" \
        --define "_topdir $work/top" --define "_rpmdir $folder" --define '_build_name_fmt %%{name}-%%{version}-%%{release}.%%{arch}.rpm' \
        --define '_binary_payload w6.gzdio' --define '_buildhost quorumfs' --define '_build_id_links none' \
        --define 'use_source_date_epoch_as_buildtime 1' --define 'clamp_mtime_to_source_date_epoch 1' "$work/spec" >/dev/null
}

[ $# -ne 0 ] || set -- tar deb rpm
[ "$*" = sources ] || collect
for format; do
    "pack_$format"
done
