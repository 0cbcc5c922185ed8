#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The wall clocks of replicas jump by days and hours while clients write. Files get the date on which a majority of the
# replicas agrees. Nothing else depends on the wall clocks (docs/internals/replica.md, "Dates and clocks").

load ../lib/cluster
load ../lib/load
load ../lib/history
load ../lib/clock

jump_all()
{
    jump 1 "$1"
    jump 2 "$1"
    jump 3 "$1"
}

start_clocked_ensemble()
{
    [ -z "${QUORUMFS_SAN:-}" ] || skip "faketime and sanitizers do not go together"
    can_jump
    SETTINGS='container_check_ms = 100' write_configs 3
    jump_all +0
    PREFIX=with_clock
    start_replicas
}

# hours_ahead PATH [FIELD]: prints how many hours a time of the node (default: birth_ns) is ahead of the true clock.
hours_ahead()
{
    local time
    time=$(field "${2:-birth_ns}" ctl_any stat --json "$1") || return 1
    echo $(((time / 1000000000 - EPOCHSECONDS + 1800) / 3600))
}

# The times of all nodes of the load are within an hour of each other.
times_are_near() { gives 'map(.birth_ns) | length > 200 and max - min < 3e12' ctl "$1" ls --json -l /load; }

# born_now PATH: a node created now gets the true date.
born_now()
{
    ctl_any create "$1"
    [ "$(hours_ahead "$1")" -eq 0 ]
}

@test "when the clock of the leader or a follower jumps, files get the majority's date and clients are unaffected" {
    start_clocked_ensemble
    find_roles
    before=$(leaderships)
    start_load x "$FOLLOWER"
    start_history 60 # If session timeouts used the wall clock, a jump of a day would expire these sessions at once.
    jump "$FOLLOWER" +3600
    goes_on x 50
    born_now /follower
    jump "$FOLLOWER" +0
    jump "$LEADER" +172800
    logs "$LEADER" "event=clock_wrong replica=$LEADER "
    born_now /ahead
    goes_on x 50
    # All three clocks disagree: the ensemble's time continues from its last value.
    jump "$FOLLOWER" -86400
    logs "$LEADER" event=clocks_disagree
    born_now /disagree
    goes_on x 50
    jump "$LEADER" -3600
    jump "$FOLLOWER" +0
    logs "$LEADER" event=clocks_agree
    born_now /back
    # The date stays correct under a new leader with a correct clock.
    wait_for 20 ctl_any members transfer --wait 3 "$FOLLOWER"
    wait_for 10 has_leader_but "$LEADER"
    born_now /other
    goes_on x 50
    end_load x
    stop_history
    no_gap 1000
    for i in 1 2 3; do
        check_load "$i" x
        times_are_near "$i"
    done
    # Only the transfer changed the leader; no clock jump did.
    [ "$(leaderships)" -le $((before + 1)) ]
}

# bats test_tags=large
@test "when all clocks jump, dates follow them forward and back, and no node expires before its time to live" {
    start_clocked_ensemble
    ctl 1 create -t 3600000 /hour
    jump_all +172800
    is_ahead() { ctl_any set /hour x && [ "$(hours_ahead /hour mtime_ns)" -eq "$1" ]; }
    wait_for 10 is_ahead 48
    ctl 1 create -t 300 /moment
    wait_for 10 not ctl_any stat /moment
    jump_all +0
    wait_for 10 is_ahead 0
    ctl 1 create -t 300 /moment
    wait_for 10 not ctl_any stat /moment
    ctl 1 get /hour
}
