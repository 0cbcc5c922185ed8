#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# A host with a replica and two mounts shuts down under programs that know nothing of the tree: docs/using/mounts.md,
# "A shutdown". Each program takes longer to stop than a mount that does not wait for it.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/packages
load ../lib/podman
load ../lib/machines
load ../lib/recipes

SOCKET=unix:/run/quorumfs/quorumd.sock
OPTIONS=session_timeout=60
USERS=(plain late session bound locked family unguarded other)

setup_file()
{
    machines_setup
    new_machine 1
    on_disk 1 <<'SCRIPT'
printf '%s\n' 'id = 1' 'data = /var/lib/quorumfs' '[members]' '1 = 127.0.0.1:2888' >/etc/quorumfs/quorumd.conf
mkdir /mnt/q /mnt/my-tree /srv/site
cat >/usr/local/bin/saver <<'SAVER'
#!/bin/bash
# saver PATH: appends to PATH.log, which stays open, and saves PATH.state when it is stopped.
exec 3>>"$1.log"
trap 'sleep 4; echo last >&3; echo saved >"$1.state"; exit' TERM # duration: longer than a forced unmount takes
echo first >&3
sleep 1000 &
wait
SAVER
cat >/usr/local/bin/shared <<'SHARED'
#!/bin/sh
# shared FILE COMMAND...: runs the command with a lock that makes no job.
exec 9>>"$1"
shift
python3 -c 'import fcntl; fcntl.flock(9, fcntl.LOCK_SH)' && exec "$@"
SHARED
chmod +x /usr/local/bin/saver /usr/local/bin/shared
unit() { printf '%s\n' '[Unit]' "$2" '[Service]' "${@:3}" >"/etc/systemd/system/$1.service"; }
unit plain 'After=network.target middle.target' 'ExecStart=saver /mnt/q/plain' KillMode=mixed
printf '%s\n' '[Unit]' After=late.service >/etc/systemd/system/middle.target
unit late Wants=middle.target 'ExecStart=saver /mnt/q/late' KillMode=mixed
unit bound '' 'ExecStart=saver /srv/site/bound' KillMode=mixed
unit other '' 'ExecStart=saver /mnt/my-tree/other' KillMode=mixed
unit hanging '' "ExecStart=sh -c 'trap \"\" TERM; exec sleep 1000'" TimeoutStopSec=5
# As cron does, this service leaves its jobs running.
unit jobs '' "ExecStart=sh -c 'setsid flock /mnt/q/locks/job saver /mnt/q/locked & setsid flock /mnt/q/lock saver /mnt/q/family & \
    setsid shared /mnt/q/shared saver /mnt/q/unguarded & wait'" \
    KillMode=process
# These must stop after the mounts, and say what still ran then.
witness="ExecStop=sh -c 'echo %N \$\$(pgrep -x quorumd >/dev/null && echo replica) \$\$(pgrep -cx quorumfs) >>/var/log/witnesses'"
unit net $'Before=network.target\nWants=network.target' RemainAfterExit=yes ExecStart=true "$witness"
unit before-net 'Before=net.service' RemainAfterExit=yes ExecStart=true "$witness"
unit disk 'Before=quorumd.service' RemainAfterExit=yes ExecStart=true "$witness"
systemctl enable quorumd
SCRIPT
    boot 1
    wait_for 120 at 1 quorumctl create --dir /site
    at 1 quorumctl create --lifetime lock /locks
    shut_down 1
}

teardown_file() { machines_teardown; }

setup() { :; }

teardown()
{
    [ -n "${BATS_TEST_COMPLETED:-}" ] || at 1 journalctl --no-pager --lines 100 || true
    podman stop --ignore --time 0 m1
}

mounts_are_there() { at 1 sh -c 'touch /mnt/q/site/probe /mnt/my-tree/site/probe'; }

log_of() { if [ "$1" = bound ]; then echo site/bound; else echo "$1"; fi; }

has_begun() { at 1 grep -x first "/mnt/q/$(log_of "$1").log"; }

# The second mount has a name that systemd escapes.
shutdown_loses_nothing()
{
    local name
    boot 1
    wait_for 120 mounts_are_there
    at 1 sh -c 'rm -f /mnt/q/*.log /mnt/q/*.state /mnt/q/site/* /var/log/witnesses'
    at 1 systemctl start srv-site.mount net before-net disk late plain bound other hanging jobs
    at 1 sh -c 'systemd-run --scope --slice user.slice --unit session-1 saver /mnt/q/session </dev/null >/dev/null 2>&1 &'
    for name in "${USERS[@]}"; do
        wait_for 60 has_begun "$name"
    done
    # A wait for a unit that stops after the mount would last for 15 minutes.
    shut_down 1
    prints $'before-net 0\ndisk 0\nnet 0' on_host sort /mnt/1/var/log/witnesses

    boot 1
    wait_for 120 mounts_are_there
    for name in "${USERS[@]}"; do
        echo "$name"
        [ "$(at 1 cat "/mnt/q/$(log_of "$name")".{log,state} | xargs)" = 'first last saved' ]
    done
    at 1 setsid -w flock -n /mnt/q/locks/job true
    at 1 journalctl --no-pager | not grep 'ordering cycle'
}

@test "a shutdown keeps what services, a session and locked jobs save, through the unit" {
    on_disk 1 <<SCRIPT
printf '%s\n' SERVERS=$SOCKET MOUNTPOINT=/mnt/q OPTIONS=$OPTIONS >/etc/quorumfs/mounts/q
printf '%s\n' SERVERS=$SOCKET MOUNTPOINT=/mnt/my-tree >/etc/quorumfs/mounts/my-tree
echo '$(block_text bind-in-fstab)' >/etc/fstab
systemctl enable quorumfs@q quorumfs@my-tree
SCRIPT
    shutdown_loses_nothing
}

@test "so it does through fstab, also if a mount has appeared late" {
    on_disk 1 <<SCRIPT
rm -f /etc/quorumfs/mounts/* /etc/systemd/system/multi-user.target.wants/quorumfs@*
printf '%s\n' '$(block_text bind-in-fstab)' '$SOCKET /mnt/q quorumfs $OPTIONS,_netdev,bg 0 0' >/etc/fstab
printf %s '$SOCKET /mnt/my-tree fuse.quorumfs _netdev,bg,nofail' >>/etc/fstab
mkdir /etc/systemd/system/quorumd.service.d
# The replica starts only when the boot has given up on the mount.
printf '%s\n' '[Unit]' ConditionPathExists=/var/lib/may-start >/etc/systemd/system/quorumd.service.d/late.conf
printf '%s\n' '[Unit]' After=mnt-q.mount '[Service]' 'ExecStart=sh -c "touch /var/lib/may-start; systemctl start quorumd"' \
    '[Install]' WantedBy=multi-user.target >/etc/systemd/system/late-start.service
systemctl enable late-start
SCRIPT
    shutdown_loses_nothing
}
