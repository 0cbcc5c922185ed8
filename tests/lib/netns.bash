# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Replicas in network namespaces of their own, for partitions: `load ../lib/netns` after ../lib/ensemble. Replica I has
# 10.77.0.I. All are connected to a bridge in one more namespace, apart from the host's network. Clients use the unix
# sockets, because files are shared. `ip netns exec` is not used: it copies the mounts, and the copies would outlive
# their unmount.
#
#   start_netns_ensemble 3;  part_from 1 2;  lose_from 1 2 20;  heal
#
# HOSTS=K adds K hosts without a replica, numbered after the replicas. The replicas then also accept clients at
# 10.77.0.I:2181:
#
#   HOSTS=2 start_netns_ensemble 3;  at_host 4 COMMAND;  mount_at 5 b 10.77.0.1 key=FILE
#
# With SLOW_NET=1 the replicas are connected by tests/cluster/slow_net instead, for delays:
#
#   SLOW_NET=1 start_netns_ensemble 3;  delay 20 10;  delay 0 0

# shellcheck disable=SC2034 # PREFIX: start_replica uses it
netns_setup()
{
    needs_network
    NETNS=quorumfs-$$-$RANDOM
    NETNS_COUNT=$1
    local i
    for ((i = 1; i <= $1; i++)); do
        echo "netns add $NETNS-$i"
    done | ip -batch -
    if [ -n "${SLOW_NET:-}" ]; then
        join_by_slow_net
    else
        join_by_bridge
    fi
    for ((i = 1; i <= $1; i++)); do
        printf '%s\n' "link set lo up" "addr add 10.77.0.$i/24 dev eth0" "link set eth0 up" |
            ip -n "$NETNS-$i" -batch -
        nft_at "$i" 'add table inet faults; add chain inet faults input { type filter hook input priority 0; }'
    done
}

join_by_bridge()
{
    local i
    ip netns add "$NETNS"
    {
        echo "link add bridge type bridge"
        echo "link set bridge up"
        for ((i = 1; i <= NETNS_COUNT; i++)); do
            echo "link add port$i type veth peer name eth0 netns $NETNS-$i"
            echo "link set port$i master bridge up"
        done
    } | ip -n "$NETNS" -batch -
}

join_by_slow_net()
{
    local i devices=()
    for ((i = 1; i <= NETNS_COUNT; i++)); do
        devices+=("/run/netns/$NETNS-$i" eth0)
    done
    mkfifo "$T/delay"
    # Opened for reading and writing, so that the open does not block and the input never ends.
    "$QUORUMFS_TESTS/cluster/slow_net" "${devices[@]}" 0<>"$T/delay" >"$T/slow_net" 2>&1 3>&- 8>&- &
    OTHERS+=($!)
    wait_for 10 grep -q ready "$T/slow_net"
}

# delay MIN_MS JITTER_MS: delays every packet between replicas by this time, each way.
delay() { echo "$(($1 * 1000)) $(($2 * 1000))" >"$T/delay"; }

# throttle RATE I...: limits all that these hosts send, and all that they receive, to a rate such as 2mbit.
throttle()
{
    local i bucket=(root tbf rate "$1" burst 16kb latency 200ms)
    for i in "${@:2}"; do
        tc -n "$NETNS-$i" qdisc replace dev eth0 "${bucket[@]}"
        tc -n "$NETNS" qdisc replace dev "port$i" "${bucket[@]}"
    done
}

netns_teardown()
{
    local i
    [ -n "${NETNS:-}" ] || return 0
    {
        for ((i = 1; i <= NETNS_COUNT; i++)); do
            echo "netns del $NETNS-$i"
        done
        echo "netns del $NETNS"
    } | ip -force -batch - 2>/dev/null || true
}

# The prefix that start_replica puts before the daemon.
in_netns()
{
    echo "nsenter --net=/run/netns/$NETNS-$1"
}

# nft_at I ARGUMENT...: runs nft in the namespace of replica I.
nft_at()
{
    nsenter --net="/run/netns/$NETNS-$1" nft "${@:2}"
}

start_netns_ensemble()
{
    netns_configs "$1"
    PREFIX=in_netns
    start_netns_replicas
}

# netns_configs N: creates the namespaces and writes $T/1/conf ...
netns_configs()
{
    local i listen=none
    netns_setup $(($1 + ${HOSTS:-0}))
    write_configs "$1"
    for ((i = 1; i <= $1; i++)); do
        [ -z "${HOSTS:-}" ] || listen=10.77.0.$i:2181
        sed -i "/^listen/s/.*/listen = $listen/; s/^\([0-9]*\) = .*/\1 = 10.77.0.\1:2888/" "$T/$i/conf"
    done
}

# at_host I COMMAND...: runs the command in the network namespace of replica or host I.
at_host()
{
    nsenter --net="/run/netns/$NETNS-$1" "${@:2}"
}

# mount_at I NAME SERVERS OPTION,...: host I mounts the tree at $T/NAME.
mount_at()
{
    mkdir -p "$T/$2"
    nsenter --net="/run/netns/$NETNS-$1" "$QUORUMFS_BIN/quorumfs" -f -o "$SHORT_SESSION,$4" "$3" "$T/$2" \
        >>"$T/$2.log" 2>&1 </dev/null 3>&- 8>&- &
    mount_comes "$2" $!
}

# Starts the replicas with the caller's PREFIX and waits until they serve.
start_netns_replicas()
{
    local i
    for ((i = 1; i <= COUNT; i++)); do
        start_replica "$i"
    done
    for ((i = 1; i <= COUNT; i++)); do
        wait_for 20 serves "$i"
    done
}

# part_from I J: drops all packets from J to replica I. Packets in the other direction still pass.
part_from()
{
    nft_at "$1" add rule inet faults input ip saddr "10.77.0.$2" drop
}

# block_input I: I receives nothing from the others.
block_input()
{
    nft_at "$1" add rule inet faults input iifname eth0 drop
}

# block_output I: the others receive nothing from I.
block_output()
{
    local j
    for ((j = 1; j <= NETNS_COUNT; j++)); do
        [ "$j" -eq "$1" ] || part_from "$j" "$1"
    done
}

# isolate I: nothing passes between I and the others.
isolate()
{
    local j
    for ((j = 1; j <= NETNS_COUNT; j++)); do
        [ "$j" -eq "$1" ] || cut_between "$1" "$j"
    done
}

# cut_between I J: nothing passes between the two; others see both.
cut_between()
{
    part_from "$1" "$2"
    part_from "$2" "$1"
}

# lose_from I J PERCENT: this share of the packets from J do not reach I.
lose_from()
{
    nft_at "$1" add rule inet faults input ip saddr "10.77.0.$2" \
        numgen random mod 100 '<' "$3" drop
}

heal()
{
    local i
    for ((i = 1; i <= NETNS_COUNT; i++)); do
        nft_at "$i" flush chain inet faults input
    done
}
