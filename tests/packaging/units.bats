#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The packaged systemd units on a bad day: quorumfs(8), "THE BOOT". boot.bats shuts whole machines down.
#
# bats file_tags=large

load ../lib/packages
load ../lib/machine_copy

setup_file()
{
    [ -z "${QUORUMFS_SAN:-}" ] || skip "packages hold no sanitizers"
    needs_machine
    build_packages
    export OFFERED=$DEBS
}

setup() { export T=$BATS_TEST_TMPDIR; }

# Runs the script on standard input on a booted machine that has the packages and one replica.
with_a_replica()
{
    cat /dev/fd/5 - 5<<'SCRIPT' | on_a_booted_machine
: >/etc/fstab
dpkg -i /mnt/debs/quorumfs*_*.deb
quorumctl setup 127.0.0.1
systemctl start quorumd
quorumctl create /conf precious
SOCKET=unix:/run/quorumfs/quorumd.sock
await() { timeout 100 sh -c 'until "$@"; do sleep 0.1; done' - "$@"; }
SCRIPT
}

@test "a service that requires the tree never runs without it, however the mount's file was saved" {
    with_a_replica <<'SCRIPT'
printf '%s\n' '[Unit]' RequiresMountsFor=/mnt/q StartLimitIntervalSec=0 '[Service]' Type=oneshot RemainAfterExit=yes \
    'ExecStart=test -e /mnt/q/conf' 'ExecStop=touch /mnt/q/stopped' >/etc/systemd/system/job.service
check()
{
    cat >/etc/quorumfs/mounts/q
    systemctl daemon-reload
    systemctl start job
    [ "$(systemctl show -P OOMPolicy quorumfs@q)" = continue ]
    systemctl stop quorumfs@q
    not systemctl is-active job
    not mountpoint /mnt/q
    quorumctl rm /stopped
}
printf '  SERVERS = %s \r\nMOUNTPOINT = "/mnt/q/"\r\n#MOUNTPOINT=/mnt/other\r\n' "$SOCKET" | check
printf 'MOUNTPOINT=/mnt/\\\nq\nSERVERS=%s\nOPTIONS=' "$SOCKET" | check

: "a service that names only quorumfs@q has the tree while it stops"
systemd-run --unit saver --remain-after-exit -p Type=oneshot -p Requires=quorumfs@q.service -p After=quorumfs@q.service \
    -p 'ExecStop=/bin/sleep 1' -p 'ExecStop=/bin/touch /mnt/q/saved' true # duration: an unmount that does not wait
systemctl restart quorumfs@q
quorumctl rm /saved
await systemctl is-active saver
systemctl stop quorumfs@q
quorumctl rm /saved

: "the mount unit does not mount by itself"
printf 'SERVERS=%s\nMOUNTPOINT=/mnt/q\n' "$SOCKET" >/etc/quorumfs/mounts/q
systemctl daemon-reload
rm /etc/quorumfs/mounts/q
not systemctl start job
not mountpoint /mnt/q

: "a file without servers fails the service, and says why"
echo MOUNTPOINT=/mnt/q >/etc/quorumfs/mounts/q
systemctl daemon-reload
not systemctl start job
quorumfs --file /etc/quorumfs/mounts/q 2>&1 | grep 'add a line SERVERS='
SCRIPT
}

@test "a daemon that exits on a failed write goes through an outage in a plain unit" {
    with_a_replica <<'SCRIPT'
printf 'SERVERS=%s\nMOUNTPOINT=/mnt/q\nOPTIONS=timeo=1\n' "$SOCKET" >/etc/quorumfs/mounts/q
printf '%s\n' '[Unit]' RequiresMountsFor=/mnt/q '[Service]' \
    'ExecStart=sh -ec "while :; do touch /mnt/q/plain; sleep 0.2; done"' >/etc/systemd/system/plain.service # pace
systemctl daemon-reload
systemctl start plain
await ls /mnt/q/plain
systemctl stop quorumd
await sh -c 'systemctl status quorumfs@q | grep Outage:'
systemctl is-active plain
systemctl start quorumd
await quorumctl rm /plain
await quorumctl stat /plain
systemctl is-active plain
SCRIPT
}

@test "the journal has the lines of all three programs under the priority of their level" {
    with_a_replica <<'SCRIPT'
logs() { await sh -c "journalctl -t $1 -p $2..$2 -o cat | grep '^$3'"; }
printf 'SERVERS=%s\nMOUNTPOINT=/mnt/q\n' "$SOCKET" >/etc/quorumfs/mounts/q
systemctl start quorumfs@q
mkdir /mnt/daemon
quorumfs "$SOCKET" /mnt/daemon 2>/dev/null
for name in q daemon; do
    mkdir "/mnt/$name/$name"
    sh -c "exec >/mnt/$name/$name/f; echo new; quorumctl quota --bytes 1 /$name >/dev/null; true"
    logs quorumfs err "ts=.* event=lost_write .* path=/mnt/$name/$name/f"
done
logs quorumfs info 'ts=.* event=mounted'
sed -i '1i audit_path = /a, /b' /etc/quorumfs/quorumd.conf
systemctl restart quorumd
logs quorumd warning 'ts=.* level=warn'
systemd-run quorumctl get /missing
logs quorumctl err 'quorumctl: get /missing'
umount /mnt/daemon
SCRIPT
}

@test "the unit of the page on locks in scripts runs its job only with the lock, and frees the lock" {
    load ../lib/recipes
    with_a_replica <<SCRIPT
printf 'SERVERS=%s\\nMOUNTPOINT=/mnt/q\\n' "\$SOCKET" >/etc/quorumfs/mounts/q
echo '$(recipe quiet-unit /mnt/q)' >/etc/systemd/system/nightly.service
echo '$(recipe quiet-script /mnt/q)' >/usr/local/bin/nightly
echo 'ls /mnt/q/locks >>/run/runs' >/usr/local/bin/backup
chmod +x /usr/local/bin/{nightly,backup}
systemctl daemon-reload
systemctl start quorumfs@q
$(recipe lock-directory /mnt/q)
systemctl start nightly
await test ! -e /mnt/q/locks/backup
mkdir /mnt/q/locks/backup
systemctl start nightly
[ "\$(cat /run/runs)" = backup ]
SCRIPT
}

@test "a replica waits for its disk, and holds up a restart but no boot while it cannot serve" {
    with_a_replica <<'SCRIPT'
systemctl stop quorumd
mv /var/lib/quorumfs /mnt/disk
install -d -o quorumfs /var/lib/quorumfs
mkfifo /run/disk-is-there
printf '%s\n' '[Unit]' DefaultDependencies=no '[Service]' Type=oneshot RemainAfterExit=yes 'ExecStart=cat /run/disk-is-there' \
    >/etc/systemd/system/disk.service
echo '/mnt/disk /var/lib/quorumfs none bind,nofail,x-systemd.requires=disk.service 0 0' >/etc/fstab
systemctl daemon-reload
systemctl start --no-block quorumd
await sh -c 'systemctl list-jobs disk.service | grep running'
systemctl list-jobs quorumd.service | grep waiting
: >/run/disk-is-there
systemctl start quorumd
[ "$(quorumctl get /conf)" = precious ]

: "the start hangs, as on a broken disk"
mkdir /etc/systemd/system/{quorumd,quorumd-boot}.service.d
printf '[Service]\nExecStartPre=+cat /run/disk-is-there\n' >/etc/systemd/system/quorumd.service.d/test.conf
printf '[Service]\nEnvironment=LIMIT_SECONDS=0\n' >/etc/systemd/system/quorumd-boot.service.d/test.conf
printf 'SERVERS=%s\nMOUNTPOINT=/mnt/q\n' "$SOCKET" >/etc/quorumfs/mounts/q
systemctl daemon-reload
systemctl stop quorumd-boot
status=0
timeout 3 systemctl restart quorumd || status=$?
[ "$status" = 124 ]
systemctl start --no-block quorumfs@q remote-fs.target
await sh -c 'systemctl list-jobs quorumfs@q.service | grep running'
[ "$(systemctl is-active quorumd)" = activating ]
: >/run/disk-is-there
await systemctl is-active remote-fs.target
await systemctl is-active quorumd
await grep precious /mnt/q/conf
SCRIPT
}

@test "a line of fstab without _netdev waits for the network, and its failure is not that of local-fs.target" {
    with_a_replica <<'SCRIPT'
printf "$SOCKET %s quorumfs %s 0 0\n" '/mnt/a\040b' defaults /mnt/optional nofail /mnt/by-hand noauto /mnt/auto x-systemd.automount \
    /mnt/early mirror=/var/lib/copy >/etc/fstab
systemctl daemon-reload
mounts() { systemctl show -P "$@" | grep -oE '\bmnt-(a|optional|by|early)\S*' | tr -d '"\\' | sort | xargs; }
[ "$(mounts Requires local-fs.target)/$(mounts Wants local-fs.target)" = mnt-early.mount/ ]
[ "$(mounts After local-fs.target)" = 'mnt-auto.automount mnt-early.mount' ] # systemd sets up each automount before that target.
[ "$(mounts Requires remote-fs.target)/$(mounts Wants remote-fs.target)" = 'mnt-auto.automount mnt-ax20b.mount/mnt-optional.mount' ]
systemctl show -P After '/mnt/a b' | grep -w network-online.target
systemctl start '/mnt/a b'
[ "$(cat '/mnt/a b/conf')" = precious ]
SCRIPT
}

@test "a bare line of fstab waits for a late replica, and a service after remote-fs.target finds the tree" {
    with_a_replica <<'SCRIPT'
echo "$SOCKET /mnt/q quorumfs defaults 0 0" >/etc/fstab
printf '%s\n' '[Unit]' After=remote-fs.target '[Service]' Type=oneshot 'ExecStart=cp /mnt/q/conf /run/seen' >/etc/systemd/system/plain.service
systemctl daemon-reload
systemctl stop quorumd remote-fs.target
systemctl start --no-block remote-fs.target plain
await sh -c 'journalctl -t quorumfs | grep event=start_waits'
systemctl start quorumd
await grep precious /run/seen
SCRIPT
}

@test "a line of fstab without _netdev keeps an administrator's own unit, and that of a systemd before 244" {
    with_a_replica <<'SCRIPT'
printf "$SOCKET %s quorumfs defaults 0 0\n" /mnt/q /mnt/own >/etc/fstab
printf '%s\n' '[Mount]' "What=$SOCKET" Where=/mnt/own Type=quorumfs >/etc/systemd/system/mnt-own.mount
systemctl daemon-reload
[ "$(systemctl show -P FragmentPath /mnt/own)" = /etc/systemd/system/mnt-own.mount ]
[ "$(systemctl show -P FragmentPath /mnt/q)" = /run/systemd/generator.early/mnt-q.mount ]

: "an old generator reads only /etc/fstab"
generator=/lib/systemd/system-generators/systemd-fstab-generator
mv "$generator" /usr/local/lib
printf '%s\n' '#!/bin/sh' 'exec env -u SYSTEMD_FSTAB /usr/local/lib/systemd-fstab-generator "$@"' | install /dev/stdin "$generator"
systemctl daemon-reload
[ "$(systemctl show -P FragmentPath /mnt/q)" = /run/systemd/generator/mnt-q.mount ]
systemctl show -P Requires local-fs.target | grep -w mnt-q.mount
systemctl start /mnt/q
[ "$(cat /mnt/q/conf)" = precious ]
SCRIPT
}

@test "x-systemd.automount mounts the tree at the first access, and again after an unmount" {
    grep -qw autofs /proc/filesystems || skip "the kernel has no autofs"
    with_a_replica <<'SCRIPT'
echo "$SOCKET /mnt/q quorumfs _netdev,bg,x-systemd.automount 0 0" >/etc/fstab
systemctl daemon-reload
systemctl start mnt-q.automount
for _ in 1 2; do
    not grep fuse.quorumfs /proc/mounts
    [ "$(timeout 60 cat /mnt/q/conf)" = precious ]
    systemctl stop mnt-q.mount
done
SCRIPT
}

@test "the replica and the mounts are protected from the OOM killer, and agents are not" {
    with_a_replica <<'SCRIPT'
printf 'SERVERS=%s\nMOUNTPOINT=/mnt/q\n' "$SOCKET" >/etc/quorumfs/mounts/q
echo "$SOCKET /mnt/f quorumfs _netdev 0 0" >/etc/fstab
systemctl daemon-reload
for unit in quorumd quorumfs@q mnt-f.mount; do
    [ "$(systemctl show -P OOMScoreAdjust "$unit")" = -900 ]
done
for unit in quorumfs-watch@a quorumfs-register@a quorumfs-snapshot; do
    [ "$(systemctl show -P OOMScoreAdjust "$unit")" -ge 0 ]
done
SCRIPT
}

@test "the replica, the mount and a keeper lock their code in memory" {
    with_a_replica <<'SCRIPT'
has_locked_code() { grep -m1 -A30 ' r-xp .*/quorum[a-z]*$' "/proc/$1/smaps" | grep -m1 VmFlags | grep -w lo; }
printf 'SERVERS=%s\nMOUNTPOINT=/mnt/q\n' "$SOCKET" >/etc/quorumfs/mounts/q
systemctl daemon-reload
systemctl start quorumfs@q
has_locked_code "$(systemctl show -P MainPID quorumd)"
supervisor=$(systemctl show -P MainPID quorumfs@q)
has_locked_code "$supervisor"
has_locked_code "$(pgrep -P "$supervisor" -x quorumfs)"
quorumctl lock /job -- sh -c 'grep "^VmLck:.*[1-9]" /proc/$PPID/status'
SCRIPT
}

@test "a mount precedes Docker and Podman, unless it needs one of them" {
    with_a_replica <<'SCRIPT'
cd /etc/systemd/system
printf 'SERVERS=%s\nMOUNTPOINT=/mnt/q\n' "$SOCKET" >/etc/quorumfs/mounts/q
echo "$SOCKET /mnt/f quorumfs _netdev 0 0" >/etc/fstab
# precede UNIT...: only these mounts precede the engines.
precede()
{
    systemctl daemon-reload
    for engine in docker podman-restart; do
        [ "$(for unit in mnt-f.mount quorumfs@q; do
            ! systemctl show -P Before "$unit" | grep -qwF "$engine.service" || echo "$unit"
        done | xargs)" = "$*" ]
    done
}
precede mnt-f.mount quorumfs@q

: "a container that stops together with the mount saves its state"
printf '%s\n' '[Service]' Type=oneshot RemainAfterExit=yes 'ExecStart=test -e /mnt/q/conf' \
    'ExecStop=/bin/sleep 1' 'ExecStop=/bin/touch /mnt/q/saved' >docker.service # duration: an unmount that does not wait
printf '%s\n' '[Unit]' 'Wants=docker.service quorumfs@q.service' >both.target
systemctl daemon-reload
systemctl start both.target
systemctl is-active docker
systemctl stop docker quorumfs@q
quorumctl rm /saved

: "the replica runs in a container"
mkdir quorumfs@.service.d
printf '%s\n' '[Unit]' After=docker.service '[Service]' ExecStart=true >container@.service
printf '[Unit]\r\nAfter = other.service container@replica.service\r\n' >quorumfs@.service.d/replica.conf
precede mnt-f.mount
sed -i 's/_netdev/&,x-systemd.after=docker.service/' /etc/fstab
precede
rm quorumfs@.service.d/replica.conf
precede quorumfs@q
printf '%s\n' '[Unit]' After=docker.service Before=quorumd.service '[Service]' ExecStart=true >disk.service
precede
SCRIPT
}

@test "the guide's container on a joined host sees only its path, through a late mount and a restart" {
    load ../lib/recipes
    with_a_replica <<SCRIPT
$(block_text container-key | sed "s/ssh web1/sh -c/")
mkdir -p /mnt/shop/tree /mnt/image
ln -s usr/{bin,lib,lib64} /mnt/image
printf '%s\\n' '#!/bin/sh' 'ls /q/tree >/q/tree/started' 'while sleep 0.1; do cp /q/tree/question /q/tree/answer; done' >/usr/bin/shop
chmod +x /usr/bin/shop
printf '[engine]\\nruntime = "runc"\\ncgroup_manager = "cgroupfs"\\n[containers]\\ndefault_ulimits = []\\n' >/etc/containers/containers.conf
docker() { podman --storage-driver vfs --root /mnt/storage "\$1" --network none --pids-limit 0 -v /usr:/usr:ro "\${@:2}"; }
answers() { await sh -c "quorumctl get /shop/answer | grep -x \$1"; }
mount --make-rshared /
$(block_text container-run | sed 's|IMAGE|--rootfs /mnt/image|')
$(block_text container-mount | sed 's/host1,host2,host3/127.0.0.1/')
echo late >/mnt/shop/tree/question
answers late
quorumctl get /shop/started | not grep conf
systemctl restart quorumfs@shop
echo restarted >/mnt/shop/tree/question
answers restarted
podman --storage-driver vfs --root /mnt/storage rm --all --force --time 0
SCRIPT
}
