#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Follows docs/using/discovery.md, queues.md and election.md on three machines with systemd. Machine 1 has the replica, nginx,
# HAProxy and Prometheus; the others are the backends, the workers and the candidates.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/packages
load ../lib/podman
load ../lib/machines
load ../lib/blocks

# Adapts a block to the packages and the addresses of these machines.
adapt() { sed 's,/usr/local/share,/usr/share,; s/192.0.2.2/10.78.0.3/; s/192.0.2.10/10.78.0.10/; s/192.0.2.1/10.78.0.2/'; }
block() { block_text "$1" | adapt | grep .; }

# enter MACHINE NAME: runs the commands of the block. `shows` also compares their output with the page.
enter() { at "$1" bash -ec "$(block "$2" || echo false)"; }
shows() { prints "$(block_output "$2" | adapt)" enter "$@"; }

set_up_backend()
{
    at "$1" sh -ec 'mkdir /srv/app; hostname >/srv/app/index.html'
    # Like a real server, this one finishes the answers that it has begun.
    block backend-unit | sed 's,/usr/local/bin/app --port,busybox httpd -f -h /srv/app -p,; /^Restart/a KillMode=process' |
        at "$1" tee /etc/systemd/system/app.service
    block backend-settings | sed "s/10.78.0.2/10.78.0.$1/" | at "$1" tee /etc/quorumfs/services/app
    enter "$1" backend-start
}

# It starts before the first backend, and so finds no list.
set_up_prometheus()
{
    enter 1 prometheus-agent
    block prometheus-job | at 1 tee /etc/prometheus/prometheus.yml
    at 1 systemctl start prometheus
    wait_for 60 at 1 curl -fsS http://127.0.0.1:9090/-/ready
}

set_up_proxy()
{
    local proxy port
    for proxy in nginx haproxy; do
        enter 1 "$proxy-agent"
    done
    wait_for 60 shows 1 nginx-list
    wait_for 60 at 1 ls /etc/haproxy-backends/.cfg /etc/prometheus-targets/.targets.yml
    block nginx-site | at 1 tee /etc/nginx/conf.d/app.conf
    block haproxy-options | at 1 tee /etc/default/haproxy
    block haproxy-frontend | at 1 tee -a /etc/haproxy/haproxy.cfg
    at 1 mkdir -p /run/haproxy # These machines do not run systemd-tmpfiles.
    at 1 systemctl start nginx haproxy
    at 1 tee /srv/client.py <"$BATS_TEST_DIRNAME/steady_client.py"
    for port in 8001 8002; do
        at 1 systemd-run -p "StandardOutput=append:/srv/answers.$port" python3 /srv/client.py "$port"
    done
}

setup_file()
{
    local i
    machines_setup
    for i in 1 2 3; do
        new_machine "$i" --cap-add NET_ADMIN,NET_RAW
    done
    on_disk 1 <<<'umask 077; echo "the key of this test" >/etc/quorumfs/peer.key'
    boot_with_replica 'key_file = /etc/quorumfs/peer.key'
    for i in 2 3; do
        wait_for 120 has_booted "$i"
        at 1 quorumctl key add "m$i" | at "$i" quorumctl join --key - 10.78.0.1 /mnt/q
    done
    shows 2 backends-directory
    set_up_prometheus
    set_up_backend 2
    set_up_backend 3
    wait_for 60 shows 2 backends-list
    set_up_proxy
}

teardown_file() { machines_teardown; }
setup() { :; }

teardown()
{
    [ -z "${BATS_TEST_COMPLETED:-}" ] || return 0
    for i in 1 2 3; do
        at "$i" journalctl --boot --no-pager --lines 25 || true
    done
}

answering() { at 1 tail -n 10 "/srv/answers.$1" | sort -u | xargs; }
listed_in() { at 1 "$@" | grep -oP '10\.78\.0\.\K\d' | sed s/^/m/ | sort -u | xargs; }

# all_use NAMES: waits until the lists have just these backends, and the three services use them.
all_use()
{
    wait_for 90 prints "$1" listed_in cat /etc/nginx-backends/.upstream
    wait_for 90 prints "$1" listed_in cat /etc/haproxy-backends/.cfg
    wait_for 90 prints "$1" answering 8001
    wait_for 90 prints "$1" answering 8002
    wait_for 90 prints "$1" listed_in curl -s http://127.0.0.1:9090/api/v1/targets
}

# both_proxies_wait_for MACHINE: each has a request there that the backend has not read.
both_proxies_wait_for()
{
    [ "$(at "$1" ss -Hnt state established dst 10.78.0.1 sport 8000 | awk '$1 > 0' | wc -l)" -ge 2 ]
}

@test "a steady client loses no request to a backend's stop, restart or reboot, or to its crash in an outage" {
    all_use 'm2 m3'
    at 2 systemctl stop app
    all_use m3
    at 2 systemctl start app
    all_use 'm2 m3'
    at 3 systemctl restart app
    all_use 'm2 m3'
    shut_down 2
    all_use m3
    boot 2
    all_use 'm2 m3'
    at 1 systemctl stop quorumd
    at 3 systemctl kill --kill-who=main --signal=STOP app
    wait_for 60 both_proxies_wait_for 3
    at 3 systemctl kill --kill-who=main --signal=KILL app
    at 3 systemctl restart app
    pause 10 # duration: the sessions of the backends
    all_use 'm2 m3'
    at 1 systemctl start quorumd
    wait_for 60 shows 2 backends-list
    all_use 'm2 m3'
    run -1 at 1 grep -vx 'm[23]' /srv/answers.8001 /srv/answers.8002
}

@test "a failing backend leaves the lists, and returns although the proxies have a passing mistake in another file" {
    local processes proxy
    processes=$(at 1 systemctl show -p MainPID nginx haproxy)
    at 2 mv /srv/app/index.html /srv
    all_use m3
    echo typo | at 1 tee -a /etc/nginx/conf.d/app.conf /etc/haproxy/haproxy.cfg
    at 2 mv /srv/index.html /srv/app
    for proxy in nginx haproxy; do
        wait_for 90 at 1 journalctl -u "quorumfs-watch@$proxy-backends" --grep 'cannot reload'
    done
    at 1 sed -i /^typo/d /etc/nginx/conf.d/app.conf /etc/haproxy/haproxy.cfg
    all_use 'm2 m3'
    prints "$processes" at 1 systemctl show -p MainPID nginx haproxy
}

@test "a drained backend stays out of the lists through a restart, and the proxies take the guide's settings" {
    enter 2 backend-drain
    all_use m3
    at 2 systemctl restart app
    at 2 curl -fsS --retry 5 --retry-connrefused http://localhost:8000/
    not at 2 systemctl is-active quorumfs-register@app
    enter 2 backend-return
    all_use 'm2 m3'
    at 1 sed -i "s/^check = .*/$(block nginx-settings)/" /etc/quorumfs/watches/nginx-backends.conf
    at 1 systemctl restart quorumfs-watch@nginx-backends
    wait_for 60 at 1 grep -x 'keepalive 16;' /etc/nginx-backends/.upstream
    at 1 nginx -t
    at 1 quorumctl create --parents /services/db/1 10.78.0.2:8000
    block haproxy-tcp-agent | at 1 tee /etc/quorumfs/watches/haproxy-db.conf
    at 1 systemctl start quorumfs-watch@haproxy-db
    wait_for 60 at 1 ls /etc/haproxy-db/.cfg
    block haproxy-tcp-frontend | at 1 tee -a /etc/haproxy/haproxy.cfg
    at 1 sed -i 's,"$, -f /etc/haproxy-db/.cfg",' /etc/default/haproxy
    at 1 systemctl restart haproxy
    wait_for 60 prints m2 at 1 curl -fsS http://127.0.0.1:5432/
}

@test "a boot lists a backend that has no unit, or one that starts late; HEALTH keeps its backslashes; a host name is reported" {
    local name
    at 3 tee /etc/systemd/system/late.service <<<$'[Unit]\nAfter=multi-user.target\n[Service]\nExecStart=sleep 1000\n[Install]\nWantedBy=multi-user.target'
    at 3 quorumctl create --dir /services/other
    for name in late bare; do
        printf '%s\n' DIRECTORY=/services/other "ADDRESS=$name:80" "HEALTH=echo up | grep 'on\|up'" | at 3 tee "/etc/quorumfs/services/$name"
    done
    at 3 systemctl enable late quorumfs-register@{late,bare}
    shut_down 3
    boot 3
    wait_for 120 prints $'bare:80\nlate:80' at 1 quorumctl ls /services/other
    at 3 systemctl is-active late
    wait_for 20 prints '*the proxies drop it*' at 3 systemctl show -p StatusText quorumfs-register@bare
}

# returns_with_mount MACHINE UNIT: the mount appears without a start of the unit, as it does after a boot in an outage.
returns_with_mount()
{
    at "$1" systemctl stop quorumfs@q
    not at "$1" systemctl is-active "$2"
    at "$1" systemctl start quorumfs@q
    wait_for 60 at "$1" systemctl is-active "$2"
}

@test "the queue's workers run without root, and a failed job is noticed and queued again" {
    local i
    at 2 quorumctl create --lifetime lock /mnt/q/locks
    for i in 2 3; do
        enter "$i" queue-install
        [ "$i" != 2 ] || enter 2 queue-directory
        block worker-unit | sed '/^User=/a Environment=RETRY_SECONDS=0' | at "$i" tee /etc/systemd/system/worker@.service
        block worker-command | at "$i" install /dev/stdin /usr/local/bin/convert
        at "$i" mkdir /srv/videos
        at "$i" install /dev/stdin /usr/local/bin/ffmpeg <<'SCRIPT'
#!/bin/sh
[ "$4" != ./broken.mov ] || [ -e /mnt/q/repaired ] || exit 1
echo "$USER ${4#./} $TRY" >>/mnt/q/queue/converted
SCRIPT
    done
    enter 2 failed-check
    enter 2 queue-put
    enter 2 age-check
    at 2 sh -c 'sync -d /mnt/q; touch -d "4 hours ago" /mnt/q/queue/job-*'
    run -1 enter 2 age-check
    for i in 2 3; do
        enter "$i" worker-start
    done
    wait_for 60 shows 2 failed-list
    run -1 enter 2 failed-check
    at 2 touch /mnt/q/repaired
    enter 2 failed-return
    wait_for 60 prints $'worker broken.mov 1\nworker holiday.mov 1' at 3 sort /mnt/q/queue/converted
    returns_with_mount 3 worker@1
    enter 2 queue-users
    at 2 runuser -u www-data -- work-queue.sh put /mnt/q/queue upload.mov
    wait_for 60 at 3 grep upload.mov /mnt/q/queue/converted
}

# terms LOG: prints the hosts that have led, in order, by the logs on their own disks. Fails if two have led together.
terms()
{
    on_host sh -c "cat /mnt/[23]/srv/$1" | sort | cut -d ' ' -f 2- | uniq | awk 'seen[$0]++ { exit 1 } { printf "%s%s", gap, $1; gap = " " }'
}

# have_led LOG NAME...
have_led() { wait_for 120 prints "${*:2}" terms "$1"; }

# start_candidates NAME UNIT [SED-SCRIPT]: installs that block as the unit on both machines, and starts it on the first.
start_candidates()
{
    local i
    for i in 2 3; do
        at "$i" install /dev/stdin /usr/local/bin/scheduler <"$BATS_TEST_DIRNAME/leader_log.py"
        block "$1" | sed "${3:-}" | at "$i" tee "/etc/systemd/system/$2.service"
        at "$i" systemctl daemon-reload
    done
    at 2 systemctl start "$2"
}

@test "two leaders never run together through a kill, a hang, a cut and an outage" {
    start_candidates elect-unit scheduler '/^KillMode/a StandardError=journal\nStandardOutput=append:/srv/led'
    have_led led m2
    wait_for 60 at 2 sh -ec "$(block elect-monitor | sed 's/web[12]/localhost/g')"
    enter 3 elect-start
    [[ $(enter 2 elect-show) =~ ^m2\ [0-9]+\ [0-9]+$ ]]
    wait_for 60 at 1 sh -c 'quorumctl locks /scheduler | grep m3'
    at 2 systemctl kill --kill-who=main --signal=KILL scheduler
    have_led led m2 m3
    at 3 systemctl kill --kill-who=all --signal=STOP scheduler
    have_led led m2 m3 m2
    at 3 systemctl kill --kill-who=all --signal=KILL scheduler
    at 2 ip link set eth0 down
    have_led led m2 m3 m2 m3
    at 3 systemctl stop scheduler
    at 1 systemctl stop quorumd
    at 2 ip link set eth0 up
    pause 20 # duration: longer than the --timeout of the candidate
    at 1 systemctl start quorumd
    have_led led m2 m3 m2 m3 m2
    prints 1 at 2 systemctl show --value -p NRestarts scheduler
    at 2 systemctl stop scheduler
}

@test "a user without root leads, hands over when unhealthy, and registers a service" {
    local i
    for i in 2 3; do
        at "$i" useradd --uid 2901 scheduler
        block elect-user-unit | at "$i" install -D -m 644 /dev/stdin /etc/systemd/system/scheduler.service.d/user.conf
    done
    wait_for 60 at 2 quorumctl rm -r /scheduler
    wait_for 60 enter 2 elect-directory
    start_candidates elect-unit scheduler \
        's, /scheduler , /mnt/q/scheduler ,; /^KillMode/a StandardError=journal\nStandardOutput=append:/srv/user'
    have_led user m2
    at 3 systemctl start scheduler
    wait_for 60 at 1 sh -c 'quorumctl locks /scheduler | grep m3'
    wait_for 60 at 2 journalctl _UID=2901 --grep 'GET / HTTP' # It has become healthy.
    # shellcheck disable=SC2016 # to be expanded by the inner shell
    at 2 sh -c 'kill -STOP "$(pgrep -u scheduler -x scheduler)"'
    have_led user m2 m3
    at 3 systemd-run --uid scheduler --unit listed quorumctl run --register /mnt/q/scheduler/entry=up --health 'curl -fsS http://localhost:9000/'
    wait_for 60 prints up at 1 quorumctl get /scheduler/entry
    at 2 systemctl reenable scheduler
    returns_with_mount 2 scheduler
    for i in 2 3; do
        at "$i" systemctl stop scheduler
    done
    wait_for 60 not at 1 quorumctl get /scheduler/entry
}

@test "a floating address is never on two hosts, and a permanent one is refused" {
    local i
    for i in 2 3; do
        enter "$i" address-install
        at "$i" install /dev/stdin /srv/leader_log.py <"$BATS_TEST_DIRNAME/leader_log.py"
        at "$i" systemd-run -p StandardOutput=append:/srv/held /srv/leader_log.py 10.78.0.10
    done
    run -2 at 2 quorumctl elect /address -- floating-address.sh 10.78.0.2/24 eth0
    [[ $output == *permanently* ]]
    run -2 at 2 floating-address.sh 10.78.0.10/24 eth0
    start_candidates address-unit address 's,localhost/,localhost:8000/,'
    have_led held m2
    wait_for 20 prints m2 at 1 curl -sm 1 http://10.78.0.10:8000/
    at 3 systemctl start address
    wait_for 60 at 1 sh -c 'quorumctl locks /address | grep m3'
    at 2 systemctl kill --signal=KILL address
    have_led held m2 m3
    wait_for 20 prints m3 at 1 curl -sm 1 http://10.78.0.10:8000/
    at 3 systemctl kill --signal=STOP address
    have_led held m2 m3 m2
    at 3 systemctl kill --signal=CONT address
    at 2 systemctl stop app
    have_led held m2 m3 m2 m3
}
