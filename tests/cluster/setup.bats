#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# `quorumctl setup` on fresh hosts. Each host has its own network, pid and mount namespaces. A stand-in for systemctl
# starts the replica.

load ../lib/cluster
load ../lib/netns

HOSTS_ARE="10.77.0.1 10.77.0.2 10.77.0.3"

setup()
{
    export ASAN_OPTIONS=detect_leaks=0 # The leak check cannot stop threads across pid namespaces.
    ensemble_setup
    needs_root
    netns_setup 3
    HOST=() # for each host number, the pid of the process that holds the host's namespaces
    mkdir "$T/bin"
    cat >"$T/bin/systemctl" <<'SCRIPT'
#!/bin/sh
[ "$*" = "--no-block enable --now quorumd" ] || exit 1
quorumctl --timeout 1 status >/dev/null 2>&1 || quorumd --config /etc/quorumfs/quorumd.conf 2>>/run/log >/dev/null &
SCRIPT
    chmod +x "$T/bin/systemctl"
    for i in 1 2 3; do
        mkdir "$T/$i"
        in_background nsenter --net="/run/netns/$NETNS-$i" unshare --mount --pid --fork --kill-child bash -e -c '
            mount -t proc proc /proc
            mount -t tmpfs tmpfs "$0"
            mkdir "$0/etc" "$0/work"
            mount -t overlay -o "lowerdir=/etc,upperdir=$0/etc,workdir=$0/work" overlay /etc
            mount -t tmpfs tmpfs /var/lib
            mount -t tmpfs tmpfs /run
            mkdir -p /run/systemd/system /run/quorumfs
            rm -rf /etc/quorumfs
            touch /run/ready
            exec sleep 1000' "$T/$i"
        HOST[i]=$!
        wait_for 10 on_host "$i" test -e /run/ready
    done
}

teardown()
{
    [ -z "${HOST[1]:-}" ] || kill -9 "${HOST[@]}" # this also kills all processes in the hosts' namespaces
    cluster_teardown
}

# on_host I COMMAND...: runs the command in the namespaces of host I.
on_host()
{
    local pid
    read -r pid <"/proc/${HOST[$1]}/task/${HOST[$1]}/children" || true # the file has no final newline
    PATH=$T/bin:$PATH ${AS:-} nsenter --target "$pid" --net --mount --pid --no-fork "${@:2}"
}

# Starts setup on host 1, waits until it prints its code, and sets $CODE.
first_host_begins()
{
    AS=in_background on_host 1 quorumctl setup $HOSTS_ARE >"$T/said" 2>&1
    FIRST=$!
    wait_for 10 grep -q 'Waiting' "$T/said"
    CODE=$(grep -oE '[A-Z2-9]{4}(-[A-Z2-9]{4}){3}' "$T/said")
}

has_leader() { on_host "$1" quorumctl --timeout 2 status; }

@test "setup on three fresh hosts forms an ensemble, never sends the key in clear, and can be repeated" {
    in_background nsenter --net="/run/netns/$NETNS-2" "$QUORUMFS_TESTS/cluster/wire_tap" "$T/wire" >"$T/tap"
    wait_for 10 grep -q ready "$T/tap"
    first_host_begins
    on_host 2 quorumctl setup $HOSTS_ARE <<<"$CODE"
    on_host 3 quorumctl setup $HOSTS_ARE <<<"${CODE,,}"
    wait "$FIRST"
    for i in 1 2 3; do
        wait_for 20 has_leader "$i"
    done
    on_host 1 quorumctl create /a from-1
    [ "$(on_host 3 quorumctl get /a)" = from-1 ]

    key=$(on_host 1 cat /etc/quorumfs/peer.key)
    [ ${#key} -eq 64 ]
    [ -s "$T/wire" ]
    not grep -qaF "$key" "$T/wire"
    not grep -qaF "${CODE//-/}" "$T/wire"
    [ "$(on_host 2 stat -c %a /etc/quorumfs/peer.key)" = 600 ]

    for i in 1 2 3; do
        on_host "$i" bash -c 'cat /etc/quorumfs/*' >"$T/before"
        on_host "$i" quorumctl setup $HOSTS_ARE </dev/null
        on_host "$i" bash -c 'cat /etc/quorumfs/*' | cmp - "$T/before"
    done
    [ "$(on_host 2 quorumctl get /a)" = from-1 ]
    # Setup accepts the same configuration in another spelling, as an editor might save it.
    on_host 2 sed -i '1s/^/\xef\xbb\xbf/; s/^id/ID/; s/members/Members/; s/:2888//; s/$/\r/' /etc/quorumfs/quorumd.conf
    on_host 2 quorumctl setup $HOSTS_ARE </dev/null
}

@test "a small member takes no clients and hands the leadership on" {
    fails 2 "*'10.77.0.9' must be in the list*" on_host 1 quorumctl setup --small 10.77.0.9 $HOSTS_ARE
    fails 2 "*--small needs two other hosts*" on_host 1 quorumctl setup --small 10.77.0.2 10.77.0.1 10.77.0.2
    plain=$HOSTS_ARE
    HOSTS_ARE="$HOSTS_ARE --small 10.77.0.3"
    first_host_begins
    fails 1 "*different list of hosts: $HOSTS_ARE*" on_host 3 quorumctl setup $plain <<<"$CODE"
    on_host 2 quorumctl setup $HOSTS_ARE <<<"$CODE"
    on_host 3 quorumctl setup $HOSTS_ARE <<<"$CODE"
    wait "$FIRST"
    wait_for 20 has_leader 3
    not on_host 3 quorumctl --server 127.0.0.1:2181 --timeout 0.2 status
    wait_for 20 on_host 1 quorumctl members transfer 3
    wait_for 90 on_host 3 grep -q priority_hands_over /run/log
}

@test "setup names each error with its remedy, and leaves no files behind" {
    fails 1 '*10.77.0.1, port 2888: Connection refused*must be running on that host*' \
        on_host 2 quorumctl setup $HOSTS_ARE <<<AAAA-BBBB-CCCC-DDDD
    fails 1 "*this host is not in the list*" on_host 2 quorumctl setup 10.77.0.1 10.77.0.3 </dev/null
    fails 1 "*a code is needed*" on_host 2 quorumctl setup $HOSTS_ARE </dev/null

    first_host_begins
    fails 1 "*the code is not the one that 10.77.0.1 shows*" on_host 2 quorumctl setup $HOSTS_ARE <<<AAAA-BBBB-CCCC-DDDD
    fails 1 "*10.77.0.1 was given a different list of hosts: $HOSTS_ARE*" on_host 2 quorumctl setup 10.77.0.1 10.77.0.2 <<<"$CODE"
    run on_host 2 ls /etc/quorumfs/peer.key /etc/quorumfs/quorumd.conf
    [[ $output == *"peer.key': No such"*"quorumd.conf': No such"* ]]

    # Setup on host 1 is interrupted and run again. It continues where it stopped.
    on_host 2 quorumctl setup $HOSTS_ARE <<<"$CODE"
    end_process "$FIRST"
    first_host_begins
    wait_for 10 grep "10.77.0.2 is already running its replica" "$T/said"
    on_host 3 quorumctl setup $HOSTS_ARE <<<"$CODE"
    wait "$FIRST"
    wait_for 20 has_leader 1

    fails 1 '*exists and names another id or other members*' on_host 1 quorumctl setup 10.77.0.1 10.77.0.2 </dev/null
}

@test "root waits for the socket of its replica, and setup refuses the data of an earlier one" {
    prints '*only clients of this host*quorumctl key add*' on_host 1 quorumctl setup 10.77.0.1
    wait_for 20 has_leader 1
    on_host 1 rm /run/quorumfs/quorumd.sock
    fails 1 '*no such socket*' on_host 1 quorumctl --timeout 1 ls /
    on_host 1 sed -i 's/^socket = .*/socket = none/' /etc/quorumfs/quorumd.conf
    on_host 1 quorumctl ls /
    on_host 1 rm /etc/quorumfs/quorumd.conf
    fails 1 '*/var/lib/quorumfs has the data of an earlier setup*' on_host 1 quorumctl setup 10.77.0.1 10.77.0.2
}
