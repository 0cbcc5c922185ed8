#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Which mounts quorumfs-generator orders. shutdown.bats shows the effect of that order.
#
# bats file_tags=large

load ../lib/rights

setup()
{
    needs_root
    needs_namespaces
    T=$BATS_TEST_TMPDIR UNITS=$BATS_TEST_TMPDIR/etc/systemd/system
    mkdir -p "$UNITS" "$T/out"
    cp -a /etc/{alternatives,ld.so.cache} "$T/etc"
}

generate()
{
    # shellcheck disable=SC2016 # the inner shell expands them
    unshare --mount sh -c 'mount --bind "$1/etc" /etc && "$2" "$1/out"' sh "$T" "$BATS_TEST_DIRNAME/../../packaging/quorumfs-generator"
}

@test "an escape in fstab has three digits, also in a bind mount" {
    printf '%s\n' 'db1 /mnt/team\0401 quorumfs _netdev 0 0' '/mnt/team\0401/a /srv/a\0402\c none bind,_netdev 0 0' >"$T/etc/fstab"
    generate
    grep -F 'srv-a\x202\x5cc.mount' "$T/out/quorumfs-users@mnt-team\x201.mount.service"
}

@test "a mount unit gets the order of the same line of fstab" {
    echo 'db1 /mnt/my-q quorumfs _netdev,x-systemd.after=vpn.service 0 0' >"$T/etc/fstab"
    generate
    mv "$T/out" "$T/of-fstab"
    rm "$T/etc/fstab"
    mkdir "$T/out" "$UNITS/mnt-my\x2dq.mount.d"
    printf '%s\n' '[Mount]' What=db1 Where=/mnt/my-q 'Type = fuse.quorumfs ' Options=mirror=/m >"$UNITS/mnt-my\x2dq.mount"
    printf '%s\n' '[Unit]' After=vpn.service '[Mount]' Options=mirror=/m,_netdev >"$UNITS/mnt-my\x2dq.mount.d/local.conf"
    printf '%s\n' '[Mount]' What=db1 Where=/early Type=quorumfs Options=mirror=/m >"$UNITS/early.mount"
    printf '%s\n' '[Mount]' What=/dev/sdb Where=/var/lib/quorumfs Type=ext4 >"$UNITS/var-lib-quorumfs.mount"
    generate
    diff -r -I ^SourcePath= "$T/of-fstab" "$T/out"
}
