#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # commands for other shells
#
# A rollback with real systemd units on three hosts, one in each stage. Machine 1 also has the replica. With OLD_BIN, the
# agent of machine 2 is that of the previous release.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/packages
load ../lib/podman
load ../lib/machines

setup_file()
{
    machines_setup
    for i in 1 2 3; do
        new_machine $i
        on_disk $i <<'SCRIPT'
mkdir -p /etc/app /etc/quorumfs/watches
echo v1 >/etc/app/conf
# duration: the start of the service
printf '%s\n' '[Unit]' StartLimitIntervalSec=0 '[Service]' 'ExecStartPre=/bin/sleep 1' 'ExecStart=/bin/sleep 1000' \
    'ExecStartPost=/bin/sh -c "cp /etc/app/conf /run/loaded; date +%%s%%N,-1 >>/run/downs"' \
    'ExecStop=/bin/sh -c "date +%%s%%N,1 >>/run/downs"' >/etc/systemd/system/app.service
printf '%s\n' 'server = 10.78.0.1' 'key = /etc/quorumfs/host.key' 'path = /config/app' 'install = /etc/app' 'service = app' \
    'restart = true' 'check = ! grep "not-$QUORUMFS_HOST" /etc/app/conf' 'health = true' >/etc/quorumfs/watches/app.conf
SCRIPT
    done
    [ -z "${OLD_BIN:-}" ] || on_host cp "$OLD_BIN/quorumctl" /mnt/2/usr/bin/quorumctl
    on_disk 1 <<<'cp -a /etc/app /srv/app'
    boot_with_replica
    at 1 quorumctl deploy --no-hosts /srv/app /config/app
    at 1 quorumctl key add hosts --read-only --path /config/app >"$T/host.key"
    for i in 1 2 3; do
        wait_for 120 has_booted $i
        at $i sh -ec 'umask 077; cat >/etc/quorumfs/host.key; systemctl start app; systemctl start quorumfs-watch@app' <"$T/host.key"
    done
    at 1 quorumctl rollout wait -w 60 -n 3 /config/app
}

teardown_file() { machines_teardown; }

on_all() { at 1 "$@" && at 2 "$@" && at 3 "$@"; }
setup() { on_all truncate -s 0 /run/downs; }
teardown() { [ -n "${BATS_TEST_COMPLETED:-}" ] || on_all journalctl --no-pager --lines 30; }

last_host() { at 1 quorumctl --json deploy --dry-run --canary "$1" --stages 2 /srv/app /config/app | jq -r '.hosts[] | select(.stage == 3).host'; }

# has_restarted COUNT: the services have restarted so often, never two at once, and run v1 again.
has_restarted()
{
    on_all cat /run/downs | sort -n >"$T/downs"
    prints "$1 1" awk -F, '{ down += $2; if (down > most) most = down } END { print NR / 2, most }' "$T/downs"
    prints $'v1\nv1\nv1' on_all cat /run/loaded
}

@test "after the last host has failed its check, the others restart one at a time" {
    at 1 tee /srv/app/conf <<<"not-$(last_host m2)"
    fails 3 '*Rolled back*' at 1 quorumctl deploy -w 90 --canary m2 --stages 2 /srv/app /config/app
    has_restarted 4
}

@test "after a signal while the last host restarts, all restart one at a time" {
    last=$(last_host m1)
    at 1 tee /srv/app/conf <<<v2
    # The service of the last host stays down until the rollback has begun.
    at "${last#m}" sh -ec 'mkdir /etc/systemd/system/app.service.d
        printf "[Service]\nExecStartPre=/bin/sh -c \"until [ -e /run/go ]; do sleep 0.1; done\"\n" >/etc/systemd/system/app.service.d/wait.conf
        systemctl daemon-reload' # poll
    at 1 systemd-run --unit deploy quorumctl deploy -w 90 --canary m1 --stages 2 /srv/app /config/app
    wait_for 90 at "${last#m}" test -s /run/downs
    at 1 systemctl kill deploy
    wait_for 20 at 1 sh -c 'quorumctl rollout status /config/app | grep "rolling back"'
    at "${last#m}" touch /run/go
    wait_for 120 at 1 systemctl is-failed deploy
    has_restarted 6
}
