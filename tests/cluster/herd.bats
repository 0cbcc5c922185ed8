#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Many hosts at once (docs/internals/replica.md, "Reconnect storms"). The tests assert counts; tests/bench/herd.sh has the times.
# The crowd is larger than the 1,024 sockets that libuv polls at once.
#
# bats file_tags=large

load ../lib/cluster
load ../lib/herd

HOSTS=${HOSTS:-1200}

setup() { ensemble_setup; }
teardown() { cluster_teardown; }

# One process plays all hosts, so it needs more than a tenth of the machine.
# bats test_tags=timed
@test "a crowd boots with one log entry each, and keeps its locks when its replica dies" {
    start_ensemble 3
    leader=$(leader)
    victim=$((leader % 3 + 1))
    start_herd "$leader" "$victim" --timeout-ms 120000
    herd keys "$HOSTS"
    index=$(applied "$leader")
    herd boot "$HOSTS"
    # A replica that gets no processor for a second repeats its proposals, so only an idle machine has this count.
    [ "$BUSY_MS" -ne 0 ] || [ $(($(applied "$leader") - index)) -le $((HOSTS * 11 / 10)) ]
    herd lock
    kill_replica "$victim"
    herd_has_lost_nothing
    [ "$(status_of "$leader" sessions)" -gt "$HOSTS" ]
    # The hosts had named only the dead replica, and have scattered over the two that they have learned.
    [ "$(status_of "$leader" connections)" -gt $((HOSTS / 4)) ]
    [ "$(status_of $((victim % 3 + 1)) connections)" -gt $((HOSTS / 4)) ]
}

# The slow links leave little of the leases.
# bats test_tags=timed
@test "slow hosts that fetch the same file share its memory, and keep leases that are shorter than one answer" {
    start_ensemble 1
    ctl 1 create /file 0
    start_herd 1 1 --rate 250000 --timeout-ms 5000
    herd keys 150
    herd boot 150
    herd lock
    herd mirror
    before=$(memory_kib "${PIDS[1]}" VmHWM)
    head -c 1M /dev/urandom | ctl 1 set /file -
    herd fetched 1
    herd_has_lost_nothing
    [ -n "${QUORUMFS_SAN:-}" ] || [ $(($(memory_kib "${PIDS[1]}" VmHWM) - before)) -lt $((150 * 1024 / 3)) ]
}

is_spread() { herd check && ((${FIGURE[at1]:-0} <= $1 && ${FIGURE[at2]:-0} <= $1 && ${FIGURE[at3]:-0} <= $1)); }

@test "hosts keep their locks and get each change during a rolling restart, and then spread again" {
    start_ensemble 3
    make_watched_file
    start_herd 1 "1 2 3" --timeout-ms 120000 --scout-ms 2000
    herd keys 60
    herd boot 60
    herd lock
    herd watch
    restart_under_herd
    wait_for 60 is_spread 30
    ctl 1 set /config/main last
    herd reported 3
    herd_has_lost_nothing
}

# shellcheck disable=SC2153 # find_roles sets LEADER
@test "a planned stop waits until the hosts have moved, and serves them meanwhile" {
    start_ensemble 3
    find_roles
    stop_replica "$OTHER"
    configure "$LEADER" advertise "127.0.0.1:${CLIENT_PORTS[OTHER]}" # The hosts learn no third address.
    restart_replica "$LEADER"
    wait_for 20 takes_changes "$FOLLOWER"
    start_herd "$LEADER" "$FOLLOWER $OTHER" --timeout-ms 120000 --scout-ms 600000
    herd keys 100
    herd boot 100
    kill "${PIDS[FOLLOWER]}"
    logs "$FOLLOWER" event=leaving
    start_replica "$OTHER"
    herd lock
    exits_with 0 "$FOLLOWER"
    has_logged "$FOLLOWER" 'event=drained moved=100 left=0'
    herd_has_lost_nothing
}
