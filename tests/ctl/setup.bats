#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# `quorumctl setup` on fresh hosts.

load ../lib/fresh_hosts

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
    grep 'saves the tree in /var/backups/quorumfs' "$T/said"
    on_host 3 test -e /run/nightly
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
    gives '.error == "INVALID"' on_host 2 quorumctl --json setup $HOSTS_ARE </dev/null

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
    prints '*only clients of this host*quorumctl join 127.0.0.1 /mnt/q*' on_host 1 quorumctl setup 10.77.0.1
    wait_for 20 has_leader 1
    on_host 1 rm /run/quorumfs/quorumd.sock
    fails 1 '*no such socket*' on_host 1 quorumctl --timeout 1 ls /
    on_host 1 sed -i 's/^socket = .*/socket = none/' /etc/quorumfs/quorumd.conf
    on_host 1 quorumctl ls /
    on_host 1 rm /etc/quorumfs/quorumd.conf
    fails 1 '*/var/lib/quorumfs has the data of an earlier setup*' on_host 1 quorumctl setup 10.77.0.1 10.77.0.2
}

# bats test_tags=large
@test "setup works with an own IPv6 line, ip_nonlocal_bind and bindv6only, and the status names the address of a missing host" {
    HOSTS_ARE='host1 host2 host3'
    for i in 1 2 3; do
        on_host "$i" sh -ec "ip address add fd77::$i/64 dev eth0 nodad; sed -i '1i fd77::$i host$i' /etc/hosts
            echo 1 | tee /proc/sys/net/ipv[46]/ip_nonlocal_bind"
    done
    on_host 2 sh -c 'echo 1 >/proc/sys/net/ipv6/bindv6only'
    on_host 3 sh -c 'rm -r /run/systemd; sed -i s/10.77.0.2/fd77::2/ /etc/hosts'
    first_host_begins
    on_host 2 quorumctl setup $HOSTS_ARE <<<"$CODE"
    on_host 3 quorumctl setup $HOSTS_ARE <<<"$CODE"
    wait "$FIRST"
    wait_for 20 fails 1 '*waiting for host3*10.77.0.3:2888: connection refused*' has_leader 1
    on_host 3 systemctl --no-block enable --now quorumd
    for i in 1 2 3; do
        wait_for 30 gives '.health.state == "works"' on_host "$i" quorumctl --json status
    done
    run -0 on_host 1 quorumctl join 'host2,[fd77::2],host3,[fd77::3]'
    [[ $output != *warning* ]]
}

# bats test_tags=large
@test "the log and the health name both addresses while a clone takes the place of a replica" {
    HOSTS_ARE='host1 host2'
    first_host_begins
    on_host 2 quorumctl setup $HOSTS_ARE <<<"$CODE"
    wait_for 20 has_leader 2
    on_host 2 sh -c 'kill -STOP "$(pidof quorumd)"'
    on_host 2 tar cS -C / etc/quorumfs var/lib/quorumfs | on_host 3 tar x -C /
    on_host 2 sh -c 'kill -CONT "$(pidof quorumd)"'
    not on_host 1 grep peer_displaced /run/log
    on_host 3 systemctl --no-block enable --now quorumd
    wait_for 20 on_host 1 grep 'peer_displaced address=10.77.0.3:.* previous_address=10.77.0.2:' /run/log
    for i in 1 2; do
        wait_for 60 gives 'any(.health.reasons[]; .kind == "cloned" and (.text | contains("10.77.0.2 and 10.77.0.3")))' \
            on_host "$i" quorumctl --json status
    done
    on_host 3 sh -c 'kill -KILL "$(pidof quorumd)"'
    wait_for 60 gives '.health.state == "works"' on_host 1 quorumctl --json status
}

@test "setup leaves port 8080 to a service that has it" {
    in_background nsenter --net="/run/netns/$NETNS-1" python3 -c \
        "import signal, socket; s = socket.create_server(('', 8080)); open('$T/taken', 'w'); signal.pause()"
    wait_for 10 test -e "$T/taken"
    fails 0 '*another program has port 8080*' on_host 1 quorumctl setup 127.0.0.1
    on_host 1 grep -x 'http = none' /etc/quorumfs/quorumd.conf
    on_host 2 quorumctl setup 127.0.0.1
    not on_host 2 grep http /etc/quorumfs/quorumd.conf
}
