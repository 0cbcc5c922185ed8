# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Replicas must agree on the state that the log produces and on the feature level (docs/consensus.md, "Digests" and
# "Feature levels").

bats_require_minimum_version 1.5.0
load ../lib/ensemble
load ../lib/load

setup() { ensemble_setup; }
teardown() { ensemble_teardown; }

# level I: prints the ensemble's feature level, as replica I sees it.
level() { ctl "$1" status | awk '/^feature level/ { print $3 }'; }
has_level() { [ "$(level "$1")" = "$2" ]; }
# Prints the highest feature level that the program supports.
newest() { ctl "$1" status | sed -n 's/^feature level .*knows \([0-9]*\)).*/\1/p'; }

@test "a replica whose state has diverged stops and says so; the others continue" {
    start_ensemble 3
    start_load x 1 2
    wait_for 10 has_level 1 "$(newest 1)"
    stop_replica 3
    "$QUORUMFS_TESTS/cluster/diverge" "$T/3/data/store"
    start_replica 3
    has_ended() { ! kill -0 "${PIDS[3]}"; }
    wait_for 30 has_ended
    local status=0
    wait "${PIDS[3]}" || status=$?
    unset "PIDS[3]"
    [ $status -eq 1 ]
    grep "event=state_diverged" "$T/3/log"
    goes_on x 200
    end_load x
    check_load 2 x
    ! grep "event=state_diverged" "$T/1/log" "$T/2/log" || false
    # The replica refuses to start with the diverged tree.
    status=0
    "$QUORUMFS_BIN/quorumd" --config "$T/3/conf" --check 2>"$T/checked" || status=$?
    [ $status -eq 1 ]
    status=0
    timeout 20 "$QUORUMFS_BIN/quorumd" --config "$T/3/conf" 2>"$T/started" </dev/null 3>&- 8>&- || status=$?
    [ $status -eq 1 ]
    grep "^quorumd: $T/3/data/diverged exists: .*; move the data folder away" "$T/started"
    diff "$T/checked" <(grep ^quorumd: "$T/started")
    # With an empty data folder it rejoins.
    rm -rf "$T/3/data"
    start_replica 3
    wait_for 20 serves 3
    check_load 3 x
}

@test "the feature level rises when all replicas support it; a replica that does not support it cannot start" {
    write_configs 3
    sed -i '1i feature_level = 1' "$T/2/conf"
    local i
    start_replicas
    ctl 1 create /a x
    sleep 2.5 # the level is looked at once a second
    [ "$(level 1)" = 1 ]
    [ "$(level 2)" = 1 ]
    # Upgrade replica 2: now all replicas support the level.
    stop_replica 2
    sed -i '/^feature_level/d' "$T/2/conf"
    start_replica 2
    for i in 1 2 3; do
        wait_for 20 has_level "$i" "$(newest "$i")"
    done
    ctl 2 set /a y
    local newest
    newest=$(newest 1)
    # Downgrade it: it must stop, because it cannot apply the new entries.
    stop_replica 2
    sed -i '1i feature_level = 1' "$T/2/conf"
    : >"$T/2/log"
    start_replica 2
    local status=0
    wait "${PIDS[2]}" || status=$?
    unset "PIDS[2]"
    [ $status -eq 1 ]
    grep "event=feature_level_unknown level=$newest known=1" "$T/2/log"
    ctl 1 set /a z
    ctl 3 sync
    [ "$(ctl 3 get /a)" = z ]
}
