#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # commands for other shells
#
# deploy --batch with real systemd units on four hosts. Machines 1 to 3 also have the replicas. With OLD_BIN,
# the host of the second batch has that agent. Each test goes on where the previous one has ended.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/packages
load ../lib/podman
load ../lib/machines

prepare_service()
{
    on_disk "$1" <<'SCRIPT'
mkdir -p /etc/app /etc/quorumfs/watches
echo v1 >/etc/app/conf
cp -a /etc/app /srv/app
# The unit is active before the service is up. duration: its start, which lasts while /srv/slow exists
printf '%s\n' 'sleep 1; while [ -e /srv/slow ]; do sleep 0.2; done' \
    'cat /etc/app/conf >>/srv/loaded; date +%s%N,-1 >>/srv/downs; touch /run/up; exec sleep 1000' >/srv/start
printf '%s\n' '[Unit]' StartLimitIntervalSec=0 '[Service]' 'ExecStart=/bin/sh /srv/start' \
    'ExecStop=/bin/sh -c "date +%%s%%N,1 >>/srv/downs; rm -f /run/up"' '[Install]' WantedBy=multi-user.target >/etc/systemd/system/app.service
printf '%s\n' 'server = 10.78.0.1,10.78.0.2,10.78.0.3' 'key = /etc/quorumfs/host.key' 'path = /config/app' 'install = /etc/app' \
    'service = app' 'restart = true' 'health = test -e /run/up' 'health_interval = 2' 'retry = 200' >/etc/quorumfs/watches/app.conf
systemctl enable app
SCRIPT
}

setup_file()
{
    [ -z "${QUORUMFS_SAN:-}" ] || skip "packages hold no sanitizers"
    needs_root
    ensemble_setup
    export T FIRST SECOND THIRD
    start_machine_host
    for i in 1 2 3 4; do
        new_machine $i
        prepare_service $i
    done
    for i in 1 2 3; do
        on_disk $i <<SCRIPT
(umask 077; echo "the key of this test" >/etc/quorumfs/peer.key)
printf '%s\n' 'id = $i' 'listen = 0.0.0.0:2181' 'data = /var/lib/quorumfs' 'key_file = /etc/quorumfs/peer.key' \
    '[members]' '1 = 10.78.0.1:2888' '2 = 10.78.0.2:2888' '3 = 10.78.0.3:2888' >/etc/quorumfs/quorumd.conf
systemctl enable quorumd
SCRIPT
    done
    boot 1 2 3 4
    wait_for 120 at 1 quorumctl create --dir /config
    wait_for 20 at 1 quorumctl history --keep 30d /config
    at 1 quorumctl deploy --no-hosts /srv/app /config/app
    at 1 quorumctl key add hosts --read-only --path /config/app >"$T/host.key"
    for i in 1 2 3 4; do
        wait_for 120 at $i test -e /run/up
        at $i sh -ec 'umask 077; cat >/etc/quorumfs/host.key; systemctl enable --now quorumfs-watch@app' <"$T/host.key"
    done
    at 1 quorumctl rollout wait -w 60 -n 4 /config/app
    read -r FIRST SECOND THIRD _ < <(at 1 quorumctl --json deploy -n --batch 1 /srv/app /config/app | jq -r '.hosts | sort_by(.batch)[].host[1:]' | xargs)
    if [ -n "${OLD_BIN:-}" ]; then
        at "$SECOND" sh -ec 'cat >/srv/quorumctl; chmod 755 /srv/quorumctl
            systemctl cat quorumfs-watch@app | sed "/^ExecStart=/s,[a-z/]*quorumctl,/srv/quorumctl," >/srv/unit
            mv /srv/unit /etc/systemd/system/quorumfs-watch@app.service; systemctl daemon-reload; systemctl restart quorumfs-watch@app
            systemctl show -p ExecStart quorumfs-watch@app | grep /srv/quorumctl' <"$OLD_BIN/quorumctl"
        at 1 quorumctl rollout wait -w 60 -n 4 /config/app
    fi
    on_all truncate -s 0 /srv/downs
}

teardown_file()
{
    [ -n "${T:-}" ] || return 0
    [ -z "${CONTAINER_HOST_PID:-}" ] || end_container_host
    ensemble_teardown
}

on_all() { at 1 "$@" && at 2 "$@" && at 3 "$@" && at 4 "$@"; }
teardown() { [ -n "${BATS_TEST_COMPLETED:-}" ] || on_all journalctl --no-pager --lines 30; }

has_loaded() { prints "${*:2}" at "$1" xargs -a /srv/loaded; }
start_job() { at 1 systemd-run --unit "$1" -p "StandardOutput=file:/srv/$1.log" quorumctl deploy -w 200 "${@:2}" /config/app; }
kill_job() { at 1 systemctl kill --signal KILL "$1"; }
await_line() { at 1 timeout 200 sh -c 'until grep "$2" "/srv/$1.log"; do sleep 0.2; done' - "$@"; }
await_down() { at "$1" timeout 200 sh -c 'while [ -e /run/up ]; do sleep 0.2; done'; }

# finish_restart JOB HOST: the job waits for the restart of this host, which then ends.
finish_restart()
{
    await_line "$1" 'still applying an earlier change'
    sleep 4 # duration: longer than the shortest wait
    at "$2" rm /srv/slow
}

kill_leader()
{
    local leader
    leader=$(at 1 quorumctl --json status | jq .leader)
    if [ "$leader" = 1 ]; then
        at 1 quorumctl members transfer 2
        leader=2
    fi
    at "$leader" systemctl kill --signal KILL quorumd
}

@test "two hosts are never down through a kill, the next deploy, a change of leader and a killed abort" {
    at "$SECOND" touch /srv/slow
    at 1 tee /srv/app/conf <<<v2
    start_job one --batch 1 /srv/app
    await_down "$SECOND"
    kill_job one

    at "$THIRD" touch /srv/slow
    at 1 tee /srv/app/conf <<<v3
    start_job two /srv/app
    finish_restart two "$SECOND"
    await_line two 'batch 2'
    kill_leader
    await_down "$THIRD"

    at "$SECOND" touch /srv/slow
    start_job three --abort
    finish_restart three "$THIRD"
    await_down "$SECOND"
    kill_job three
    start_job four --abort
    finish_restart four "$SECOND"
    await_line four '4 hosts run'

    on_all cat /srv/downs | sort -n >"$T/downs"
    prints '8 1' awk -F, '{ down += $2; if (down > most) most = down } END { print NR / 2, most }' "$T/downs"
    has_loaded "$FIRST" v1 v2 v3 v1
    has_loaded "$SECOND" v1 v2 v3 v1
    has_loaded "$THIRD" v1 v3 v1
    at 1 quorumctl rollout wait -w 60 -n 4 /config/app
}

has_health() { gives ".hosts[] | select(.host == \"m$1\") | .health == \"$2\"" at 1 quorumctl --json rollout status --long /config/app; }

# start_slowly COMMAND...: the first host's service needs so long after this command that its health check fails.
start_slowly()
{
    at "$FIRST" touch /srv/slow
    "$@"
    wait_for 120 has_health "$FIRST" unhealthy
    at "$FIRST" rm /srv/slow
    wait_for 60 has_health "$FIRST" well
}

reboot() { cut_power "$1" && boot "$1"; }

@test "a held host keeps its version through a stop, a slow restart and a reboot, until it is unhealthy" {
    at 1 tee /srv/app/conf <<<v4
    start_job five --batch 1 --stages 2 --bake 10m /srv/app
    await_line five bakes
    at 1 systemctl stop five
    at "$SECOND" systemctl stop app
    start_slowly at "$FIRST" systemctl restart app
    start_slowly reboot "$FIRST"
    has_loaded "$FIRST" '* v1 v4 v4 v4'
    has_health "$SECOND" stopped
    prints v4 at "$SECOND" cat /etc/app/conf

    at "$SECOND" systemctl start app
    wait_for 60 has_health "$SECOND" well
    at "$SECOND" rm /run/up
    at "$FIRST" rm /run/up
    wait_for 90 has_loaded "$FIRST" '* v4 v1'
    wait_for 90 has_loaded "$SECOND" '* v4 v1'
}
