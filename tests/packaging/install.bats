# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Tests packaging/install.sh, which implements `make install` and `make uninstall`.
#
# bats file_tags=large

load ../lib/rights

setup()
{
    cd "$BATS_TEST_DIRNAME/../.." || return 1
    T=$BATS_TEST_TMPDIR
    export DESTDIR='' PREFIX=/usr/local
}

# Lists this machine's links in /sbin, which no test may change.
links_of_this_machine() { ls -l /sbin/mount.quorumfs /sbin/mount.fuse.quorumfs 2>&1 || true; }

@test "uninstall removes every file that install created, and nothing else" {
    DESTDIR=$T/root packaging/install.sh install
    "$T/root/usr/local/bin/quorumctl" --version
    "$T/root/usr/local/sbin/quorumd" --version
    [ "$(readlink "$T/root/sbin/mount.quorumfs")" = /usr/local/bin/quorumfs ]
    [ "$(stat -c %a "$T/root/usr/local/share/man/man8/quorumd.8")" = 644 ]
    [ -e "$T/root/usr/local/lib/systemd/system/quorumd.service" ]
    ls -d "$T"/root/{etc/quorumfs/{mounts,services,watches},var/lib/quorumfs-mirror} # docs/using/mounts.md puts files there
    touch "$T/root/usr/local/bin/other"
    ln -sf /usr/bin/quorumfs "$T/root/sbin/mount.fuse.quorumfs" # this link belongs to another installation
    DESTDIR=$T/root packaging/install.sh uninstall
    run find "$T/root" ! -type d
    [ "$(sort <<<"$output")" = "$T/root/sbin/mount.fuse.quorumfs
$T/root/usr/local/bin/other" ]
}

@test "an installation exempts the mounts from needrestart, and no other service" {
    for PREFIX in /usr /usr/local; do
        DESTDIR=$T/root$PREFIX packaging/install.sh install
        # shellcheck disable=SC2016 # Perl's variables
        run -0 perl -Mstrict -e 'my %nrconf = (override_rc => {qr(^dbus) => 0}); eval do { local $/; <STDIN> }; die $@ if $@;
            for my $unit (@ARGV) { print "$unit\n" if grep { $unit =~ $_ && !$nrconf{override_rc}{$_} } keys %{$nrconf{override_rc}} }' \
            dbus.service quorumd.service quorumfs@q.service quorumfs-watch@a.service < <(cat "$T/root$PREFIX"/etc/needrestart/conf.d/*.conf)
        [ "${lines[*]}" = 'dbus.service quorumfs@q.service' ]
    done
}

@test "uninstall names each mount point that may be immutable, and the command that ends that" {
    needs_root
    needs_namespaces
    mkdir "$T/by file" "$T/by fstab" "$T/upper" "$T/work"
    cat >"$T/script" <<SCRIPT
mount -t tmpfs tmpfs /usr/local
mount -t tmpfs tmpfs /var/lib
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /usr/sbin
mount -t overlay -o lowerdir=/etc,upperdir=$T/upper,workdir=$T/work overlay /etc
packaging/install.sh install
printf '%s\\r\\n' SERVERS=host1 'MOUNTPOINT="$T/by file"' >/etc/quorumfs/mounts/q
printf '%s\\n' 'host1 $T/by\\040fstab quorumfs _netdev 0 0' '#host1 $T quorumfs _netdev 0 0' 'host1 $T/gone quorumfs bg 0 0' >/etc/fstab
packaging/install.sh uninstall
SCRIPT
    run unshare --mount sh -e "$T/script"
    echo "$output"
    [ "$status" -eq 0 ]
    [ "$(grep -F "$T" <<<"$output" | sed 's/ can be immutable.*chattr -i.*//')" = "The mount point $T/by file
The mount point $T/by fstab" ]
}

@test "with another PREFIX, or not as root, install leaves /sbin and systemd alone and says so" {
    needs_namespaces
    local before
    before=$(links_of_this_machine)
    PREFIX=$T/opt run packaging/install.sh install
    echo "$output"
    [ "$status" -eq 0 ]
    [[ $output == "Not installed: systemd units, and the links in /sbin"* ]]
    "$T/opt/bin/quorumfs" --version
    [ ! -e "$T/opt/lib/systemd" ]
    [ "$(links_of_this_machine)" = "$before" ]
    PREFIX=$T/opt packaging/install.sh uninstall
    run find "$T/opt" ! -type d
    [ -z "$output" ]

    # A user other than root must not install systemd units, even into a writable /usr/local.
    mkdir "$T/bin"
    printf '#!/bin/sh\necho 1000\n' >"$T/bin/id"
    chmod +x "$T/bin/id"
    PATH=$T/bin:$PATH run unshare --mount sh -c "mount -t tmpfs tmpfs /usr/local && packaging/install.sh install &&
        ls /usr/local/bin/quorumctl && ! ls /usr/local/lib"
    echo "$output"
    [ "$status" -eq 0 ]
    [[ $output == *"Not installed"* ]]
    [ "$(links_of_this_machine)" = "$before" ]
}

# rocksdb_of VERSION: writes a pkg-config file for this version of RocksDB into $T/lib/pkgconfig.
rocksdb_of()
{
    mkdir -p "$T/lib/pkgconfig"
    printf 'Name: rocksdb\nDescription: a store\nVersion: %s\n' "$1" >"$T/lib/pkgconfig/rocksdb.pc"
}

@test "a RocksDB that can lose the store stops only the link of quorumd" {
    local version verdict=(env PKG_CONFIG=pkg-config packaging/libraries.sh rocksdb rocksdb)
    export PKG_CONFIG_PATH=$T/lib/pkgconfig
    for version in 8.1.1 8.8.1 9.5.2 9.10.0; do
        rocksdb_of "$version"
        "${verdict[@]}"
    done
    for version in 8.9.1 8.10.0 8.11.4 9.0.0 9.4.1; do
        rocksdb_of "$version"
        run -1 "${verdict[@]}"
        [[ $output == *"RocksDB $version can lose"*"make static"*"ROCKSDB=PREFIX"* ]]
    done
    make "BUILD=$T/build" "$T"/build/obj/fs/{mount,ctl}/main.o
    # With nothing to compile first, only the link remains.
    run -2 make "BUILD=$T/build" "$T/build/bin/quorumd" --old-file="$T"/build/{lib{server,net,common}.a,obj/server/host/main.o}
    [[ $output == *"RocksDB 9.4.1 can lose"* ]]
    run -2 make "BUILD=$T/build" "ROCKSDB=$T/none"
    [[ $output == *"has no lib/pkgconfig/rocksdb.pc"* ]]
}

@test "make up and make test say in one line that the libraries are incompatible, and go on in Debian 12" {
    local target
    mkdir -p "$T/clone/tests"/{unit,raft}
    cp -r Makefile common packaging "$T/clone"
    # shellcheck disable=SC2016 # the script expands it
    printf '#!/bin/sh\necho "in Debian 12: $1"\nexit 1\n' >"$T/clone/packaging/debian12.sh"
    rocksdb_of 8.9.1
    for target in up:static test:test; do
        PKG_CONFIG_PATH=$T/lib/pkgconfig run -2 env -u MAKEFLAGS make -sC "$T/clone" "${target%:*}"
        [[ ${lines[0]} == *"are incompatible (RocksDB 8.9.1 can lose data"*"Debian 12"* ]]
        [ "${lines[1]}" = "in Debian 12: ${target#*:}" ]
    done
}

@test "make -j runs its goals in turn, so that two builds do not write the same files" {
    mkdir -p "$T/clone/tests"/{unit,raft}
    cp -r Makefile common packaging "$T/clone"
    # duration: the work of a goal. One that starts meanwhile finds the directory.
    printf '#!/bin/sh\nmkdir busy && sleep 0.5 && rmdir busy\n' | tee "$T/clone/packaging/install.sh" >"$T/clone/packaging/demo/down.sh"
    env -u MAKEFLAGS -u MAKELEVEL make -sC "$T/clone" -j2 down uninstall
}

@test "without dpkg, make unit installs nothing and names every missing library" {
    local program
    mkdir "$T/bin" "$T/modules"
    for program in cat cmp dirname env find gcc grep make mkdir nproc pkg-config protoc protoc-gen-c sed sort uname; do
        ln -s "$(command -pv "$program")" "$T/bin" # a wrapper such as ccache would not find its program
    done
    pkg-config --variable pc_path pkg-config | tr : '\n' | while read -r folder; do
        [ ! -d "$folder" ] || find "$folder" -name '*.pc' -exec ln -sf -t "$T/modules" {} +
    done
    unit() { env -i PATH="$T/bin" PKG_CONFIG_LIBDIR="$T/modules" make unit "BUILD=$T/build" JOBS=1; }
    rm "$T/modules/cmocka.pc"
    run -2 unit
    [[ $output == *"Install them"*"cmocka (Debian: libcmocka-dev)"*"0 passed, 1 failed"* ]]
    rm "$T"/modules/{fuse3,libuv}.pc "$T/bin/protoc"
    run -2 unit
    [[ $output == *"protoc (Debian: protobuf-compiler)"*"fuse3 >= 3.11 (Debian: libfuse3-dev)"*"libuv (Debian: libuv1-dev)"* ]]
    [[ $output != *"not found"* && ! -e $T/build/obj ]]
}

@test "a user who cannot write to the prefix is told of PREFIX" {
    needs_root
    mkdir -m 555 "$T/closed"
    PREFIX=$T/closed/local run -1 setpriv --bounding-set -dac_override packaging/install.sh install
    [[ $output == *'cannot write to'*PREFIX=* ]]
}
