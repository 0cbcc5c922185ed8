# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Encryption of the traffic between replicas, seen from the network (docs/consensus.md, "Replica identity").

bats_require_minimum_version 1.5.0
load ../lib/ensemble
load ../lib/netns

setup() { ensemble_setup; }

teardown()
{
    ensemble_teardown
    netns_teardown
}

# on_wire TEXT: true if TEXT passed between the replicas in clear.
on_wire() { grep -qaF -- "$1" "$T/packets"; }

@test "neither contents nor names nor the key pass between replicas in clear, also in a snapshot" {
    SETTINGS='log_keep_mib = 16'
    netns_configs 3
    in_background nsenter --net="/run/netns/$NETNS" "$QUORUMFS_TESTS/cluster/wire_tap" "$T/packets" >"$T/tap"
    wait_for 5 grep -q ready "$T/tap"
    PREFIX=in_netns
    start_netns_replicas
    ctl_any create /a-name-nobody-reads a-text-nobody-reads
    kill_replica 3
    rm -rf "$T/3/data"
    ctl_any create /big
    local i
    for i in $(seq 30); do # more than the log keeps
        head -c 1000000 /dev/urandom | ctl_any set /big - >/dev/null
    done
    compacted() { grep "event=log_compacted" "$T/1/log" && grep "event=log_compacted" "$T/2/log"; }
    wait_for 60 compacted
    # Restart both replicas, so that neither has old entries in memory.
    for i in 1 2; do
        stop_replica $i
        start_replica $i
        wait_for 20 serves $i
    done
    start_replica 3
    wait_for 30 serves 3
    grep "event=snapshot_installed" "$T/3/log"
    [ "$(ctl 3 get /a-name-nobody-reads)" = a-text-nobody-reads ]
    # The first message carries a replica's address in clear, which proves that the tap sees the traffic.
    on_wire 10.77.0.2:2888
    run ! on_wire nobody-reads
    run ! on_wire "$(cat "$T/key")"
}

# reload I: reloads replica I and waits until its log confirms the reload.
reload()
{
    local count
    count=$(grep -c event=reloaded "$T/$1/log") || true
    kill -HUP "${PIDS[$1]}"
    wait_for 10 eval "[ \$(grep -c event=reloaded '$T/$1/log') -gt $count ]"
}

@test "the key is replaced on one replica after the other, none of which is restarted" {
    start_ensemble 3
    ctl_any create /a 0
    cp "$T/key" "$T/key.old"
    (umask 077 && echo "the next key of this test, $RANDOM" >"$T/key.new")
    local stage i count=0
    for stage in both new; do
        for i in 1 2 3; do
            sed -i -e "s|^key_file = .*|key_file = $T/key.new|" -e '/^old_key_file/d' "$T/$i/conf"
            if [ $stage = both ]; then
                sed -i "/^key_file/a old_key_file = $T/key.old" "$T/$i/conf"
            fi
            reload "$i"
            count=$((count + 1))
            ctl "$i" --timeout 5 set /a "$count"
        done
    done
    stop_replica 1 # it needs the new key to come back
    start_replica 1
    wait_for 20 serves 1
    for i in 1 2 3; do
        ctl "$i" sync
        [ "$(ctl "$i" get /a)" = 6 ]
    done
    run ! grep -h event=peer_refused "$T"/?/log
}

@test "a reload applies live settings, names those that need a restart, and refuses a bad file as a whole" {
    start_ensemble 1
    sed -i -e 's/^id = .*/&\nlog_level = debug\nheartbeat_ms = 40/' "$T/1/conf"
    reload 1
    grep 'event=restart_needed keys="heartbeat_ms"' "$T/1/log"
    sed -i 's/^log_level = .*/log_level = loud/' "$T/1/conf"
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
    until [ -S "$T/1/sock" ]; do :; done # from here on it opens its data
    kill -HUP "${PIDS[1]}"
    wait_for 10 grep event=reloaded "$T/1/log"
    wait_for 20 serves 1
}

@test "a renewed certificate is shown after a reload; a broken one leaves the old one in use" {
    mkdir "$T/ca"
    "$QUORUMFS_BIN/quorumctl" ca -d "$T/ca" server one 127.0.0.1
    SETTINGS="tls_cert = $T/ca/one.pem
tls_key = $T/ca/one.key
tls_ca = $T/ca/ca.pem"
    start_ensemble 1
    old=$(serial 1)
    [ -n "$old" ]
    "$QUORUMFS_BIN/quorumctl" ca -d "$T/ca" server two 127.0.0.1
    mv "$T/ca/two.key" "$T/ca/one.key"
    reload 1
    wait_for 10 grep event=certificates_refused "$T/1/log"
    [ "$(serial 1)" = "$old" ]
    mv "$T/ca/two.pem" "$T/ca/one.pem"
    reload 1
    wait_for 10 shows_another "$old"
}
