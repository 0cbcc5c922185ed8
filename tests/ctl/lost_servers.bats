#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016,SC2034 # commands for other shells, variables for the library
#
# All three servers are lost: "Restoring the whole tree" in docs/using/disasters.md. host7 is the guide's web1.

# bats file_tags=large

FRESH_HOSTS=7
load ../lib/fresh_hosts
load ../lib/blocks

ETC=/etc/quorumfs
SNAPSHOT=2027-01-03.snapshot

# The stand-in for systemctl starts no mounts.
join_without_systemd()
{
    on_host "$1" rm -rf /run/systemd
    ctl_on "$1" join "${@:2}"
}

# start OPTION...: saves the snapshot with these options. web1 may use only /app.
start()
{
    local i
    for ((i = 1; i <= FRESH_HOSTS; i++)); do
        on_host "$i" hostname "host$i"
    done
    HOSTS_ARE='host1 host2 host3'
    first_host_begins
    ctl_on 2 setup host1 host2 host3 <<<"$CODE"
    ctl_on 3 setup host1 host2 host3 <<<"$CODE"
    wait "$FIRST"
    wait_for 60 gives '.health.state == "works"' ctl_on 1 --json status
    for i in 1 2 3; do
        ctl_on "$i" join host1,host2,host3
    done
    ctl_on 1 create -p /app/file saved
    (umask 077 && ctl_on 1 key add laptop >"$T/laptop.key")
    ctl_on 1 key add --path /app web1 | join_without_systemd 7 --key - host1,host2,host3 /srv/q
    on_host 7 sed -i '1i # a comment' $ETC/mounts/q
    ctl_on 1 snapshot save "$@" "$T/$SNAPSHOT"
    on_host 7 sh -c 'echo later >/srv/q/file; sync /srv/q/file'
}

# The hosts answer no packet, as after a fire.
hosts_die()
{
    local i
    for i; do
        ip -n "$NETNS" link set "port$i" down
        kill -9 "${HOST[i]}"
        unset "HOST[i]"
    done
}

# follow I BLOCK [SED]: runs the guide's block on a host, in the directory of the snapshot.
follow()
{
    local text
    text=$(block_text "$2") || return
    on_host "$1" sh -ec "cd $T; $(sed "${3:-}" <<<"$text")" 3>&- 8>&-
}

# add_server I: follows the guide's two commands.
add_server()
{
    local waiting
    follow "$1" restore-add "2d; s/host5/host$1/" >"$T/said$1" 2>&1 &
    waiting=$!
    wait_for 30 grep -q Waiting "$T/said$1"
    grep -oE '[A-Z2-9]{4}(-[A-Z2-9]{4}){3}' "$T/said$1" | follow 4 restore-add "1d; s/host5/host$1/"
    wait "$waiting"
}

web1_reads_and_locks()
{
    wait_for 90 prints saved on_host 7 timeout -s KILL 5 cat /srv/q/file
    on_host 7 flock -w 60 /srv/q/job sh -c 'echo again >/srv/q/file; sync /srv/q/file'
    prints again ctl_on 4 get /app/file
}

@test "new servers take over from a snapshot without keys, and one command gives an old host its key's limits and its mount" {
    start
    secret=$(on_host 7 sed -n 's/^secret = //p' $ETC/host.key | base64 -d | od -An -v -tx1 | tr -d ' \n')
    zcat "$T/$SNAPSHOT" | od -An -v -tx1 | tr -d ' \n' | not grep -q "$secret"
    hosts_die 1 2
    fails 1 '*old member host3 still answers*' follow 4 restore-setup
    not on_host 4 ls $ETC/quorumd.conf /var/lib/quorumfs/store
    hosts_die 3
    SECONDS=0
    prints "$(block_output restore-setup)" follow 4 restore-setup
    ((SECONDS >= 73))
    [[ $output == *'No key of the snapshot will work'* && $output != *Warning* ]]
    fails 1 '*a restore begins empty*' follow 4 restore-setup
    wait_for 30 has_leader 4
    add_server 5
    add_server 6
    gives 'map(select(.voter).address) == ["host4:2888", "host5:2888", "host6:2888"]' ctl_on 4 --json members
    not on_host 6 test -e $ETC/snapshot

    # The snapshot has zeros in place of the secrets.
    (umask 077 && printf 'name = web1\nsecret = %s\n' "$(head -c 32 /dev/zero | base64)" >"$T/zero.key")
    before=$(on_host 7 grep -r '' $ETC)
    fails 1 '*has the previous one again*' ctl_on 7 join --replace --key "$T/zero.key" host4
    [ "$(on_host 7 grep -r '' $ETC | sort)" = "$(sort <<<"$before")" ]
    prints '*web1 *no secret * /app*' ctl_on 4 key ls
    fails 1 '*EXISTS*' ctl_on 4 key add --read-only web1

    follow 4 restore-join-key 's/ |.*//' | follow 7 restore-join-key 's/.*ssh web1 //'
    web1_reads_and_locks
    on_host 7 grep -x '# a comment' $ETC/mounts/q
    prints again ctl_on 7 get /app/file
    fails 1 '*EXISTS*' ctl_on 4 key add web1
}

@test "with the keys, a host follows servers that have the old names, and needs one command for new names" {
    start --with-keys
    hosts_die 1 2 3
    fails 1 "*has no key 'labtop'*" follow 4 restore-setup 's/$/ --drop-key labtop/'
    for i in 4 5 7; do
        on_host "$i" sed -i 's/.* host1$/10.77.0.4 host1/' /etc/hosts
    done
    prints '*keys will work*'$'\n    web1\n*' follow 4 restore-setup 's/host4$/--drop-key laptop --wait 0 host1/'
    web1_reads_and_locks
    not ctl_on 6 --server host4 --key "$T/laptop.key" --timeout 2 ls /
    ctl_on 4 join --name host1 host1
    add_server 5
    prints OPTIONS=--with-keys on_host 5 cat $ETC/snapshot

    follow 7 restore-join 's/,host6//'
    on_host 7 grep '^host4,host5,.* /srv/q ' /proc/mounts
    prints again on_host 7 cat /srv/q/file
    # A second run restarts nothing.
    on_host 7 sh -ec 'cd /srv/q; quorumctl join --replace host4,host5; cat file'
}

@test "a restore on an old server makes a new peer.key, and warns if the snapshot lacks the limits of keys" {
    SETTINGS='feature_level = 24' start_ensemble 1
    ctl 1 snapshot save "$T/$SNAPSHOT"
    stop_replica 1
    head -c 32 /dev/urandom | base64 >"$T/peer.key"
    on_host 4 install -D -m 600 "$T/peer.key" $ETC/peer.key
    prints '*neither keys nor their limits*.keys file*' ctl_on 4 setup --restore "$T/$SNAPSHOT" --wait 0 host4
    wait_for 30 has_leader 4
    not on_host 4 cmp -s "$T/peer.key" $ETC/peer.key
}
