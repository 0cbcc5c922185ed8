# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Members that come and go, and replicas that need a snapshot: real processes, real disks
# (docs/consensus.md, "Members" and "Snapshots").

bats_require_minimum_version 1.5.0
load ../lib/ensemble
load ../lib/load

setup() { ensemble_setup; }
teardown() { ensemble_teardown; }

# role I J: prints the role of member J as replica I lists it, or nothing if J is not a member.
role() { ctl "$1" members | awk -v id="$2" '$1 == id { print $2 }'; }
has_role() { [ "$(role "$1" "$2")" = "$3" ]; }

@test "a replica whose folder was wiped is treated as a new one, catches up and votes again" {
    start_ensemble 3
    ctl_any create /a x
    kill_replica 3
    rm -rf "$T/3/data"
    start_replica 3
    wait_for 20 serves 3
    wait_for 20 has_role 3 3 voter
    grep -h "event=member_wiped peer=3" "$T"/*/log
    [ "$(ctl 3 get /a)" = x ]
    # Its vote counts: there is a majority without replica 1.
    kill_replica 1
    set_y() { ctl 2 --timeout 5 set /a y; }
    wait_for 20 set_y
    ctl 3 sync
    [ "$(ctl 3 get /a)" = y ]
}

@test "while a wiped replica waits for a leader it does not make up a majority" {
    start_ensemble 3
    ctl_any create /a x
    ctl 2 sync
    stop_replica 1
    kill_replica 3
    rm -rf "$T/3/data"
    start_replica 3
    sleep 2 # several elections
    run ctl 2 --timeout 1 set /a lost
    [ "$status" -eq 1 ]
    [ "$(ctl 2 get /a)" = x ]
    start_replica 1
    wait_for 20 has_role 2 3 voter
    set_y() { ctl 2 --timeout 5 set /a y; }
    wait_for 20 set_y
    ctl 3 sync
    [ "$(ctl 3 get /a)" = y ]
}

@test "a replica can be added, promoted, demoted and removed, and its id is never reused" {
    start_ensemble 3
    ctl_any create /a x
    new_member 4
    ctl 2 members add 4 "127.0.0.1:${PEER_PORTS[4]}"
    wait_for 10 has_role 1 4 voter
    wait_for 10 serves 4
    ctl 1 members add 4 "127.0.0.1:${PEER_PORTS[4]}" # like a retry after a lost answer
    [ "$(ctl 4 get /a)" = x ]
    ctl 4 set /a y
    ctl 4 members demote 4
    wait_for 10 has_role 1 4 learner
    ctl 4 set /a z # an observer serves writes too
    ctl 1 sync
    [ "$(ctl 1 get /a)" = z ]
    ctl 1 members promote 4
    wait_for 10 has_role 4 4 voter
    ctl 1 members transfer 4
    leads_4() { [ "$(leader_by 2)" = 4 ]; }
    wait_for 10 leads_4
    ctl 1 members remove 4
    [ -z "$(role 1 4)" ]
    gone() { grep "event=removed" "$T/4/log" && ! serves 4; }
    wait_for 10 gone
    run -1 --separate-stderr ctl 1 members add 4 "127.0.0.1:${PEER_PORTS[4]}"
    [[ $stderr == *MEMBER_USED* ]]
    ctl 1 set /a end
    ctl 3 sync
    [ "$(ctl 3 get /a)" = end ]
}

@test "a removed learner leaves, although it sends no requests to the others" {
    start_ensemble 3
    ctl 1 members demote 3
    ctl 1 members remove 3
    gone() { grep "event=removed" "$T/3/log"; }
    wait_for 10 gone
}

@test "impossible membership changes are refused in one line" {
    start_ensemble 3
    refused()
    {
        local what=$1
        shift
        run -1 --separate-stderr ctl 1 members "$@"
        echo "$stderr"
        [[ $stderr == *"$what"* ]]
        [ "${#stderr_lines[@]}" -eq 1 ]
    }
    refused MEMBER_NONE remove 9
    refused MEMBER_NONE promote 9
    refused MEMBER_NONE transfer 9
    refused MEMBER_USED add 2 127.0.0.1:9
    refused ADDRESS_USED add 9 "127.0.0.1:${PEER_PORTS[2]}"
    refused ADDRESS_USED move 3 "127.0.0.1:${PEER_PORTS[2]}"
    refused "--wait" add --wait 1 7 127.0.0.1:9 # nobody is there
    ctl 1 members remove 7
    ctl 1 members demote 3
    ctl 2 members demote 1
    refused LAST_VOTER remove 2
    refused LAST_VOTER demote 2
    refused LAST_VOTER transfer # to nobody
    run -2 ctl 1 members add 8
    run -2 ctl 1 members add 8 nowhere
    run -2 ctl 1 members add x 127.0.0.1:9
    run -2 ctl 1 members become 3
    as_nobody() { setpriv --reuid 65534 --clear-groups "$QUORUMFS_BIN/quorumctl" --server "127.0.0.1:${CLIENT_PORTS[1]}" "$@"; }
    run -1 --separate-stderr as_nobody members remove 3
    [[ $stderr == *ACCESS* ]]
}

@test "a host with a copied configuration changes nothing, and both sides say why" {
    start_ensemble 3
    read -ra ports <<<"$(free_ports 2)"
    mkdir "$T/copy"
    sed -e "s|$T/2|$T/copy|g; s/^listen = .*/listen = 127.0.0.1:${ports[0]}/" \
        -e "s/^id = .*/&\npeer_listen = 127.0.0.1:${ports[1]}/" "$T/2/conf" >"$T/copy/conf"
    in_background "$QUORUMFS_BIN/quorumd" --config "$T/copy/conf" 2>"$T/copy/log"
    wait_for 10 grep 'event=refused_by_peer peer=1 reason=".*another id.*members add' "$T/copy/log"
    wait_for 10 grep 'event=refused_by_peer peer=3' "$T/copy/log"
    ctl 1 create /a # the leader would have changed the members by now
    [ "$(ctl 1 members | grep -c 'voter *yes')" = 3 ]
    [ "$(grep -c 'event=stranger_refused peer=2 reason="a replica with this id is already running' "$T/1/log")" = 1 ]
    ! grep member_wiped "$T"/?/log || false
    # The copy keeps reconnecting, but does not log each attempt.
    [ "$(wc -l <"$T/copy/log")" -lt 12 ]
}

@test "a replica moves to another address by one command" {
    start_ensemble 3
    port=$(free_ports 1)
    stop_replica 3
    sed -i "s/^id = .*/&\npeer_listen = 127.0.0.1:$port/" "$T/3/conf"
    start_replica 3
    ctl 1 members move 3 "127.0.0.1:$port"
    [[ $(ctl 1 members) == *"127.0.0.1:$port"* ]]
    ctl 3 create /a x
    [ "$(ctl 3 get /a)" = x ]
}

@test "a replica that moves itself to a wrong address gets an error, and another replica can move it back" {
    start_ensemble 3
    local old other
    old=$(leader)
    other=$((old % 3 + 1))
    run -1 --separate-stderr ctl "$old" --timeout 3 members move --wait 3 "$old" 127.0.0.1:9
    [[ $stderr == *"timed out, but the change continues"* ]]
    wait_for 10 has_leader_but "$old"
    ctl "$other" members move "$old" "127.0.0.1:${PEER_PORTS[old]}"
    ctl "$old" create /a x
}

@test "a voter cannot be removed if the remaining online voters would be no majority" {
    start_ensemble 3
    kill_replica 3
    wait_for 10 has_leader_but 3
    run -1 --separate-stderr ctl 1 members remove 2
    [[ $stderr == *NO_QUORUM* ]]
    ctl 2 create /still x
    ctl 2 members remove 3
    ctl 1 members remove 2
    ctl 1 set /still y
}

@test "all three replicas are replaced one by one while clients write" {
    start_ensemble 3
    start_load x 1 2 3
    local old new
    for old in 1 2; do
        new=$((old + 3))
        new_member $new
        ctl 3 members add $new "127.0.0.1:${PEER_PORTS[new]}"
        ctl 3 members remove $old
        stop_replica $old
        goes_on x 200
    done
    [ "$(ctl 3 members | awk '$2 == "voter" { print $1 }' | tr '\n' ' ')" = "3 4 5 " ]
    end_load x
    check_load 4 x
    new_member 6
    ctl 4 members add 6 "127.0.0.1:${PEER_PORTS[6]}"
    ctl 4 members remove 3
    stop_replica 3
    [ "$(ctl 6 members | awk '$2 == "voter" { print $1 }' | tr '\n' ' ')" = "4 5 6 " ]
    ctl 5 set /load end
    ctl 6 sync
    [ "$(ctl 6 get /load)" = end ]
}

@test "a replica that is behind the start of the log receives a snapshot while clients write" {
    write_configs 3
    sed -i '1i log_keep_mib = 16' "$T"/*/conf
    local i
    start_replicas
    start_load x 1 2
    kill_replica 3
    ctl 1 create /big
    for i in $(seq 40); do # more than the log keeps
        head -c 1000000 /dev/urandom | ctl 1 set /big - >/dev/null
    done
    compacted() { grep "event=log_compacted" "$T/1/log" && grep "event=log_compacted" "$T/2/log"; }
    wait_for 60 compacted
    # Restart both replicas, so that neither has old entries in memory.
    for i in 1 2; do
        stop_replica $i
        start_replica $i
        wait_for 20 serves $i
        goes_on x 300
    done
    start_replica 3
    wait_for 20 serves 3
    catches_up 3 1
    grep "event=snapshot_installed" "$T/3/log"
    end_load x
    check_load 3 x
    # No temporary files remain, and the replica can restart from the snapshot.
    [ ! -e "$T/3/data/incoming" ]
    [ ! -e "$T/3/data/incoming.complete" ]
    [ ! -e "$T/3/data/store.old" ]
    kill_replica 3
    start_replica 3
    wait_for 20 serves 3
    check_load 3 x
    # Wipe the replica, and kill it repeatedly while it receives and installs the snapshot.
    kill_replica 3
    rm -rf "$T/3/data"
    for i in 0.02 0.3 0.33 0.36 0.4 0.45 0.5 0.2 0.1 0.05; do
        start_replica 3
        sleep $i
        kill_replica 3
    done
    start_replica 3
    wait_for 20 serves 3
    wait_for 20 has_role 1 3 voter
    check_load 3 x
    [ ! -e "$T/3/data/incoming" ]
}
