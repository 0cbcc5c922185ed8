#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016 # inner shells expand these
#
# floating-address.sh on hosts with two networks. Hosts 2 and 3 are the candidates, and reach the replica over eth0. Their eth1 is in
# 192.0.2.0/24, where host 4 is the client, the gateway and the DHCP server. discovery.bats has the guide's unit.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/netns

SCRIPT=$BATS_TEST_DIRNAME/../../packaging/examples/floating-address.sh

switch() { ip -n "$NETNS" link "$@"; }

# on I COMMAND...: runs the command on a candidate's host, which has processes and settings of its own.
on() { nsenter --target "$(<"$T/$1.pid")" --mount --net --pid --uts "${@:2}" 3>&- 8>&-; }

# A read-only /sys tells systemd-networkd that there is no udev to wait for.
start_host()
{
    in_background nsenter --net="/run/netns/$NETNS-$1" unshare --mount --uts --pid --fork --kill-child --mount-proc sh -ec '
        hostname "host$0"
        for folder in /run /etc/network /etc/dhcp /etc/systemd/network /var/lib/dhcp; do mount -t tmpfs -o mode=755 tmpfs $folder; done
        mount -t sysfs -o ro sysfs /sys
        echo 0 | tee /proc/sys/net/ipv4/conf/*/promote_secondaries
        mkdir /run/www /run/network /etc/network/if-pre-up.d /etc/network/if-up.d /etc/network/if-down.d /etc/network/if-post-down.d
        hostname >/run/www/index.html
        busybox httpd -p 8000 -h /run/www
        : >"$1/$0.runs"
        exec catatonit -P' "$1" "$T"
    HOST_PIDS+=($!)
    wait_for 20 test -e "$T/$1.runs"
    pgrep -P $! >"$T/$1.pid"
    in_background on "$1" "$BATS_TEST_DIRNAME/leader_log.py" 192.0.2.10 >>"$T/held"
}

setup()
{
    local i
    ensemble_setup
    needs_machine
    HOSTS=3 start_netns_ensemble 1
    (umask 077 && wait_for 20 ctl 1 key ls && ctl 1 key add web >"$T/key")
    switch add front type bridge
    switch set front up
    for i in 2 3 4; do
        switch add "front$i" type veth peer name eth1 address "02:00:00:00:00:0$i" netns "$NETNS-$i"
        switch set "front$i" master front up
    done
    at_host 4 sh -ec 'ip address add 192.0.2.4/24 dev eth1; ip link set eth1 up'
    start_host 2
    start_host 3
}

teardown()
{
    signal_ours KILL "${HOST_PIDS[@]}"
    cluster_teardown
}

# As with Restart=always.
candidate()
{
    in_background on "$1" sh -c 'while :; do "$@"; sleep 2; done' - \
        quorumctl --server 10.77.0.1 --key "$T/key" elect /address -- "$SCRIPT" 192.0.2.10/24 eth1 >>"$T/host$1.log" 2>&1 # pace
}

answers() { wait_for 40 prints "host$1" at_host 4 curl -sm 1 http://192.0.2.10:8000/; }
addresses() { on "$1" ip -o -4 address show dev eth1 | awk '{ print $4 }' | LC_ALL=C sort | xargs; }
has_network() { [[ $(addresses "$1") == *"192.0.2.$1/24"* && $(on "$1" ip route show default) == *192.0.2.4* ]]; }
holders() { sort "$T/held" | cut -d ' ' -f 2 | uniq | xargs; }
give_static_address() { on "$1" sh -ec "ip address add 192.0.2.$1/24 dev eth1; ip link set eth1 up"; }

start_dhcp_server()
{
    in_background nsenter --net="/run/netns/$NETNS-4" dnsmasq --keep-in-foreground --conf-file=/dev/null --port=0 --pid-file= \
        --interface=eth1 --leasefile-ro --no-ping --dhcp-authoritative --dhcp-range=192.0.2.0,static,255.255.255.0 \
        --dhcp-host=02:00:00:00:00:02,192.0.2.2 --dhcp-host=02:00:00:00:00:03,192.0.2.3 --log-facility="$T/dhcp.log"
}

# ifupdown I static|dhcp: starts or restarts the network. The link comes up before the address, so the floating one can be first.
ifupdown()
{
    {
        echo "iface eth1 inet $2"
        [ "$2" = dhcp ] || printf '%s\n' "address 192.0.2.$1/24" 'gateway 192.0.2.4'
        echo 'pre-up ip link set eth1 up; sleep 2' # duration: a renewal of the floating address
    } | on "$1" tee /etc/network/interfaces
    on "$1" sh -ec 'ifdown eth1; ifup eth1' </dev/null >>"$T/network.log" 2>&1
}

# networkd I static|dhcp: the same.
networkd()
{
    {
        printf '%s\n' '[Match]' Name=eth1 '[Network]' LinkLocalAddressing=no IPv6AcceptRA=no
        if [ "$2" = dhcp ]; then echo DHCP=ipv4; else printf '%s\n' "Address=192.0.2.$1/24" Gateway=192.0.2.4; fi
    } | on "$1" install -m 644 /dev/stdin /etc/systemd/network/front.network
    on "$1" sh -c '! read -r pid </run/networkd.pid || { kill "$pid"; while kill -0 "$pid"; do sleep 0.1; done; }' # poll
    on "$1" ip address flush dev eth1
    pause 2 # duration: a renewal of the floating address
    on "$1" sh -c '/lib/systemd/systemd-networkd & echo $! >/run/networkd.pid' </dev/null >>"$T/network.log" 2>&1
}

# restart_and_pull ifupdown|networkd static|dhcp
restart_and_pull()
{
    local i
    start_dhcp_server
    for i in 2 3; do
        "$1" "$i" "$2"
        wait_for 60 has_network "$i"
    done
    candidate 2
    answers 2
    "$1" 2 "$2"
    wait_for 60 has_network 2
    answers 2
    # The expiry follows a restart, so the floating address may be the first one.
    on 2 sh -c 'kill -9 "$(pgrep -o -x quorumctl)"'
    wait_for 20 prints 192.0.2.2/24 addresses 2
    has_network 2
    answers 2
    candidate 3
    wait_for 20 gives 'length == 2' ctl 1 --json session ls
    "$1" 2 "$2"
    wait_for 60 has_network 2
    switch set front2 down
    wait_for 20 grep 'eth1 has no link' "$T/host2.log"
    answers 3
    switch set front2 up
    wait_for 60 has_network 2
    prints 192.0.2.2/24 addresses 2
    has_network 3
    prints 'host2 host3' holders
}

@test "no host loses its address to restarts of the network and a pulled link, and no two have the floating one: ifupdown, static" {
    restart_and_pull ifupdown static
}

@test "so it is with ifupdown and DHCP" {
    restart_and_pull ifupdown dhcp
}

@test "so it is with systemd-networkd and a static address" {
    restart_and_pull networkd static
}

@test "so it is with systemd-networkd and DHCP" {
    restart_and_pull networkd dhcp
}

@test "a candidate without a link gives way at once, and says why" {
    give_static_address 2
    switch set front2 down
    mkdir "$T/bin"
    ln -s /bin/false "$T/bin/sleep"
    fails 1 '*eth1 has no link*' on 2 env QUORUMFS_FENCE=1 PATH="$T/bin:$PATH" "$SCRIPT" 192.0.2.10/24 eth1
}

@test "a device without an address answers its subnet, and keeps its routes when the floating address expires" {
    on 2 sh -ec 'ip link set eth1 up; ip route add 198.51.100.0/24 dev eth1'
    in_background on 2 env QUORUMFS_FENCE=1 "$SCRIPT" 192.0.2.10/24 eth1 2>"$T/host2.log"
    answers 2
    on 2 sh -c 'kill -9 "$(pgrep -o floating-add)"'
    wait_for 20 prints 127.255.255.254/32 addresses 2
    prints '198.51.100.0/24 scope link ' on 2 ip route show dev eth1
    give_static_address 2
    in_background on 2 env QUORUMFS_FENCE=1 "$SCRIPT" 192.0.2.10/24 eth1 2>"$T/host2.log"
    wait_for 30 prints '192.0.2.10/32 192.0.2.2/24' addresses 2
}

@test "with arp_ignore=2 the leader answers if it has an address in the subnet, and is refused otherwise" {
    on 2 sh -ec 'ip address add 198.51.100.2/24 dev eth1; ip address add 192.0.2.3/28 dev eth1; ip link set eth1 up'
    on 2 sh -c 'echo 2 >/proc/sys/net/ipv4/conf/all/arp_ignore'
    fails 2 '*arp_ignore=2*address in 192.0.2.0/24*' on 2 env QUORUMFS_FENCE=1 "$SCRIPT" 192.0.2.10/24 eth1
    give_static_address 2
    in_background on 2 env QUORUMFS_FENCE=1 "$SCRIPT" 192.0.2.10/24 eth1 2>"$T/host2.log"
    answers 2
    on 2 sh -c 'echo 8 >/proc/sys/net/ipv4/conf/eth1/arp_ignore'
    wait_for 20 grep arp_ignore=8 "$T/host2.log"
}

@test "a device that gets its address and its routes while the script looks at them gets no placeholder" {
    on 2 ip link set eth1 up
    mkdir "$T/bin"
    printf '%s\n' '#!/bin/sh' 'PATH=${PATH#*:}' \
        'case $* in *"route show"*) ip address add 192.0.2.2/24 dev eth1; ip route add default via 192.0.2.4 ;; esac' \
        'exec ip "$@"' | install /dev/stdin "$T/bin/ip"
    in_background on 2 env QUORUMFS_FENCE=1 PATH="$T/bin:$PATH" "$SCRIPT" 192.0.2.10/24 eth1 2>"$T/host2.log"
    answers 2
    has_network 2
    prints '' cat "$T/host2.log"
}
