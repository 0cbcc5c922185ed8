# shellcheck shell=bash disable=SC2016,SC2034,SC2086 # commands for other shells, variables for tests, lists of words
# SPDX-License-Identifier: Apache-2.0
#
# Gives each test host1 to host3: `load ../lib/fresh_hosts`. Each has its own network, processes, /etc, /run, /srv and /var/lib.
# A stand-in for systemctl starts the replica. FRESH_HOSTS gives another number of hosts.

load ../lib/cluster
load ../lib/netns

HOSTS_ARE="10.77.0.1 10.77.0.2 10.77.0.3"

setup()
{
    export ASAN_OPTIONS=detect_leaks=0 # The leak check cannot stop threads across pid namespaces.
    unset QUORUMFS_HOST_CONF # Each host has its own /etc.
    ensemble_setup
    netns_setup "${FRESH_HOSTS:=3}"
    HOST=() # for each host number, the pid of the process that holds the host's namespaces
    mkdir "$T/bin"
    cat >"$T/bin/systemctl" <<'SCRIPT'
#!/bin/sh
[ "$*" != "--no-block enable --now quorumfs-snapshot.timer" ] || exec touch /run/nightly
[ "$*" = "--no-block enable --now quorumd" ] || exit 1
quorumctl --timeout 1 status >/dev/null 2>&1 || quorumd --config /etc/quorumfs/quorumd.conf 2>>/run/log >/dev/null &
SCRIPT
    chmod +x "$T/bin/systemctl"
    for ((i = 1; i <= FRESH_HOSTS; i++)); do
        mkdir "$T/$i"
        in_background nsenter --net="/run/netns/$NETNS-$i" unshare --mount --uts --pid --fork --kill-child bash -e -c '
            mount -t proc proc /proc
            mount -t tmpfs tmpfs "$0"
            mkdir "$0/etc" "$0/work"
            mount -t overlay -o "lowerdir=/etc,upperdir=$0/etc,workdir=$0/work" overlay /etc
            mount -t tmpfs tmpfs /var/lib
            mount -t tmpfs tmpfs /run
            mkdir -p /run/systemd/system /run/quorumfs
            mount -t tmpfs -o mode=755 tmpfs /srv
            rm -rf /etc/quorumfs /etc/hosts /etc/fstab
            { echo "127.0.0.1 localhost"; seq "$1" | sed "s/.*/10.77.0.& host&/"; } >/etc/hosts
            echo "hosts: files" >/etc/nsswitch.conf
            touch /run/ready
            exec sleep 1000' "$T/$i" "$FRESH_HOSTS"
        HOST[i]=$!
        wait_for 10 on_host "$i" test -e /run/ready
    done
}

teardown()
{
    [ -z "${HOST[*]:-}" ] || kill -9 "${HOST[@]}" # this also kills all processes in the hosts' namespaces
    cluster_teardown
}

# on_host I COMMAND...: runs the command in the namespaces of host I. With AS=in_background, $! is the command itself, which
# then cannot start threads.
on_host()
{
    local pid
    read -r pid <"/proc/${HOST[$1]}/task/${HOST[$1]}/children" || true # the file has no final newline
    PATH=$T/bin:$PATH ${AS:-} nsenter --target "$pid" --net --mount --uts --pid ${AS:+--no-fork} "${@:2}"
}

# ctl_on I COMMAND...: quorumctl on host I, with the servers and the key of that host.
ctl_on() { on_host "$1" quorumctl "${@:2}" 3>&- 8>&-; }

# Starts setup on host 1, waits until it prints its code, and sets $CODE.
first_host_begins()
{
    AS=in_background on_host 1 quorumctl setup $HOSTS_ARE >"$T/said" 2>&1
    FIRST=$!
    wait_for 10 grep -q 'Waiting' "$T/said"
    CODE=$(grep -oE '[A-Z2-9]{4}(-[A-Z2-9]{4}){3}' "$T/said")
}

has_leader() { on_host "$1" quorumctl --timeout 2 status; }
