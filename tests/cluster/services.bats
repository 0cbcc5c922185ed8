#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # commands for other shells
#
# The packaged watches with real systemd, nginx, HAProxy and BIND, judged by what the services answer. Machine 1 has the
# replica and the checkouts in /srv. Machine 2 is added as docs/using/watches.md says.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/packages
load ../lib/podman
load ../lib/machines

WATCHES=/etc/quorumfs/watches
BUSY_PORT=7000

# manual PATTERN: prints the code block of the page that has this pattern.
manual() { awk -v RS= "/^    / && /$1/" "$BATS_TEST_DIRNAME/../../docs/using/watches.md" | sed 's/^    //; s/host1,host2,host3/10.78.0.1/'; }

save() { at "$1" sh -c 'mkdir -p "${0%/*}" && cat >"$0"' "$2"; }
q() { at 1 quorumctl "$@"; }
deploy() { q deploy -w 90 "${@:2}" "/srv/$1" "/config/$1"; }
reports() { wait_for 60 gives ".hosts[-1] | $2" q --json rollout status --long "/config/$1"; }
serves() { wait_for 20 prints "$1" at 2 curl -s -m 3 "${@:3}" "http://127.0.0.1:${2:-80}/"; }

# packaged NAME: gives the host the packaged watch file.
packaged() { at 2 sh -c "sed 's/^#server.*/server = 10.78.0.1/; s/^#key/key/' /usr/share/quorumfs/watches/$1.conf >$WATCHES/$1.conf"; }

start_watch()
{
    q put -r --delete "/srv/$1" "/config/$1"
    at 2 systemctl enable --now "quorumfs-watch@$1"
    reports "$1" '.state == "applied"'
}

# site TEXT [MAIN [SERVER]]
site()
{
    save 1 /srv/nginx/nginx.conf <<<"${2:-} pid /run/nginx.pid; error_log /var/log/nginx/error.log; events {}
        http { include /etc/nginx/conf.d/*.conf; server { listen 80; ${3:-} return 200 $1; } }"
}

start_nginx()
{
    site one
    at 2 systemctl enable --now nginx
    start_watch nginx
    serves one
}

setup_file()
{
    [ -z "${QUORUMFS_SAN:-}" ] || skip "packages hold no sanitizers"
    needs_root
    ensemble_setup
    export T
    start_machine_host
    new_machine 1
    new_machine 2
    on_disk 1 <<'SCRIPT'
printf '%s\n' 'id = 1' 'listen = 0.0.0.0:2181' 'data = /var/lib/quorumfs' '[members]' '1 = 10.78.0.1:2888' >/etc/quorumfs/quorumd.conf
systemctl enable quorumd
SCRIPT
    on_disk 2 <<SCRIPT
printf '%s\n' '[Socket]' 'ListenStream=0.0.0.0:$BUSY_PORT' 'Service=ssh.service' >/etc/systemd/system/busy.socket
systemctl add-wants multi-user.target busy.socket
SCRIPT
    boot 1 2
    wait_for 120 q create --dir /config
    wait_for 20 q history --keep 30d /config
    wait_for 120 has_booted 2
    at 1 sh -c "$(manual 'key add' | sed 's, --path /config/nginx,,')" # One test mounts the whole tree.
    at 1 cat host.key | save 2 /etc/quorumfs/host.key
    at 2 chmod 600 /etc/quorumfs/host.key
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
    [ -n "${BATS_TEST_COMPLETED:-}" ] || at 2 journalctl --boot --no-pager --lines 40
    at 2 sh -c "systemctl stop 'quorumfs-watch@*'; rm -f $WATCHES/*"
}

@test "the manual's file refuses bad syntax and dying workers, and lets the repair of a dead nginx through" {
    manual 'server = ' | save 2 $WATCHES/nginx.conf
    start_nginx
    site two '' 'sevrer_name a;'
    fails 3 '*sevrer_name*/etc/nginx/nginx.conf*' deploy nginx
    site two 'working_directory /missing;'
    fails 3 '*/missing*no new worker*' deploy nginx
    serves one
    at 2 systemctl kill -s KILL nginx
    reports nginx '.health == "unhealthy"'
    site three
    deploy nginx --canary m2
    serves three
}

@test "without exec, health refuses dying workers, a restart reloads nothing, and a stopped nginx stays stopped" {
    packaged nginx
    at 2 sed -i 's/^exec.*/retry = 2/' $WATCHES/nginx.conf
    start_nginx
    site two 'working_directory /missing;'
    fails 3 '*health check*' deploy nginx
    serves one
    reloads=$(at 2 systemctl show -p ExecReload nginx)
    at 2 systemctl stop quorumfs-watch@nginx
    at 2 systemctl start quorumfs-watch@nginx
    reports nginx '.state == "applied"'
    prints "$reloads" at 2 systemctl show -p ExecReload nginx

    at 2 systemctl stop nginx
    site three
    run -4 deploy nginx --canary m2
    deploy nginx
    reports nginx '.health == "stopped"'
    fails 3 inactive at 2 systemctl is-active nginx
    at 2 systemctl start nginx
    serves three

    save 2 /etc/nginx/nginx.conf <<<edited
    at 2 systemctl reload quorumfs-watch@nginx
    wait_for 20 at 2 grep three /etc/nginx/nginx.conf
}

@test "a fresh clone with a template survives a reboot, an aged history and a reload that fails silently" {
    packaged nginx
    at 2 sed -i /^check/d $WATCHES/nginx.conf
    manual envsubst | at 2 tee -a $WATCHES/nginx.conf
    at 1 sh -ec "cd /srv; mkdir -p nginx/conf.d; $(manual X-Served); umask 077; echo secret >nginx/tls.key"
    start_nginx
    at 1 sh -ec 'cd /srv; mv nginx origin; cd origin; git init -q; git add .
        git -c user.name=a -c user.email=a@example.org commit -qm first; umask 0; git clone -q . ../nginx'
    printf '%s\n' '[Service]' 'ExecStartPre=sleep 3' | save 2 /etc/systemd/system/nginx.service.d/slow.conf
    shut_down 2
    gives '.hosts[-1].state == "away"' q --json rollout status --long /config/nginx
    site two
    at 1 sh -c 'quorumctl set /config/nginx/nginx.conf - </srv/nginx/nginx.conf'
    boot 2
    reports nginx '.state == "applied"'
    serves two

    q create /config/later
    q history --forget /config
    site three '' "listen $BUSY_PORT;"
    fails 3 '*Address already in use*Rolled back*' deploy nginx --canary m2
    serves 'two m2' 80 -w ' %header{x-served-by}'
    site four
    deploy nginx --canary m2
    serves 'four m2' 80 -w ' %header{x-served-by}'
    prints $'600\n644' at 2 stat -c %a /etc/nginx/{tls.key,nginx.conf}
    at 1 rm -r /srv/nginx
}

@test "a watch file of 0.3.0 works, also if nginx starts after the watch, and is an error without EXEC" {
    save 2 /usr/local/bin/reload-workers <"$BATS_TEST_DIRNAME/watch-0.3.0/reload-workers"
    at 2 sh -ec 'chmod +x /usr/local/bin/reload-workers; mkdir /mnt/q
        mount -t quorumfs -o key=/etc/quorumfs/host.key 10.78.0.1 /mnt/q' 3>&-
    save 2 $WATCHES/nginx <"$BATS_TEST_DIRNAME/watch-0.3.0/nginx"
    start_nginx
    site two '' "listen $BUSY_PORT;"
    run -3 deploy nginx
    serves one

    at 2 systemctl stop quorumfs-watch@nginx nginx
    site three
    q put -r /srv/nginx /config/nginx
    at 2 systemctl start quorumfs-watch@nginx
    reports nginx '.state == "refused"'
    at 2 systemctl start nginx
    reports nginx '.state == "applied"'
    serves three

    at 2 sed -i s/^EXEC/Exec/ $WATCHES/nginx
    run ! at 2 systemctl restart quorumfs-watch@nginx
    wait_for 20 at 2 systemctl is-failed quorumfs-watch@nginx
}

# frontend TEXT [LINE]
frontend()
{
    printf '%s\n' 'frontend web' 'mode http' 'timeout client 5s' 'maxconn 10' 'bind :81' "${2:-}" \
        "http-request return status 200 content-type text/plain string $1" | save 1 /srv/haproxy/haproxy.cfg
}

@test "a failed HAProxy is started, refuses bad syntax and a port in use, and takes the next change" {
    packaged haproxy
    frontend one
    save 2 /etc/haproxy/haproxy.cfg <<<broken
    run ! at 2 systemctl start haproxy
    start_watch haproxy
    serves one 81
    frontend two nonsense
    fails 3 '*nonsense*' deploy haproxy
    frontend two "bind :$BUSY_PORT"
    fails 3 '*in use*' deploy haproxy
    serves one 81
    frontend three
    deploy haproxy
    serves three 81
}

zone() { printf '%s\n' '$TTL 60' "@ SOA ns root $1 60 60 600 60" '@ NS ns' "ns A 192.0.2.$1" | save 1 /srv/bind/zone; }
resolves() { prints "192.0.2.$1" at 2 dig +short @127.0.0.1 ns.example.test; }

@test "BIND refuses a zone that it cannot read and a port in use, and answers from the former zone" {
    packaged bind
    save 1 /srv/bind/named.conf <<<'options { directory "/var/cache/bind"; recursion no; notify no; dnssec-validation no;
        listen-on { 127.0.0.1; }; }; zone "example.test" { type primary; file "/etc/bind/zone"; };'
    at 1 cat /srv/bind/named.conf | save 2 /etc/bind/named.conf
    zone 1
    at 2 systemctl start named
    start_watch bind
    resolves 1
    zone 2
    fails 3 '*not loaded serial 2*' deploy bind --private zone
    resolves 1
    deploy bind
    resolves 2
    zone 3
    at 1 sed -i "s/listen-on/& port $BUSY_PORT { 127.0.0.1; }; &/" /srv/bind/named.conf
    fails 3 '*in use*' deploy bind
    resolves 2
}

@test "a unit that dies of a change refuses it, even if systemd restarts it" {
    printf '%s\n' '[Service]' 'Restart=always' 'ExecStart=sh /etc/app/run' | save 2 /etc/systemd/system/app.service
    echo 'exec tail -f /dev/null' | save 1 /srv/app/run
    manual 'server = ' | sed '/^check\|^exec\|^health/d; s/nginx/app/' | save 2 $WATCHES/app.conf
    start_watch app
    at 2 systemctl start app
    reports app '.health == "well"'
    echo 'timeout 0.1 tail -f /dev/null' | save 1 /srv/app/run
    fails 3 '*the unit app*' deploy app
    at 2 systemctl is-active app
}
