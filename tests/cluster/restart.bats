# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# A rolling restart, as for an upgrade: each replica is stopped and restarted in turn. Clients may see a pause, but no
# error.

load ../lib/ensemble
load ../lib/load
load ../lib/history

setup() { ensemble_setup; }
teardown() { ensemble_teardown; }

# restart_all_of COUNT: restarts each replica in turn, then the first leader once more, while two loads write and
# clients record a history.
restart_all_of()
{
    local i old
    start_ensemble "$1"
    start_load x 1
    start_load y 2
    start_history 60
    old=$(leader)
    for i in $(seq "$1") "$old"; do
        stop_replica "$i"
        start_replica "$i"
        wait_for 20 serves "$i"
        catches_up "$i" "$((i % $1 + 1))"
    done
    goes_on x 100
    goes_on y 100
    end_load x
    end_load y
    stop_history
    [ "$(value unknown)" -eq 0 ]
    [ "$(value failed)" -eq 0 ]
    [ "$(value unread)" -eq 0 ]
    for i in $(seq "$1"); do
        check_load "$i" x y
    done
    no_gap 1000
}

@test "no operation fails during a rolling restart of three replicas" {
    restart_all_of 3
}

@test "no operation fails during a rolling restart of five replicas" {
    restart_all_of 5
}
