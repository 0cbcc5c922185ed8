#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Adding and removing members, and replicas that need a snapshot, with real processes and disks
# (docs/internals/consensus.md, "Members" and "Snapshots").

load ../lib/cluster
load ../lib/blocks
load ../lib/load

# role I J: prints the role of member J as replica I lists it, or nothing if J is not a member.
role() { ctl "$1" members | awk -v id="$2" '$1 == id { print $2 }'; }
has_role() { [ "$(role "$1" "$2")" = "$3" ]; }

@test "a replica whose folder was wiped is treated as a new one, catches up and votes again" {
    start_ensemble 3
    ctl_any create /a x
    wipe 3
    revive 3
    wait_for 20 has_role 3 3 voter
    grep "event=member_wiped peer=3" "$T"/*/log
    [ "$(ctl 3 get /a)" = x ]
    # Replica 3 votes again, so there is a majority without replica 1.
    kill_replica 1
    wait_for 20 ctl 2 --timeout 5 set /a y
    holds /a y 3
}

@test "while a wiped replica waits for a leader it does not make up a majority" {
    start_ensemble 3
    ctl_any create /a x
    ctl 2 sync
    stop_replica 1
    wipe 3
    start_replica 3
    pause 2 # duration: long enough for several elections
    run -1 ctl 2 --timeout 1 set /a lost
    [ "$(ctl 2 get /a)" = x ]
    start_replica 1
    wait_for 20 has_role 2 3 voter
    wait_for 20 ctl 2 --timeout 5 set /a y
    holds /a y 3
}

@test "a replica can be added, promoted, demoted and removed, and its id is never reused" {
    start_ensemble 3
    ctl_any create /a x
    add_member 4 2
    wait_for 10 has_role 1 4 voter
    wait_for 10 serves 4
    ctl 1 members add 4 "127.0.0.1:${PEER_PORTS[4]}" # like a retry after a lost answer
    [ "$(ctl 4 get /a)" = x ]
    ctl 4 set /a y
    ctl 4 members demote 4
    wait_for 10 has_role 1 4 learner
    ctl 4 set /a z # A learner accepts writes too.
    holds /a z 1
    ctl 1 members promote 4
    wait_for 10 has_role 4 4 voter
    ctl 1 members transfer 4
    wait_for 10 prints 4 leader_by 2
    ctl 1 members remove 4
    [ -z "$(role 1 4)" ]
    logs 4 event=removed
    wait_for 10 not serves 4
    refuses 1 '*MEMBER_USED*' ctl 1 members add 4 "127.0.0.1:${PEER_PORTS[4]}"
    ctl 1 set /a end
    holds /a end 3
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a removed learner leaves, although it sends no requests to the others" {
    start_ensemble 3
    ctl 1 members demote 3
    ctl 1 members remove 3
    logs 3 "event=removed"
}

@test "impossible membership changes are refused in one line" {
    needs_root
    start_ensemble 3
    unused=127.0.0.1:$(free_ports 1)
    refuses 1 '*MEMBER_NONE*' ctl 1 members remove 9
    refuses 1 '*MEMBER_NONE*' ctl 1 members promote 9
    refuses 1 '*MEMBER_NONE*' ctl 1 members transfer 9
    refuses 1 '*MEMBER_USED*' ctl 1 members add 2 "$unused"
    refuses 1 '*ADDRESS_USED*' ctl 1 members add 9 "127.0.0.1:${PEER_PORTS[2]}"
    refuses 1 '*ADDRESS_USED*' ctl 1 members move 3 "127.0.0.1:${PEER_PORTS[2]}"
    refuses 1 '*--wait*' ctl 1 members add --wait 1 7 "$unused"
    ctl 1 members remove 7
    ctl 1 members demote 3
    ctl 2 members demote 1
    refuses 1 '*LAST_VOTER*' ctl 1 members remove 2
    refuses 1 '*LAST_VOTER*' ctl 1 members demote 2
    refuses 1 '*LAST_VOTER*' ctl 1 members transfer # No other voter is left.
    run -2 ctl 1 members add 8
    run -2 ctl 1 members add 8 nowhere
    run -2 ctl 1 members add x "$unused"
    run -2 ctl 1 members become 3
    refuses 1 '*ACCESS*' setpriv --reuid 65534 --clear-groups quorumctl --server "127.0.0.1:${CLIENT_PORTS[1]}" \
        members remove 3
}

@test "a host with a copied configuration changes nothing, and both sides say why" {
    start_ensemble 3
    read -ra ports <<<"$(free_ports 2)"
    mkdir "$T/copy"
    sed -e "s|$T/2|$T/copy|g; s/^listen = .*/listen = 127.0.0.1:${ports[0]}/" \
        -e "s/^id = .*/&\npeer_listen = 127.0.0.1:${ports[1]}/" "$T/2/conf" >"$T/copy/conf"
    in_background quorumd --config "$T/copy/conf" 2>"$T/copy/log"
    wait_for 10 grep 'event=refused_by_peer peer=1 reason=".*another id.*members add' "$T/copy/log"
    wait_for 10 grep 'event=refused_by_peer peer=3' "$T/copy/log"
    ctl 1 create /a # Any membership change by the leader would be committed before this write.
    [ "$(ctl 1 members | grep -c 'voter *yes')" = 3 ]
    [ "$(grep -c 'event=stranger_refused peer=2 reason="a replica with this id is already running' "$T/1/log")" = 1 ]
    not grep member_wiped "$T"/?/log
    # The copy keeps reconnecting, but does not log each attempt.
    [ "$(wc -l <"$T/copy/log")" -lt 12 ]
}

@test "a replica moves to another address by one command" {
    start_ensemble 3
    port=$(free_ports 1)
    stop_replica 3
    configure 3 peer_listen "127.0.0.1:$port"
    start_replica 3
    ctl 1 members move 3 "127.0.0.1:$port"
    [[ $(ctl 1 members) == *"127.0.0.1:$port"* ]]
    ctl 3 create /a x
    [ "$(ctl 3 get /a)" = x ]
}

@test "a replica that has dropped its store is rebuilt by members that have moved since the founding" {
    start_ensemble 3
    for i in 1 3; do
        port=$(free_ports 1)
        stop_replica "$i"
        configure "$i" peer_listen "127.0.0.1:$port"
        start_replica "$i"
        ctl 2 members move "$i" "127.0.0.1:$port"
        ctl "$i" create "/$i" x
    done
    stop_replica 2
    mv "$T/2/data/store" "$T/2/data/store.dropped"
    start_replica 2
    wait_for 30 takes_changes 2
    prints x ctl 2 get /3
}

@test "a replica that moves itself to a wrong address gets an error, and another replica can move it back" {
    start_ensemble 3
    find_roles
    fails 1 '*timed out, but the change continues*' \
        ctl "$LEADER" --timeout 3 members move --wait 3 "$LEADER" "127.0.0.1:$(free_ports 1)"
    wait_for 10 has_leader_but "$LEADER"
    ctl "$FOLLOWER" members move "$LEADER" "127.0.0.1:${PEER_PORTS[LEADER]}"
    ctl "$LEADER" create /a x
}

@test "a voter cannot be removed if the remaining online voters would be no majority" {
    start_ensemble 3
    kill_replica 3
    wait_for 10 has_leader_but 3
    refuses 1 '*NO_QUORUM*' ctl 1 members remove 2
    ctl 2 create /still x
    ctl 2 members remove 3
    ctl 1 members remove 2
    ctl 1 set /still y
}

@test "all three replicas are replaced one by one while clients write" {
    start_ensemble 3
    start_load x 1 2 3
    for old in 1 2; do
        add_member $((old + 3)) 3
        ctl 3 members remove $old
        stop_replica $old
        goes_on x 50
    done
    prints "3 4 5" voters 3
    end_load x
    check_load 4 x
    add_member 6 4
    ctl 4 members remove 3
    stop_replica 3
    prints "4 5 6" voters 6
    ctl 5 set /load end
    holds /load end 6
}

@test "a replica that is behind the start of the log receives a snapshot while clients write" {
    SETTINGS='log_keep_mib = 16' start_ensemble 3
    start_load x 1 2
    kill_replica 3
    outrun_the_log
    goes_on x 100
    revive 3
    catches_up 3 1
    has_logged 3 "event=snapshot_installed"
    end_load x
    check_load 3 x
    # No temporary files remain, and the replica can restart from the snapshot.
    [ ! -e "$T/3/data/incoming" ]
    [ ! -e "$T/3/data/incoming.complete" ]
    [ ! -e "$T/3/data/store.old" ]
    kill_replica 3
    revive 3
    check_load 3 x
    # Wipe the replica, and kill it repeatedly while it receives and installs the snapshot.
    wipe 3
    for i in 0.02 0.3 0.33 0.36 0.4 0.45 0.5 0.2 0.1 0.05; do
        start_replica 3
        pause $i # duration: chooses the step at which the replica dies
        kill_replica 3
    done
    revive 3
    wait_for 20 has_role 1 3 voter
    check_load 3 x
    [ ! -e "$T/3/data/incoming" ]
}

@test "a replica without peer_listen refuses to add a member or to join, and names the setting" {
    start_ensemble 1
    fails 1 '*set peer_listen*' ctl 1 members add 2 127.0.0.1:1
    prints 1 voters 1
    wipe 1
    fails 2 '*--join needs peer_listen*' daemon 1 --join
}

@test "a wiped replica catches up while a member that has moved leads" {
    start_ensemble 3
    ctl 1 create /conf v1
    address=127.0.0.1:$(free_ports 1)
    stop_replica 1
    sed -i "s/^1 = .*/1 = $address/" "$T"/[123]/conf
    start_replica 1
    ctl 3 members move 1 "$address"
    wait_for 20 takes_lead 1
    wipe 2
    revive 2
    holds /conf v1 2
}

# Prints the commands of "Members by hand" in operations.md, for the new replica of this test.
manual_steps()
{
    { block_text member-remove && block_text member-start && block_text member-add; } |
        sed "s/^quorumctl/ctl 1/; s/host4:2888/127.0.0.1:${PEER_PORTS[4]}/; s/^systemctl enable --now quorumd$/start_replica 4/"
}

@test "writes succeed after each step of the manual that replaces a dead replica" {
    local step steps
    write_configs 4
    sed -i '/^4 = /d' "$T"/[123]/conf
    sed -i '/^3 = /d' "$T/4/conf"
    COUNT=3 start_replicas
    kill_replica 3
    mapfile -t steps < <(manual_steps)
    [ "${#steps[@]}" = 3 ]
    for step in "${steps[@]}"; do
        eval "$step"
        ctl 1 create --sequential /written
    done
    [ "$(voters 1)" = '1 2 4' ]
    kill_replica 2
    ctl 1 create /last
}

@test "members add names a replica that does not answer" {
    start_ensemble 3
    fails 1 "*replica 4 does not answer at 127.0.0.1:*peer_listen*" ctl 1 members add -w 1 4 "127.0.0.1:$(free_ports 1)"
}

# Prints the address on which replica 2 listens for peers, on a host that maps its own name to 127.0.1.1. Member 1 has
# the given address.
peer_address_beside()
{
    printf '%s\n' "$1 host1" '127.0.1.1 host2' >"$T/hosts"
    sed -i '/^[12] = /d' "$T/2/conf"
    printf '%s\n' '1 = host1:2888' '2 = host2:2888' >>"$T/2/conf"
    # shellcheck disable=SC2016 # the inner shell expands them
    in_background unshare --mount --net sh -c 'ip link set lo up && mount --bind "$1" /etc/hosts && exec quorumd --config "$2"' \
        - "$T/hosts" "$T/2/conf" >"$T/2/log" 2>&1
    wait_for 20 listens_for_peers $!
    end_process $!
}

listens_for_peers() { nsenter --net --target "$1" ss -Hltn 'sport = 2888' | awk '{ print $4 }' | grep . >"$T/address"; }

@test "a replica whose name has a loopback address listens on all addresses, unless all members are on its host" {
    needs_namespaces
    write_configs 2
    peer_address_beside 192.0.2.1
    prints 0.0.0.0:2888 cat "$T/address"
    peer_address_beside 127.0.2.1
    prints 127.0.1.1:2888 cat "$T/address"
}
