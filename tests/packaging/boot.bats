#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# A site boots and shuts down, with the packages and systemd, as docs/using/mounts.md says. Machines 1 to 3 have
# replicas. On 4 and 5, nginx and sshd read from the tree; 4 mounts it by fstab, and 5 by the unit. SOAK=1 adds more
# orders of booting.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/packages
load ../lib/podman
load ../lib/machines
load ../lib/recipes

SERVERS=10.78.0.1,10.78.0.2,10.78.0.3
MIRROR=,mirror=/var/lib/quorumfs-mirror/q

set_up_replica()
{
    on_disk "$1" <<SCRIPT
(umask 077; echo "the key of this test" >/etc/quorumfs/peer.key)
printf '%s\n' 'id = $1' 'listen = 0.0.0.0:2181' 'data = /var/lib/quorumfs' 'key_file = /etc/quorumfs/peer.key' \
    '[members]' '1 = 10.78.0.1:2888' '2 = 10.78.0.2:2888' '3 = 10.78.0.3:2888' >/etc/quorumfs/quorumd.conf
systemctl enable quorumd
SCRIPT
}

# A service that is slow to stop, and then writes into the tree.
add_last_words()
{
    on_disk "$1" <<'SCRIPT'
slow='sleep 2' # duration: lets the mount stop first if the order is wrong
printf '%s\n' '[Unit]' 'After=remote-fs.target' '[Service]' 'RemainAfterExit=yes' 'ExecStart=true' \
    "ExecStop=$slow" 'ExecStop=touch /mnt/q/stopped-%H' '[Install]' 'WantedBy=multi-user.target' >/etc/systemd/system/last.service
systemctl enable last
SCRIPT
}

set_up_host()
{
    add_last_words "$1"
    on_disk "$1" <<SCRIPT
(umask 077; echo '$(at 1 quorumctl key add "m$1")' >/etc/quorumfs/mount.key)
mkdir /mnt/q /etc/systemd/system/nginx.service.d
echo 'pid /run/nginx.pid; events {} http { include /mnt/q/nginx/*.conf; }' >/etc/nginx/nginx.conf
echo '$(block_text service-needs-mount)' >/etc/systemd/system/nginx.service.d/tree.conf
printf '%s\n' 'mount = /mnt/q' 'path = /nginx' 'check = nginx -t -q' 'exec = systemctl try-reload-or-restart nginx' >/etc/quorumfs/watches/nginx.conf
printf '%s\n' 'AuthorizedKeysFile /mnt/q/ssh/%u' 'UsePAM no' 'HostKey /etc/ssh/ssh_host_ed25519_key' >/etc/ssh/sshd_config
usermod --password '*' root
SCRIPT
}

# configure_mounts OPTIONS: writes the settings of both hosts, with these further options.
configure_mounts()
{
    on_disk 4 <<<"echo '$SERVERS /mnt/q quorumfs key=/etc/quorumfs/mount.key,_netdev,bg$1 0 0' >/etc/fstab"
    on_disk 5 <<<"printf '%s\n' SERVERS=$SERVERS MOUNTPOINT=/mnt/q OPTIONS=key=/etc/quorumfs/mount.key$1 >/etc/quorumfs/mounts/q"
}

# The unit of machine 5 gives up after 10 s, as the line of machine 4 does.
configure_short_wait() { on_disk 5 <<<"sed -i 's/^OPTIONS=.*/&,retry=0/' /etc/quorumfs/mounts/q"; }

# publish TEXT: nginx is to answer with this text.
publish() { at 1 sh -c "echo 'server { return 200 $1; }' >/mnt/q/nginx/site.conf"; }

is_writable() { at 1 touch /mnt/q/nginx; }

answers() { [ "$(on_host curl -s --noproxy '*' --max-time 10 "http://10.78.0.$1/")" = "$2" ]; }

logs_in()
{
    on_host ssh -n -F none -i "$T/id" -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null \
        -o KexAlgorithms=curve25519-sha256 "root@10.78.0.$1" true
}

# hosts_boot_with TEXT: when a host has booted, its services have their configuration already.
hosts_boot_with()
{
    local host
    for host in 4 5; do
        wait_for 120 has_booted "$host"
        answers "$host" "$1"
        logs_in "$host"
    done
}

hosts_get()
{
    wait_for 90 answers 4 "$1"
    wait_for 90 answers 5 "$1"
}

# hosts_follow TEXT: the tree changes as soon as it can, and nginx has the change without anybody's help.
hosts_follow()
{
    wait_for 120 is_writable
    publish "$1"
    hosts_get "$1"
}

hosts_have_saved()
{
    wait_for 60 on_host grep -rq "return 200 $1;" /mnt/4/var/lib/quorumfs-mirror/q
    wait_for 60 on_host grep -rq "return 200 $1;" /mnt/5/var/lib/quorumfs-mirror/q
}

setup_file()
{
    local i
    [ -z "${QUORUMFS_SAN:-}" ] || skip "packages hold no sanitizers"
    needs_machine
    ensemble_setup
    export T
    start_machine_host
    for i in 1 2 3 4 5; do
        new_machine "$i"
    done
    for i in 1 2 3; do
        set_up_replica "$i"
    done
    add_last_words 1
    on_disk 1 <<<"mkdir /mnt/q; echo 'unix:/run/quorumfs/quorumd.sock /mnt/q quorumfs _netdev,bg 0 0' >/etc/fstab"
    boot 1 2 3
    wait_for 120 at 1 mountpoint /mnt/q
    wait_for 60 at 1 quorumctl key ls
    ssh-keygen -q -t ed25519 -N '' -f "$T/id"
    at 1 sh -c 'chmod 755 /mnt/q; mkdir /mnt/q/nginx /mnt/q/ssh; cat >/mnt/q/ssh/root' <"$T/id.pub"
    set_up_host 4
    set_up_host 5
    on_disk 4 <<<'systemctl enable nginx ssh quorumfs-watch@nginx'
    on_disk 5 <<<'systemctl enable nginx ssh quorumfs-watch@nginx quorumfs@q'
}

# show_journals N...: prints the end of the journals after a failure.
show_journals()
{
    local i
    [ -z "${BATS_TEST_COMPLETED:-}" ] || return 0
    for i; do
        at "$i" journalctl --boot --no-pager --lines 50 || true
    done
}

teardown_file()
{
    [ -n "${T:-}" ] || return 0
    show_journals 1 2 3
    [ -z "${CONTAINER_HOST_PID:-}" ] || end_container_host
    ensemble_teardown
}

# Each test begins with the replicas running, the hosts off, and the text `old` in the tree.
begin()
{
    HAS_BEGUN=1
    boot 1 2 3
    wait_for 120 is_writable
    publish old
    configure_mounts "$MIRROR"
}

begin_in_soak()
{
    [ -n "${SOAK:-}" ] || skip "runs with SOAK=1"
    begin
}

setup() { :; }

teardown()
{
    [ -n "${HAS_BEGUN:-}" ] || return 0
    show_journals 1 4 5
    podman stop --ignore --time 0 m4 m5
}

@test "hosts that boot alone serve their sites, and follow the replicas when these return" {
    begin
    boot 4 5
    hosts_boot_with old
    hosts_have_saved old
    cut_power 1 2 3 4 5

    boot 4 5
    hosts_boot_with old
    boot 1 2 3
    hosts_follow new

    shut_down 1 4 5
    prints '*stopped-m1*stopped-m4*stopped-m5*' at 2 sh -c 'quorumctl sync; quorumctl ls / | sort'
}

# path_units_work TEXT: both hosts have booted without a cycle, have their bind mount, and act on this change.
path_units_work()
{
    local host
    for host in 4 5; do
        wait_for 120 has_booted "$host"
        wait_for 60 at "$host" systemctl is-active app.path
        wait_for 60 at "$host" test -e /srv/site/page
        wait_for 60 at "$host" sh -c 'tar c /srv/shared | tar t | grep contract'
        at "$host" systemd-analyze verify --man=no multi-user.target app.path &>"$T/verified"
        not grep 'ordering cycle' "$T/verified"
    done
    at 1 sh -c "echo $1 >/mnt/q/app.conf"
    for host in 4 5; do
        wait_for 60 at "$host" grep -x "$1" /run/seen || prints "$1" at "$host" cat /run/seen
    done
}

@test "the manual's path unit and bind mount work after each boot, also before the replicas, and after a restart of the mount while they are busy" {
    begin
    configure_mounts ""
    at 1 sh -c 'mkdir /mnt/q/site /mnt/q/shared; touch /mnt/q/shared/contract /mnt/q/site/page /mnt/q/app.conf'
    for i in 4 5; do
        on_disk "$i" <<SCRIPT
echo '$(block_text path-unit)' >/etc/systemd/system/app.path
printf '%s\n' '[Service]' 'ExecStart=cp /mnt/q/app.conf /run/seen' >/etc/systemd/system/app.service
systemctl enable app.path
printf '%s\n' '$(block_text bind-in-fstab)' '$(block_text nfs-bind)' >>/etc/fstab
SCRIPT
    done
    for text in first second; do
        boot 4 5
        path_units_work "$text"
        at 5 systemd-run sh -c 'exec 3</srv/shared/contract; touch /run/busy; exec sleep 1000'
        wait_for 60 at 5 test -e /run/busy
        at 5 systemctl restart quorumfs@q
        path_units_work "$text-restarted"
        shut_down 4 5
    done
    cut_power 1 2 3
    configure_short_wait
    boot 4 5
    for i in 4 5; do
        wait_for 120 has_booted "$i"
    done
    boot 1 2 3
    wait_for 120 is_writable
    path_units_work late
    shut_down 4 5
    on_disk 5 <<<': >/etc/fstab'
}

@test "after a power cut, a service after remote-fs.target waits for replicas that return late" {
    begin
    configure_mounts ""
    on_disk 5 <<'SCRIPT'
printf '%s\n' '[Unit]' After=remote-fs.target '[Service]' Type=oneshot RemainAfterExit=yes 'ExecStart=test -e /mnt/q/nginx/site.conf' \
    '[Install]' WantedBy=multi-user.target >/etc/systemd/system/plain.service
systemctl enable plain
SCRIPT
    cut_power 1 2 3
    boot 5
    wait_for 60 at 5 sh -c 'journalctl --boot --unit quorumfs@q | grep event=start_waits'
    boot 1 2 3
    wait_for 120 has_booted 5
    at 5 systemctl is-active plain

    # Another list of servers, as after a restore.
    at 5 sh -c 'cd /etc/quorumfs; cp -p mount.key host.key; sed -i s/mount.key/host.key/ mounts/q'
    at 5 quorumctl join --replace 10.78.0.2,10.78.0.3
    at 5 grep '^10.78.0.2,10.78.0.3,.* /mnt/q ' /proc/mounts
    wait_for 60 answers 5 old
    at 5 systemctl disable plain
}

@test "hosts that boot after the replicas start with the changes that they have missed" {
    begin_in_soak
    publish missed
    boot 4 5
    hosts_boot_with missed
}

@test "hosts and replicas boot at the same time" {
    begin_in_soak
    boot 4 5
    hosts_have_saved old
    cut_power 1 2 3 4 5
    boot 5 4 3 2 1
    hosts_boot_with old
    hosts_follow new
}

@test "without a mirror, one replica is enough for a boot" {
    begin_in_soak
    configure_mounts ""
    shut_down 1 2 3
    boot 1
    wait_for 120 has_booted 1
    at 1 test -e /mnt/q/nginx/site.conf
    boot 4 5
    hosts_boot_with old
    boot 2 3
    hosts_follow new
}

@test "without a mirror, nginx starts when the replicas return, and nothing is written beneath the mount point" {
    begin_in_soak
    configure_mounts ""
    configure_short_wait
    cut_power 1 2 3
    boot 4 5
    for i in 4 5; do
        wait_for 120 has_booted "$i"
        run ! at "$i" systemctl is-active nginx
        fails 1 '*not permitted' at "$i" touch /mnt/q/early
    done
    boot 1 2 3
    hosts_get old
    hosts_follow new
    at 4 journalctl --identifier quorumfs | grep event=mounted
}

@test "units stop and restart without an error" {
    begin_in_soak
    boot 5
    wait_for 120 has_booted 5
    at 5 systemctl reload quorumfs@q
    at 5 systemctl restart quorumfs@q
    wait_for 60 answers 5 old
    at 5 systemctl stop quorumfs-watch@nginx quorumfs@q
    at 5 systemctl start mnt-q.mount
    at 5 sh -c 'cd /mnt/q; systemctl stop quorumfs@q'
    at 3 systemctl stop quorumd
    for i in 3 5; do
        at "$i" journalctl --sync
    done
    run ! grep -E 'level=error|Failed' <(at 5 journalctl --unit 'quorum*' --unit mnt-q.mount && at 3 journalctl --unit 'quorum*')
    cut_power 3
}
