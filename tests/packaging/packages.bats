#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Tests the Debian packages, built from the existing binaries, and the RPM spec file.
#
# bats file_tags=large

bats_require_minimum_version 1.5.0
load ../lib/packages
load ../lib/machine_copy

setup_file()
{
    local tool package
    [ -z "${QUORUMFS_SAN:-}" ] || skip "packages hold no sanitizers"
    needs_machine
    for tool in dpkg-buildpackage dh debconf-updatepo lintian; do
        command -v "$tool" || skip "$tool is missing"
    done
    build_packages
    # The test machines see these packages and their next version.
    export OFFERED=$BATS_FILE_TMPDIR/offered
    mkdir "$OFFERED"
    cp "$DEBS"/*.deb "$OFFERED"
    for package in quorumfs quorumfs-server; do
        dpkg-deb -R "$DEBS/${package}"_*.deb "$OFFERED/next"
        sed -i 's/^Version: .*/Version: 99/' "$OFFERED/next/DEBIAN/control"
        dpkg-deb --root-owner-group -Znone -b "$OFFERED/next" "$OFFERED/next-$package.deb"
        rm -r "$OFFERED/next"
    done
}

setup()
{
    cd "$BATS_TEST_DIRNAME/../.." || return 1
    export T=$BATS_TEST_TMPDIR
}

@test "the packages pass lintian and depend on no build tools" {
    run -0 lintian --fail-on error,warning "$DEBS"/quorumfs*_*.deb
    [[ $output != *"W: "* ]]
    for package in "$DEBS"/quorumfs*_*.deb; do
        run dpkg-deb -f "$package" Depends
        echo "$output"
        [[ $output == *libc6* && $output == *libuv1* ]]
        [[ $output != *-dev* && $output != *gcc* && $output != *make* ]]
    done
    [ "$(dpkg-deb -c "$DEBS"/quorumfs-server_*.deb | grep -cE '/monitoring/(alerts.yml|grafana.json)$')" = 2 ]
}

@test "programs and packages have one version" {
    version=$(packaging/version.sh)
    for program in quorumctl quorumd quorumfs; do
        [ "$("$QUORUMFS_BIN/$program" --version)" = "$program $version" ]
    done
    [ "$(dpkg-deb -f "$DEBS"/quorumfs_*.deb Version)" = "$version" ]
    # A build from a clone has the commit in its version, and later builds sort higher.
    [ ! -e .git ] || [[ $version == *+20[0-9]*.*.$(git -c safe.directory='*' log -1 --format=%h --abbrev=8) ]]
    [ ! -e .git ] || dpkg --compare-versions "$version" gt "${version%%+*}+20261223.094912.f6e418b0"
    [ "$(dpkg-parsechangelog -l packaging/debian/changelog -S Version)" = "${version%%+*}" ]
    grep -x "Version: *${version%%+*}" packaging/quorumfs.spec
}

@test "installing the build and test dependencies starts and enables no servers" {
    mkdir "$T/fake" "$T/enabled"
    touch "$T/enabled/ssh.service"
    cat >"$T/fake/systemctl" <<SCRIPT
#!/bin/bash
case \$* in
*list-unit-files*) ls '$T/enabled' | sed 's/$/ enabled enabled/' ;;
*disable*) rm "$T/enabled/\${*: -1}" ;;
*start*) [ "\$SYSTEMD_OFFLINE" = 1 ] || touch '$T/started' ;;
esac
SCRIPT
    cat >"$T/fake/apt-get" <<SCRIPT
#!/bin/sh
touch '$T/enabled/smbd.service'
systemctl start smbd
SCRIPT
    printf '#!/bin/sh\n' >"$T/fake/dpkg-query" # nothing is installed
    chmod +x "$T/fake/"*
    PATH=$T/fake:$PATH packaging/deps.sh test
    [ ! -e "$T/started" ]
    [ "$(ls "$T/enabled")" = ssh.service ]
}

@test "installed programs work, an upgrade stops nothing, and a purge deletes the data only on request" {
    on_a_new_machine <<'SCRIPT'
: "new"
dpkg -i /mnt/debs/quorumfs*_*.deb
[ "$(stat -c '%U %a' /var/lib/quorumfs)" = 'quorumfs 700' ]
is_left_alone() { ! grep -vE 'preset|daemon-reload' /run/told; }
is_left_alone

: "a replica, as the unit starts it"
cd /etc/quorumfs
sed '/^[1-3] = /d' /usr/share/doc/quorumfs-server/examples/quorumd.conf.example >quorumd.conf
echo '1 = 127.0.0.1:2888' >>quorumd.conf
sed -i '1i plain = loopback' quorumd.conf
(umask 077; head -c 32 /dev/urandom | base64 >peer.key)
install -d -o quorumfs /run/quorumfs
touch ca.key other.key
eval "$(sed -n 's/^ExecStartPre=-+//p' /usr/lib/systemd/system/quorumd.service.d/user.conf)"
[ "$(stat -c %U peer.key ca.key | xargs)" = 'quorumfs root' ]
rm ca.key other.key
setpriv --reuid quorumfs --regid quorumfs --clear-groups \
    "$(command -v quorumd)" --config /etc/quorumfs/quorumd.conf 2>/run/log &
replica=$!
until quorumctl --timeout 1 status 2>/run/why; do
    kill -0 "$replica" || { cat /run/log; exit 1; }
done

: "a mount"
echo 'unix:/run/quorumfs/quorumd.sock /mnt/q quorumfs _netdev,nofail 0 0' >>/etc/fstab
mount /mnt/q
echo v1 >/mnt/q/conf
[ "$(quorumctl get /conf)" = v1 ]

: "an upgrade, with a ZooKeeper client that the next start would refuse"
exec 5<>/dev/tcp/127.0.0.1/2181
printf '\0\0\0\x2c\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x9c\x40\0\0\0\0\0\0\0\0\0\0\0\x10%16s' '' >&5 # a ConnectRequest
[ "$(head -c 4 <&5 | wc -c)" = 4 ]
sed -i '/^plain = /d' quorumd.conf
cp -a /etc/quorumfs /run/before
dpkg -i /mnt/debs/next-*.deb 2>&1 | tee /run/said
grep 'continues with its old version' /run/said
grep "connected ZooKeeper clients: 1, .*plain = loopback" /run/said
exec 5<&-
is_left_alone
kill -0 "$replica"
[ "$(cat /mnt/q/conf)" = v1 ]
diff -r /run/before /etc/quorumfs

: "a removal"
umount /mnt/q
dpkg -r quorumfs-server quorumfs
grep 'stop quorumfs-snapshot.timer quorumd.service' /run/told
kill "$replica"
wait "$replica" || true
[ ! -e /usr/sbin/quorumd ]
[ ! -e /sbin/mount.quorumfs ]

: "a purge without an answer"
dpkg -P quorumfs-server quorumfs
[ -e /var/lib/quorumfs/identity ]
diff -r --exclude=mounts --exclude=services --exclude=watches /run/before /etc/quorumfs

: "a folder on which a replica may run as root stays as it is"
chown -R root: /var/lib/quorumfs
dpkg -i /mnt/debs/quorumfs-server_*.deb
[ "$(stat -c %U /var/lib/quorumfs /var/lib/quorumfs/identity | xargs)" = 'root root' ]

: "a purge with the answer yes"
echo 'quorumfs-server quorumfs-server/remove-data boolean true' | debconf-set-selections
dpkg -P quorumfs-server
[ ! -e /var/lib/quorumfs ]
[ ! -e /etc/quorumfs/quorumd.conf ]
[ ! -e /etc/quorumfs/peer.key ]
SCRIPT
}

@test "under systemd one command sets up a replica, an upgrade stops nothing, and a removal stops the replica" {
    on_a_booted_machine <<'SCRIPT'
dpkg -i /mnt/debs/quorumfs*_*.deb
[ "$(systemctl is-active quorumd)" = inactive ]
quorumctl setup 127.0.0.1
quorumctl status
[ "$(systemctl is-active quorumd) $(systemctl is-enabled quorumd)" = "active enabled" ]
[ "$(ps -o user= -C quorumd)" = quorumfs ]

mkdir -p /etc/quorumfs/mounts
printf 'SERVERS=unix:/run/quorumfs/quorumd.sock\nMOUNTPOINT=/mnt/q\n' >/etc/quorumfs/mounts/q
systemctl start quorumfs@q
echo v1 >/mnt/q/conf
mv /usr/bin/kill /usr/bin/kill.away # procps is optional
systemctl reload quorumd
mv /usr/bin/kill.away /usr/bin/kill
replica=$(systemctl show -P MainPID quorumd)
mount=$(pgrep -x quorumfs)

: "the replica goes on with its program, the mount changes to the new one"
dpkg -i /mnt/debs/next-*.deb
[ "$(systemctl show -P MainPID quorumd)" = "$replica" ]
until [ "$(pgrep -x quorumfs)" != "$mount" ] && [ "$(readlink "/proc/$(pgrep -x quorumfs)/exe")" = /usr/bin/quorumfs ]; do
    sleep 0.1
done
[ "$(cat /mnt/q/conf)" = v1 ]
systemctl restart quorumd
[ "$(cat /mnt/q/conf)" = v1 ]

: "a killed replica is restarted"
systemctl kill -s KILL quorumd
until [ "$(systemctl is-active quorumd)" = active ] && quorumctl status; do sleep 0.3; done

: "a hanging replica is restarted"
mkdir /run/systemd/system/quorumd.service.d
printf '[Service]\nWatchdogSec=2\n' >/run/systemd/system/quorumd.service.d/test.conf
systemctl daemon-reload
systemctl restart quorumd
hangs=$(systemctl show -P MainPID quorumd)
kill -STOP "$hangs"
until [ "$(systemctl show -P MainPID quorumd)" != "$hangs" ] && [ "$(systemctl is-active quorumd)" = active ]; do sleep 0.3; done
[ "$(cat /mnt/q/conf)" = v1 ]

: "a reload takes a key that root has written, and fails for a configuration that would not start"
cd /etc/quorumfs
(umask 077; head -c 32 /dev/urandom | base64 >new.key)
cp -p quorumd.conf before
sed -i '/^key_file/d; 1i key_file = /etc/quorumfs/new.key' quorumd.conf
systemctl reload quorumd
[ "$(stat -c %U new.key)" = quorumfs ]
systemctl restart quorumd
install -m 600 new.key /mnt/foreign.key
sed -i '1i old_key_file = /mnt/foreign.key' quorumd.conf
not systemctl reload quorumd
sed -i 1d quorumd.conf
sed -i '1i no_such_key = 1' quorumd.conf
not systemctl reload quorumd
quorumctl status

: "the data folder is on another disk; root has made it"
systemctl stop quorumd
cp -r /var/lib/quorumfs /mnt/disk
sed 's|^data.*|data = /mnt/disk|' before >quorumd.conf
systemctl start quorumd
[ "$(cat /mnt/q/conf)" = v1 ]
[ "$(stat -c %U /mnt/disk/identity)" = quorumfs ]

: "systemd keeps retrying, because the cause of a failed start may last long"
[ "$(systemctl show -P StartLimitIntervalUSec quorumd)" = 0 ]

systemctl stop quorumfs@q
dpkg -r quorumfs-server quorumfs
[ "$(systemctl is-active quorumd)" = inactive ]
dpkg -P quorumfs-server quorumfs
[ -e /var/lib/quorumfs/identity ]
[ -z "$(systemctl list-units --failed --no-legend 'quorum*')" ]
SCRIPT
}

@test "an operator can move from make install to packages, change disk and certificates, check and restore" {
    on_a_booted_machine <<'SCRIPT'
conf=/etc/quorumfs/quorumd.conf

: "a replica as make install leaves it: the unit without its user"
dpkg-deb -x /mnt/debs/quorumfs-server_*.deb /mnt/files
dpkg-deb -x /mnt/debs/quorumfs_*.deb /mnt/files
install -D -t /usr/local/sbin /mnt/files/usr/sbin/quorumd
install -D -m 644 -t /usr/local/lib/systemd/system "$(find /mnt/files -name quorumd.service)"
systemctl daemon-reload
PATH=$PATH:/usr/local/sbin /mnt/files/usr/bin/quorumctl setup 127.0.0.1
/mnt/files/usr/bin/quorumctl --server unix:/run/quorumfs/quorumd.sock create /conf v1
replica=$(systemctl show -P MainPID quorumd)

: "neither the packages nor a reload take its files away; a restart changes the user"
rm /usr/local/sbin/quorumd /usr/local/lib/systemd/system/quorumd.service
dpkg -i /mnt/debs/quorumfs*_*.deb
not systemctl reload quorumd
[ -z "$(find /var/lib/quorumfs /etc/quorumfs -not -user root)" ]
quorumctl set /conf v2
[ "$(systemctl show -P MainPID quorumd)" = "$replica" ]
systemctl restart quorumd
[ "$(ps -o user= -C quorumd) $(quorumctl get /conf)" = "quorumfs v2" ]
until [ "$(systemctl show -P StatusText quorumd)" = works ]; do sleep 0.3; done

: "root's check finds the obstacles of the service"
systemctl stop quorumd
refused() { # LINE WORDS
    { echo "$1"; grep -v "^${1%% *} " $conf; } >$conf.new
    if quorumd --check --config $conf.new 2>/run/said; then exit 1; fi
    grep "$2" /run/said
}
mkdir -m 700 /mnt/closed
mkdir /mnt/open /mnt/full
touch /mnt/full/letter
(umask 077; head -c 32 /dev/urandom | base64 >/mnt/open/peer.key)
refused 'data = /mnt/closed/data' 'user quorumfs cannot write in /mnt/closed'
refused 'data = /mnt/open/missing' 'mount the disk of the data directory, or create'
refused 'data = /mnt/full' 'user quorumfs cannot write in /mnt/full'
refused 'data = /home/data' 'cannot see /home'
refused 'data = /usr/local/data' 'cannot write below /usr'
refused 'key_file = /mnt/open/peer.key' 'user quorumfs cannot read /mnt/open/peer.key'
refused 'socket = /mnt/open/sock' 'user quorumfs cannot write in /mnt/open'
refused 'http = 127.0.0.1:80' 'may not listen on port 80'
chmod 600 $conf
not quorumd --check --config $conf
chmod 644 $conf

: "certificates of quorumctl ca work from any folder; the authority's key stays root's"
cp $conf /run/plain
mkdir /etc/quorumfs/tls
for folder in /etc/quorumfs/tls /mnt/open; do
    (umask 077; quorumctl ca server db1 -d $folder) | cat - /run/plain >$conf
    [ $folder = /mnt/open ] || chown root $folder/* # as when copied from another host
    quorumd --check --config $conf
    systemctl restart quorumd
    [ "$(stat -c '%U %a' $folder/ca.key $folder/db1.key | xargs)" = 'root 600 quorumfs 600' ]
done

: "the nightly snapshot is restored by root into a new folder, and a host gets its key back"
quorumctl key add web1 --read-only >/run/web1.key
mkdir -p /var/backups/quorumfs/monthly
(cd /var/backups/quorumfs && touch -d '16 days ago' {,monthly/,before-}2020-01-01.snapshot 2020-01-01.snapshot.{keys,gpg,0123456789abcdef.partial})
systemctl start quorumfs-snapshot.service
rm /var/backups/quorumfs/{{monthly/,before-}2020-01-01.snapshot,2020-01-01.snapshot.gpg} # The timer has not made these.
[ -z "$(find /var/backups/quorumfs -name '2020*')" ]
grep 'web1 .* read-only' /var/backups/quorumfs/*.snapshot.keys
systemctl stop quorumd
sed 's|^data.*|data = /mnt/open/restored|' /run/plain >$conf
quorumd --config $conf --restore /var/backups/quorumfs/*.snapshot | grep 'key add'
systemctl start quorumd
quorumctl key add web1 --file /run/web1.key --read-only
[ "$(quorumctl --server 127.0.0.1 --key /run/web1.key get /conf)" = v2 ]
echo OPTIONS=--with-keys >/etc/quorumfs/snapshot
systemctl start quorumfs-snapshot.service
quorumctl snapshot show "/var/backups/quorumfs/$(date +%F).snapshot" | grep 'has_keys 1'
rm /etc/quorumfs/snapshot

: "a new disk, and an empty folder of root"
mkdir -p /mnt/disk/lost+found /mnt/open/empty
for data in /mnt/disk /mnt/open/empty; do
    sed "s|^data.*|data = $data|" /run/plain >$conf
    systemctl stop quorumd
    quorumd --check --config $conf
    systemctl start quorumd
    [ "$(stat -c %U $data/identity)" = quorumfs ]
done
SCRIPT
}

@test "the RPM specification passes rpmlint, and its lists name all files" {
    command -v rpmlint && command -v rpmbuild || skip "rpmlint or rpmbuild is missing"
    run rpmlint packaging/quorumfs.spec
    echo "$output"
    [[ $output == *" 0 errors"* ]]
    # Debian has no macros for systemd. Fedora 42 has no sbin.
    for sbin in /usr/sbin /usr/bin; do
        rpmbuild -bb --build-in-place --nodeps --define "_topdir $T/rpm" --define "debug_package %{nil}" \
            --define "_unitdir /usr/lib/systemd/system" --define "_sysusersdir /usr/lib/sysusers.d" \
            --define "__os_install_post %{nil}" --define "_binary_payload w0.gzdio" --define "_sbindir $sbin" \
            packaging/quorumfs.spec
        rpm -qlp "$T"/rpm/RPMS/*/quorumfs-server-*.rpm | grep -x "$sbin/quorumd"
    done
}
