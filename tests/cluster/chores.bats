#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The chores of an operator, each by the commands of its page. tests/upgrade.sh runs the way back with the programs of the
# last release in OLD_BIN; otherwise this build stands in for them.
# bats file_tags=large
# shellcheck disable=SC2030,SC2031,SC2034,SC2317 # the commands of the manual use the variables and functions

load ../lib/cluster
load ../lib/manual

start_hosts()
{
    write_configs "$1"
    # shellcheck disable=SC2046 # words are wanted
    lay_out $(seq "$1")
    start_replicas
    cd "$T" || return 1
}

@test "five replicas shrink to three, which survive the loss of one" {
    start_hosts 5
    on 1 shrink
    for i in 4 5; do
        on "$i" shrink-clean-up
        prints '' find "$T/$i" -name identity -o -name peer.key
    done
    prints '1 2 3' voters 1
    kill_replica 3
    wait_for 20 ctl 1 create /after
}

@test "a replica moves to another address" {
    start_hosts 3
    address=127.0.0.1:$(free_ports 1)
    on 3 move-address "s/newhost:2888/$address/"
    wait_for 20 takes_changes 1
    on 1 move-announce "s/newhost:2888/$address/"
    wait_for 30 works 1
    ctl 1 members | grep "^3 .*$address"
}

@test "after a theft the replicas have a new key under the old name, and refuse the stolen one" {
    start_hosts 4
    kill_replica 4
    wait_for 20 ctl 1 members remove 4
    on 1 peer-key-new
    cp -p 1/etc/quorumfs/new-peer.key 2/etc/quorumfs
    cp -p 1/etc/quorumfs/new-peer.key 3/etc/quorumfs
    for step in switch finish; do
        for i in 1 2 3; do
            on "$i" "peer-key-$step"
            restart_replica "$i" # Only a new connection shows that the keys fit.
            ctl "$i" create "/$step-$i"
        done
    done
    prints 'peer.key' find 1/etc/quorumfs -name '*.key' -printf %f
    cmp 1/etc/quorumfs/peer.key 3/etc/quorumfs/peer.key
    start_replica 4
    logs 4 'different keys'
}

@test "a host gets a new secret, and then a key with other limits, and no key file stays behind" {
    start_hosts 1
    ctl 1 key add web1 --output host.key
    cp -p host.key first.key
    mkdir a
    in_background command quorumfs -f -o "key=$T/host.key" "127.0.0.1:${CLIENT_PORTS[1]}" "$T/a" 2>a.log
    mount_comes a $!
    scp() { cp -p "$2" host.key; }
    ssh() { "${@:2}"; }
    other_unit() { kill -HUP "${MOUNT_PIDS[a]}"; }
    journalctl() { cat a.log; }
    on 1 key-replace
    not remote --timeout 2 --key first.key ls /
    wait_for 30 mkdir -m 777 a/after
    exec 9>a/lock
    flock 9
    on 1 key-change-limits
    not on 1 key-remove-old
    ctl 1 key ls | grep '^web1 '
    exec 9>&-
    wait_for 60 grep event=renewed a.log
    on 1 key-remove-old
    mkdir a/after/new
    prints 65534 stat -c %u a/after/new
    [ ! -e web1.key ]
}

@test "the manual's HTTP port serves no file, unless http_tree is set" {
    needs_network
    A=
    write_configs 1
    sed -i '/^http = /d' "$T/1/conf"
    alone() { echo 'unshare --net'; } # The port is open to no network.
    get() { nsenter --net --target "${PIDS[1]}" curl -sS "http://127.0.0.1:8080$1"; }
    start_alone() { PREFIX=alone revive 1 && nsenter --net --target "${PIDS[1]}" ip link set lo up; }
    configure 1 listen none
    recipe http-for-prometheus | cat - "$T/1/conf" >"$T/conf"
    mv "$T/conf" "$T/1/conf"
    start_alone
    ctl 1 create /file content
    prints '*not shown*' get '/tree?path=/file'
    stop_replica 1
    configure 1 http_tree true
    start_alone
    prints '*content*' get '/tree?path=/file'
}

@test "replicas, a mount and an agent go back to the previous release, and unknown settings show before the next boot" {
    local new=$QUORUMFS_BIN old=${OLD_BIN:-$QUORUMFS_BIN} i
    cd "$T"
    mkdir old a
    ln -s "$old" old/bin
    ln -s "$new" installed
    printf '#!/bin/sh\nln -sfn old/bin installed\n' >old/install.sh
    chmod +x old/install.sh
    write_configs 3
    lay_out 1 2 3
    QUORUMFS_BIN=$old start_replicas
    wait_for 20 gives '.feature_level == .feature_level_known' ctl 3 --json status
    sed -i "1i feature_level = $(level 3)" 3/etc/quorumfs/quorumd.conf
    for i in 3 2 1; do
        restart_replica "$i"
    done
    ctl 1 create --dir /nginx
    ctl 1 history --keep 1d /nginx
    ctl 1 create /nginx/conf upgraded
    for i in 1 2 3; do
        printf '%s\n' "server = $(servers)" 'path = /nginx' "install = $T/nginx" "state = $T/state" >"$i/etc/quorumfs/watches/nginx.conf"
    done
    printf '%s\n' "SERVERS=$(servers)" "MOUNTPOINT=$T/a" OPTIONS=rw >1/etc/quorumfs/mounts/q
    other_unit()
    {
        [ "$HOST" = 1 ] || return 0
        [ -z "${agent:-}" ] || { end_process "$agent" && end_process "${HOLDERS[a]}"; }
        in_background installed/quorumctl watch --file 1/etc/quorumfs/watches/nginx.conf
        agent=$!
        in_background installed/quorumfs --file 1/etc/quorumfs/mounts/q --foreground
        mount_comes a $!
    }
    needs_fuse
    HOST=1 other_unit
    wait_for 20 grep upgraded nginx/conf

    for file in quorumd.conf watches/nginx.conf; do
        sed -i '1i newer = true' "1/etc/quorumfs/$file"
        run on 1 downgrade-check
        matches "$output" '*newer*'
        sed -i 1d "1/etc/quorumfs/$file"
    done
    for i in 1 2 3; do
        on "$i" downgrade-check
        QUORUMFS_BIN=$T/installed on "$i" downgrade-install
        wait_for 30 works "$i"
        [ "/proc/${PIDS[i]}/exe" -ef "$old/quorumd" ]
    done
    [ "/proc/${MOUNT_PIDS[a]}/exe" -ef "$old/quorumfs" ]
    prints upgraded cat a/nginx/conf
    echo back >a/nginx/conf
    wait_for 20 grep back nginx/conf
}
