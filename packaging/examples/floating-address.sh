#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
#
# floating-address.sh ADDRESS/LENGTH DEVICE
#
# Gives the elected leader an IPv4 address. See docs/using/election.md and floating-address.sh(1):
#
#     quorumctl elect --health CMD --retry 3 /election/address -- floating-address.sh 192.0.2.10/24 eth0
#
# The address has a short lifetime, which this script renews. So the kernel removes it even after kill -9, and each new
# leader waits longer than that takes. Start the script without a wrapper: only quorumctl's own child is certain to die
# with it.
set -eu

LIFETIME_S=3
WAIT_S=5 # the kernel checks lifetimes about once a second

say() { printf 'floating-address.sh: %s\n' "$1" >&2; }

refuse()
{
    say "$1"
    exit 2
}

show_help()
{
    cat <<'TEXT'
Usage: floating-address.sh ADDRESS/LENGTH DEVICE
Give DEVICE an IPv4 address while this host leads. Start the script with
'quorumctl elect'. See floating-address.sh(1).
TEXT
    exit 0
}

read_clock() { IFS=. read -r now _ </proc/uptime; }

check_arguments()
{
    printf '%s\n' "$prefix" | grep -Eqx '([0-9]{1,3}\.){3}[0-9]{1,3}/[0-9]{1,2}' ||
        refuse "'$prefix' is not an IPv4 address with a length, such as 192.0.2.10/24"
    [ -n "${QUORUMFS_FENCE:-}" ] || refuse "start this script with 'quorumctl elect', so that only one host runs it"
    arping -V 2>&1 | grep -q iputils || refuse "the arping of iputils is missing; install iputils-arping or iputils"
    ip link show dev "$device" >/dev/null || refuse "'$device' is not a network device; see 'ip link'"
    # A renewal would give the host's own address our lifetime, and the host would then lose it.
    present=$(ip -o -4 address show to "$address") || refuse "'$address' is not a valid address"
    if printf %s "$present" | grep -qv "valid_lft [0-${LIFETIME_S}]sec"; then
        refuse "this host has $address permanently; choose an address that no host has"
    fi
}

# Returns 1 if another host has the address.
is_free() { arping -q -D -c 1 -w 1 -I "$device" "$address"; }

wait_until_free()
{
    sleep "$WAIT_S"
    has_warned=false
    until is_free; do
        [ $? = 1 ] || refuse "cannot send ARP requests on $device; it must be up, and the script needs CAP_NET_RAW"
        "$has_warned" || say "another host has $address; waiting until it gives the address up"
        has_warned=true
        sleep 1
    done
}

# Returns after a pause in which the address has expired. Another host may lead by then, and quorumctl needs a moment
# to notice that.
keep_address()
{
    while read_clock; [ "$now" -le $((renewed + LIFETIME_S)) ]; do
        renewed=$now
        ip address replace "$prefix" dev "$device" valid_lft "$LIFETIME_S" preferred_lft "$LIFETIME_S" ||
            refuse "cannot add $prefix to $device; the script needs CAP_NET_ADMIN"
        arping -q -U -c 1 -I "$device" "$address" & # Neighbours still know the previous leader's hardware address.
        sleep 1
        wait
    done
}

[ "${1:-}" != --help ] || show_help
[ $# -eq 2 ] || refuse "usage: floating-address.sh ADDRESS/LENGTH DEVICE"
prefix=$1 address=${1%/*} device=$2
check_arguments
trap 'ip address delete "$prefix" dev "$device" 2>/dev/null || :; exit 0' INT TERM HUP
while :; do
    read_clock
    began=$now
    wait_until_free
    read_clock
    renewed=$now
    # A host that was paused meanwhile waits once more.
    [ $((now - began)) -gt $((WAIT_S + LIFETIME_S)) ] || keep_address
done
