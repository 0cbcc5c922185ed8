#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The setup for cron of docs/using/script-locks.md, with the packages, Debian's cron and systemd. Machine 1 has the
# replica. Machines 2 and 3 run the same job; 2 mounts the tree by the unit, and 3 by fstab. Each test goes on where the
# previous one has ended.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/packages
load ../lib/podman
load ../lib/machines
load ../lib/recipes

# shellcheck disable=SC2034 # recipes.bash reads it


# The job works in another process group, and needs a second to end. It beats into a file that all machines share.
set_up_host()
{
    local options
    options=$(block_text lock-options | sed -n 's/session_timeout=120/session_timeout=60/; s/^OPTIONS=//p')
    new_machine "$1" --volume /mnt/beats:/srv/beats
    on_disk "$1" <<SCRIPT
(umask 077; echo '$(at 1 quorumctl key add "m$1")' >/etc/quorumfs/host.key)
mkdir /mnt/q
if [ $1 = 2 ]; then
    printf '%s\n' SERVERS=10.78.0.1 MOUNTPOINT=/mnt/q OPTIONS=$options >/etc/quorumfs/mounts/q
    systemctl enable quorumfs@q
else
    echo '10.78.0.1 /mnt/q quorumfs $options,_netdev 0 0' >/etc/fstab
fi
cat >/usr/local/bin/nightly <<'NIGHTLY'
$(block_text mkdir-job | sed 's|^backup;|timeout 1h /usr/local/bin/backup;|')
NIGHTLY
cat >/usr/local/bin/backup <<'BACKUP'
#!/bin/bash
left=-1
trap 'left=10' TERM
while [ \$((left--)) != 0 ]; do
    echo "\$HOSTNAME-\$\$" >>/srv/beats/log
    sleep 0.1 # pace
done
BACKUP
chmod +x /usr/local/bin/nightly /usr/local/bin/backup
rm -f /etc/cron.d/* /etc/crontab
sed -i /pam_loginuid/d /etc/pam.d/cron
echo '$(block_text quiet-cron | sed 's/^0 3 \* \* \*/@reboot/')' >/etc/cron.d/nightly
SCRIPT
}

setup_file()
{
    [ -z "${QUORUMFS_SAN:-}" ] || skip "packages hold no sanitizers"
    needs_machine
    ensemble_setup
    export T
    start_machine_host
    on_host mkdir /mnt/beats
    on_host touch /mnt/beats/log
    new_machine 1
    on_disk 1 <<'SCRIPT'
printf '%s\n' 'id = 1' 'listen = 0.0.0.0:2181' 'data = /var/lib/quorumfs' 'key_file = /etc/quorumfs/peer.key' \
    '[members]' '1 = 10.78.0.1:2888' >/etc/quorumfs/quorumd.conf
(umask 077; echo "the key of this test" >/etc/quorumfs/peer.key)
systemctl enable quorumd
SCRIPT
    boot 1
    wait_for 120 at 1 quorumctl key ls
    set_up_host 2
    set_up_host 3
    boot 2 3
    wait_for 120 at 2 mountpoint /mnt/q
    wait_for 120 at 3 mountpoint /mnt/q
    at 2 sh -ec "$(block_text lock-directory)"
}

teardown_file()
{
    [ -n "${T:-}" ] || return 0
    [ -z "${CONTAINER_HOST_PID:-}" ] || end_container_host
    ensemble_teardown
}

setup() { :; }

teardown()
{
    [ -z "${BATS_TEST_COMPLETED:-}" ] || return 0
    on_host uniq -c /mnt/beats/log
    for i in 2 3; do
        at "$i" journalctl --boot --no-pager --lines 30 || true
    done
}

# run_cron N: cron runs its line now, and not at the next full minute.
run_cron() { at "$1" sh -c 'sync /mnt/q; rm -f /run/crond.reboot; systemctl reset-failed; systemctl restart cron'; }

works() { [[ $(on_host tail -n 1 /mnt/beats/log) == "m$1-"* ]]; }

tries_and_works()
{
    works "$1" || { run_cron "$1" && false; }
}

# takes_over N: machine N tries until its job runs. No job has worked after the next one had begun.
takes_over()
{
    wait_for 120 tries_and_works "$1"
    [ -z "$(on_host uniq /mnt/beats/log | sort | uniq -d)" ]
}

@test "a restart of the mount's unit ends the job of cron before it frees the lock" {
    takes_over 2
    at 2 systemctl restart --no-block quorumfs@q
    takes_over 3
    wait_for 60 at 2 mountpoint /mnt/q
    at 2 journalctl --sync
    at 2 journalctl --unit quorumfs@q | grep 'event=job_stopped .*path=/mnt/q/locks/backup'
}

@test "a mount from fstab is busy under that lock, and ends the job when its process is stopped" {
    at 3 systemctl stop mnt-q.mount || true
    at 3 test -d /mnt/q/locks/backup
    at 3 sh -c 'pgrep -x quorumfs-holder | xargs kill'
    takes_over 2
    at 3 systemctl start mnt-q.mount
}

@test "so does a shutdown that a unit delays after the unmount" {
    at 2 systemd-run -p Before=quorumfs@q.service -p ExecStop="sh -c 'until [ -e /srv/beats/judged ]; do sleep 1; done'" sleep infinity
    shut_down 2 3>&- &
    takes_over 3
    on_host touch /mnt/beats/judged
    wait $!
    takes_over 3
}
