#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The static programs, their archive and their packages (docs/using/installing.md, "The archive").
#
# bats file_tags=large
# shellcheck disable=SC2016 # inner shells expand these

load ../lib/cluster
load ../lib/machine_copy

pack() { SOURCE_DATE_EPOCH=1700000000 "$BATS_TEST_DIRNAME/../../packaging/static/pack.sh" "$QUORUMFS_STATIC" "$@"; }

setup_file()
{
    [ -n "${QUORUMFS_STATIC:-}" ] || skip "needs the ordinary build on Debian 12"
    export OFFERED=$BATS_FILE_TMPDIR/dist
    pack "$OFFERED"
}

@test "the archive does the main job in a root that has only busybox" {
    needs_machine
    mkdir -p "$T"/root/{archive,bin,dev,etc,proc,sbin,tmp}
    tar -C "$T/root/archive" --strip-components=1 -xf "$OFFERED"/*.tar.gz
    cp /usr/local/lib/quorumfs-tests/busybox/bin/busybox "$T/root/bin"
    cp "$BATS_TEST_DIRNAME/bare_root.sh" "$T/root"
    timeout -s KILL 300 unshare --mount --net --pid --fork --kill-child sh -ec '
        mount -t proc proc "$0/proc"
        mount -t tmpfs -o mode=755 tmpfs "$0/dev"
        cp -a /dev/null /dev/urandom /dev/fuse "$0/dev"
        chroot "$0" /bin/busybox --install -s /bin
        exec env -i PATH=/usr/local/bin:/bin /usr/sbin/chroot "$0" /bare_root.sh' "$T/root" </dev/null 3>&- 8>&-
}

@test "the archive has the licence of each library that --version names after its first line" {
    local program name
    tar -C "$T" --strip-components=1 -xf "$OFFERED"/*.tar.gz
    for program in quorumd quorumfs quorumctl; do
        prints "$("$program" --version)"$'\n*OpenSSL 3.*\nglibc 2.*' "$T/bin/$program" --version
        for name in $(tail -n +2 <<<"$output" | cut -d ' ' -f 1); do
            [ -s "$T/licences/$name.copyright" ]
        done
    done
    grep 'Lesser General Public License' "$T/licences/LGPL-2.1"
    cd "$T/licences"
    grep -ohP 'common-licenses/\K[\w.-]*\w' ./*.copyright | sort -u | xargs ls
}

@test "install.sh takes a PREFIX that is relative or ends in a slash" {
    tar -C "$T" -xf "$OFFERED"/*.tar.gz
    cd "$T"
    mv quorumfs-* archive
    DESTDIR=$T/root PREFIX=/usr/local/ archive/install.sh
    [ -e root/usr/local/lib/systemd/system/quorumd.service ]
    DESTDIR=$T/root PREFIX=opt archive/install.sh
    [ -x "root/$T/opt/bin/quorumctl" ]
}

@test "packing again with another umask and time zone gives the same bytes" {
    umask 077
    TZ=Asia/Tokyo pack "$T/again"
    diff -r "$OFFERED" "$T/again"
}

@test "the static quorumd refuses SASL and names the packages" {
    echo 'user secret' >"$T/users"
    SETTINGS="zk_sasl_users = $T/users" write_configs 1
    run ! timeout 20 "$QUORUMFS_STATIC/quorumd" --config "$T/1/conf"
    matches "$output" '*zk_sasl_users: the static quorumd has no SASL*quorumfs-server*'
    SETTINGS='plain = login' write_configs 1
    run -2 timeout 20 "$QUORUMFS_STATIC/quorumd" --config "$T/1/conf"
    matches "$output" '*plain = login: the static quorumd has no SASL*quorumfs-server*image*'
}

@test "the deb and the RPM need no library, install, upgrade and leave no program behind" {
    needs_machine
    prints '' dpkg-deb --field "$OFFERED"/*.deb Depends
    not grep -v -e ^rpmlib -e ^/bin/sh <(rpm --dbpath "$T/rpm" --query --requires --package "$OFFERED"/*.rpm)
    export T
    on_a_new_machine <<'SCRIPT'
works()
{
    [ "$(stat -c %U /var/lib/quorumfs)" = quorumfs ]
    /usr/sbin/quorumd --version
    /usr/sbin/mount.quorumfs --version
    [ -e /usr/lib/systemd/system/quorumfs-watch@.service ]
}
for _ in install upgrade; do
    dpkg -i /mnt/debs/*.deb
    works
done
not grep stop /run/told
dpkg -r quorumfs-static
grep 'stop quorumfs-snapshot.timer quorumd.service' /run/told
not test -e /usr/bin/quorumfs
rmdir /var/lib/quorumfs
: >/run/told
for _ in install upgrade; do
    rpm --force-debian --nodeps --upgrade --replacepkgs /mnt/debs/*.rpm
    works
done
not grep stop /run/told
rpm --force-debian --erase quorumfs-static
not test -e /usr/bin/quorumfs
[ -d /var/lib/quorumfs ]
SCRIPT
}
