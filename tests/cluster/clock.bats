# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Wall clocks of replicas jump by days and hours while clients write. Files get the date of a majority, and nothing else
# depends on these clocks (docs/consensus.md, "Dates and clocks").

load ../lib/ensemble
load ../lib/load
load ../lib/history
load ../lib/clock

setup()
{
    [ -z "${QUORUMFS_SAN:-}" ] || skip "faketime and sanitizers do not go together"
    can_jump
    ensemble_setup
}

teardown() { [ -z "${T:-}" ] || ensemble_teardown; }

start_clocked_ensemble()
{
    local i
    write_configs 3
    for i in 1 2 3; do
        jump "$i" +0
        sed -i 's/^id = .*/&\ncontainer_check_ms = 100/' "$T/$i/conf"
    done
    # shellcheck disable=SC2034 # start_replica uses it
    PREFIX=with_clock
    start_replicas
}

# hours_ahead PATH [FIELD]: prints how many hours a time of the node (default: birth_ns) is ahead of the true clock.
hours_ahead()
{
    local time
    time=$(ctl_any stat --json "$1" | sed -n "s/.*\"${2:-birth_ns}\": \([0-9]*\),.*/\1/p")
    echo $(((time / 1000000000 - $(date +%s) + 1800) / 3600))
}

changed_hours_ahead() { hours_ahead "$1" mtime_ns; }

is_gone() { ! ctl_any stat "$1"; }

# The times of all nodes of the load are within an hour of each other.
times_are_near()
{
    ctl "$1" ls --json -l /load >"$T/listing"
    python3 - "$T/listing" <<'PYTHON'
import json, sys
times = [node['birth_ns'] for node in json.load(open(sys.argv[1]))]
assert len(times) > 200, len(times)
assert max(times) - min(times) < 3e12, (min(times), max(times))
PYTHON
}

said() { grep "event=$2 replica=$3 " "$T/$1/log"; }

# born_now PATH: a node created now gets the true date.
born_now()
{
    ctl_any create "$1"
    [ "$(hours_ahead "$1")" -eq 0 ]
}

@test "when the clock of the leader or a follower jumps, files get the majority's date and clients are unaffected" {
    start_clocked_ensemble
    local leader follower before i
    leader=$(leader)
    follower=$((leader % 3 + 1))
    before=$(leaderships)
    LOAD_IN_FLIGHT=4 start_load x "$follower"
    start_history 60 # a day would end the sessions at once
    jump "$follower" +3600
    goes_on x 50
    born_now /follower
    jump "$follower" +0
    jump "$leader" +172800
    wait_for 10 said "$leader" clock_wrong "$leader"
    born_now /ahead
    goes_on x 50
    # All three clocks disagree: the ensemble's time continues from its last value.
    jump "$follower" -86400
    wait_for 10 grep event=clocks_disagree "$T/$leader/log"
    born_now /disagree
    goes_on x 50
    jump "$leader" -3600
    jump "$follower" +0
    wait_for 10 grep event=clocks_agree "$T/$leader/log"
    born_now /back
    # The date stays correct under a new leader with a correct clock.
    hands_over() { ctl_any members transfer --wait 3 "$follower"; }
    wait_for 20 hands_over
    wait_for 10 has_leader_but "$leader"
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

@test "when all clocks jump, dates follow them forward and back, and no node expires before its time to live" {
    start_clocked_ensemble
    local i
    ctl 1 create -t 3600000 /hour
    for i in 1 2 3; do
        jump "$i" +172800
    done
    is_ahead() { ctl_any set /hour x && [ "$(changed_hours_ahead /hour)" -eq "$1" ]; }
    wait_for 10 is_ahead 48
    ctl 1 create -t 300 /moment
    wait_for 10 is_gone /moment
    for i in 1 2 3; do
        jump "$i" +0
    done
    wait_for 10 is_ahead 0
    ctl 1 create -t 300 /moment
    wait_for 10 is_gone /moment
    ctl 1 get /hour
}
