#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Encryption of the traffic between replicas, seen from the network (docs/internals/consensus.md, "Replica identity").

load ../lib/cluster
load ../lib/netns

# on_wire TEXT: true if TEXT appears unencrypted in the captured traffic between the replicas.
on_wire() { grep -qaF -- "$1" "$T/packets"; }

@test "neither contents nor names nor the key pass between replicas in clear, also in a snapshot" {
    SETTINGS='log_keep_mib = 16'
    netns_configs 3
    in_background nsenter --net="/run/netns/$NETNS" "$QUORUMFS_TESTS/cluster/wire_tap" "$T/packets" >"$T/tap"
    wait_for 5 grep -q ready "$T/tap"
    PREFIX=in_netns
    start_netns_replicas
    ctl_any create /a-name-nobody-reads a-text-nobody-reads
    wipe 3
    outrun_the_log
    revive 3
    has_logged 3 "event=snapshot_installed"
    [ "$(ctl 3 get /a-name-nobody-reads)" = a-text-nobody-reads ]
    # The first message carries a replica's address in clear, which proves that the tap sees the traffic.
    on_wire 10.77.0.2:2888
    not on_wire nobody-reads
    not on_wire "$(cat "$T/key")"
}

# reload I: reloads replica I and waits until its log confirms the reload.
reload()
{
    local count
    count=$(grep -c event=reloaded "$T/$1/log") || true
    kill -HUP "${PIDS[$1]}"
    wait_for 10 eval "[ \$(grep -c event=reloaded '$T/$1/log') -gt $count ]"
}

# bats test_tags=large
@test "the key is replaced on one replica after the other, none of which is restarted" {
    start_ensemble 3
    ctl_any create /a 0
    cp "$T/key" "$T/key.old"
    (umask 077 && echo "the next key of this test, $RANDOM" >"$T/key.new")
    count=0
    for old in "$T/key.old" ''; do
        for i in 1 2 3; do
            configure "$i" key_file "$T/key.new"
            configure "$i" old_key_file "$old"
            reload "$i"
            ctl "$i" --timeout 5 set /a $((++count))
        done
    done
    stop_replica 1 # The replica can rejoin only with the new key.
    revive 1
    holds /a 6 1 2 3
    not grep -h event=peer_refused "$T"/?/log
}

# `make test` runs only the main cases above.
# bats file_tags=large

@test "a reload applies live settings, names those that need a restart, and refuses a bad file as a whole" {
    start_ensemble 1
    configure 1 log_level debug
    configure 1 heartbeat_ms 40
    reload 1
    grep 'event=restart_needed keys="heartbeat_ms"' "$T/1/log"
    configure 1 log_level loud
    kill -HUP "${PIDS[1]}"
    wait_for 10 grep 'event=refused reason=".*log_level = loud' "$T/1/log"
    serves 1
}

# serial I: prints the serial number of the certificate of replica I.
serial()
{
    openssl s_client -connect "127.0.0.1:${CLIENT_PORTS[$1]}" </dev/null 2>/dev/null | openssl x509 -noout -serial
}

shows_another() { [ "$(serial 1)" != "$1" ]; }

@test "a reload that comes during the start is done after it" {
    start_ensemble 1
    stop_replica 1
    rm -f "$T/1/sock"
    start_replica 1
    until [ -S "$T/1/sock" ]; do :; done # the replica opens its data after it has created the socket
    kill -HUP "${PIDS[1]}"
    logs 1 event=reloaded
    wait_for 20 serves 1
}

@test "a renewed certificate is shown after a reload; a broken one leaves the old one in use" {
    mkdir "$T/ca"
    quorumctl ca -d "$T/ca" server one 127.0.0.1
    SETTINGS="tls_cert = $T/ca/one.pem
tls_key = $T/ca/one.key
tls_ca = $T/ca/ca.pem"
    start_ensemble 1
    old=$(serial 1)
    [ -n "$old" ]
    quorumctl ca -d "$T/ca" server two 127.0.0.1
    mv "$T/ca/two.key" "$T/ca/one.key"
    reload 1
    logs 1 event=certificates_refused
    [ "$(serial 1)" = "$old" ]
    mv "$T/ca/two.pem" "$T/ca/one.pem"
    reload 1
    wait_for 10 shows_another "$old"
}
