#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # commands for other shells
#
# The shipped example for templates and secrets, with real systemd and Redis. Machine 1 has the replica and the checkout.
# Machines 2 and 3 are the hosts, and machine 1 becomes the third. The tests build on each other.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/packages
load ../lib/podman
load ../lib/machines

SHIPPED=/usr/share/quorumfs/watches

deploy() { at 1 quorumctl deploy -w 240 "$@" /srv/redis /config/redis; }
edit() { at 1 sed -i "$2" "/srv/redis/$1"; }
append() { printf '%s\n' "${@:2}" | at 1 tee -a "/srv/redis/$1"; }
reports() { wait_for 60 gives ".hosts[] | select(.host == \"m$1\") | $2" at 1 quorumctl --json rollout status --long /config/redis; }
started() { at "$1" systemctl show --value -p InvocationID redis-server; }
give_password() { at "$1" sh -c 'umask 077; echo "password = $0" >/etc/quorumfs/redis.values' "$2"; }

# answers MACHINE PASSWORD SETTING VALUE: asks from another machine, so the address must be right too.
answers() { prints "$3"$'\n'"$4" at $(($1 % 3 + 1)) env REDISCLI_AUTH="$2" redis-cli -h "10.78.0.$1" config get "$3"; }

# add_host MACHINE
add_host()
{
    at "$1" sh -ec "umask 077; cat >/etc/quorumfs/host.key
        sed 's/^#server.*/server = 10.78.0.1/; s/^#key/key/' $SHIPPED/redis.conf >/etc/quorumfs/watches/redis.conf" <"$T/host.key"
    give_password "$1" "sesame-of-m$1"
    at "$1" systemctl start redis-server
    at "$1" quorumctl watch --file /etc/quorumfs/watches/redis.conf --dry-run
    at "$1" systemctl enable --now quorumfs-watch@redis
    reports "$1" '.state == "applied" and .health == "well"'
}

setup_file()
{
    machines_setup
    for i in 1 2 3; do
        new_machine $i
        # systemd cannot give a unit a user namespace in these containers.
        on_disk $i <<'SCRIPT'
mkdir /etc/systemd/system/redis-server.service.d
printf '%s\n' '[Service]' PrivateUsers=no >/etc/systemd/system/redis-server.service.d/container.conf
SCRIPT
    done
    on_disk 1 <<'SCRIPT'
mkdir -p /srv/redis
install -m 644 /etc/redis/redis.conf /srv/redis
SCRIPT
    boot_with_replica 'http = 127.0.0.1:8080' 'http_tree = true'
    deploy --no-hosts --json | jq .zxid >"$T/before"
    at 1 quorumctl key add hosts --read-only --path /config/redis --output host.key
    at 1 cat host.key >"$T/host.key"
    for i in 2 3; do
        wait_for 120 has_booted $i
        add_host $i
    done
}

teardown_file() { machines_teardown; }

setup() { :; }

# All passwords begin with "sesame".
shows_no_secret()
{
    {
        at 1 quorumctl --json rollout status --long /config/redis || [ $? = 3 ] # 3: a host has refused its values
        at 1 sh -ec 'for page in / /status /metrics /histories /hosts; do curl -fsS "http://127.0.0.1:8080$page"; done'
        for i in 1 2 3; do
            at $i journalctl --no-pager -u quorumfs-watch@redis
        done
    } >"$T/shown"
    grep -F m2 "$T/shown" >/dev/null
    run -1 grep sesame "$T/shown"
}

# The passwords of the hosts' own files never reach a replica.
keeps_secrets()
{
    shows_no_secret
    run -1 at 1 grep -rl sesame /var/lib/quorumfs
}

teardown()
{
    [ -n "${BATS_TEST_COMPLETED:-}" ] || at 2 journalctl --boot --no-pager --lines 40
}

@test "each host serves its own address, size and password, which others cannot read" {
    at 1 sh -ec "cd /srv/redis; rm redis.conf; cp $SHIPPED/redis.conf.qtmpl .; cp $SHIPPED/redis.qvalues .qvalues"
    edit .qvalues 's/db1/m2/; s/db2/m3/; s/192.0.2.2/10.78.0.3/; s/192.0.2.1/10.78.0.2/'
    deploy --canary m2
    answers 2 sesame-of-m2 maxmemory $((256 << 20))
    answers 3 sesame-of-m3 maxmemory $((1 << 30))
    prints '640 redis' at 2 stat -c '%a %G' /etc/redis/redis.conf
    prints redis.conf at 2 ls -A /etc/redis
    keeps_secrets
}

@test "a new variable needs no change on a host" {
    append redis.conf.qtmpl 'databases {{ databases }}'
    edit .qvalues '1a databases = 4'
    deploy
    answers 2 sesame-of-m2 databases 4
    answers 3 sesame-of-m3 databases 4
}

@test "a mistyped name restarts nothing, and a mistyped directive is rolled back without showing the password" {
    before=$(started 2)
    append .qvalues 'memroy = 2gb'
    fails 3 "*.qvalues:*'memroy'*Rolled back*" deploy
    prints "$before" started 2
    edit .qvalues '$d'
    append redis.conf.qtmpl 'masterauht {{ password }}'
    run -3 deploy --canary m2
    [[ $output != *sesame* ]]
    edit redis.conf.qtmpl '$d'
    answers 2 sesame-of-m2 databases 4
    keeps_secrets
}

@test "a rollback to before the template works, and so does the next deploy" {
    at 1 quorumctl deploy -w 240 --at "$(<"$T/before")" /config/redis
    for i in 2 3; do
        at $i cat /etc/redis/redis.conf | cmp - /etc/redis/redis.conf
        prints PONG at $i redis-cli ping
    done
    deploy
    answers 3 sesame-of-m3 databases 4
}

@test "a reload of the agent rotates the password, and one that Redis refuses is rolled back" {
    give_password 2 sesame-new
    at 2 systemctl reload quorumfs-watch@redis
    wait_for 60 answers 2 sesame-new databases 4
    give_password 2 'sesame" bad'
    at 2 systemctl reload quorumfs-watch@redis
    reports 2 '.state == "refused" and .health == "well"'
    answers 2 sesame-new databases 4
    keeps_secrets
    give_password 2 sesame-new
    at 2 systemctl reload quorumfs-watch@redis
    reports 2 '.state == "applied"'
}

@test "the section of a new host restarts no other" {
    before=$(started 2 && started 3)
    append .qvalues '[m1]' 'address = 10.78.0.1'
    deploy
    add_host 1
    answers 1 sesame-of-m1 maxmemory $((256 << 20))
    prints "$before" eval 'started 2 && started 3'
    keeps_secrets
}

@test "one deploy rotates the password on all hosts, a bad one stops at the canary, and no other user finds either" {
    at 2 sh -ec 'mkdir /etc/redis/local; echo "replica-priority 7" >/etc/redis/local/role.conf'
    before=$(at 1 quorumctl --json log -n 1 /config/redis | jq '.changes[-1].zxid')
    for i in 1 2 3; do
        at $i truncate -s 0 /etc/quorumfs/redis.values
    done
    echo 'password = sesame-shared' | deploy --secrets - --canary m2 >"$T/said" 2>&1
    for i in 1 2 3; do
        answers $i sesame-shared databases 4
    done
    answers 2 sesame-shared replica-priority 7
    others=$(started 1 && started 3)
    run -3 deploy --secrets - --canary m2 <<<'password = sesame" bad'
    [[ $output == *'Canary m2 failed'*'Rolled back'* && $output != *sesame* ]]
    prints "$others" eval 'started 1 && started 3'
    answers 2 sesame-shared databases 4
    run -1 grep sesame "$T/said"
    shows_no_secret
    at 1 setpriv --reuid 65534 --regid 65534 --clear-groups sh -c 'for zxid in $(seq "$0" "$1"); do
            quorumctl get --at $zxid /config/redis/.qsecrets; done
        for words in "get /config/redis/.qsecrets" "diff --at $0 /config/redis" "log /config/redis" "rollout status --long /config"; do
            quorumctl $words; done
        curl -sS http://127.0.0.1:8080/tree/config/redis/.qsecrets; cat /etc/redis/redis.conf; true' \
        "$before" "$(at 1 quorumctl --json log -n 1 /config/redis | jq '.changes[-1].zxid')" >"$T/found" 2>&1
    grep -F '.qsecrets: permission denied' "$T/found"
    run -1 grep sesame "$T/found"
}
