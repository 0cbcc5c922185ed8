# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Drives the simulated hosts of tests/bench/bench_herd.c. Load it after ensemble.bash.

# start_herd ADMIN "I..." [OPTION...]: the hosts will name the replicas I. Keys and files are made through replica ADMIN.
start_herd()
{
    local i list=
    for i in $2; do
        list=$list,127.0.0.1:${CLIENT_PORTS[i]}
    done
    mkfifo "$T/orders" "$T/results"
    "$QUORUMFS_TESTS/bench/bench_herd" --admin "unix:$T/$1/sock" --server "${list#,}" "${@:3}" \
        <"$T/orders" >"$T/results" 3>&- 8>&- &
    HERD_PID=$!
    OTHERS+=("$HERD_PID")
    exec {ORDERS}>"$T/orders" {RESULTS}<"$T/results"
}

# herd COMMAND [N]: waits until the hosts have obeyed. RESULT gets their answer, and FIGURE its values by key.
herd()
{
    local pair
    declare -gA FIGURE=()
    echo "$*" >&"$ORDERS"
    read -r -u "$RESULTS" RESULT || return 1
    for pair in ${RESULT#* }; do
        # shellcheck disable=SC2034 # for the caller
        FIGURE[${pair%=*}]=${pair#*=}
    done
}

# Fails, and prints the counts, if a host has lost a lease, its session, a lock or an event.
herd_has_lost_nothing()
{
    herd check
    [[ $RESULT == *" leases_lost=0 sessions_lost=0 locks_lost=0 gaps=0 "* ]] || { echo "$RESULT" && return 1; }
}

# status_of I NAME: prints a number of `quorumctl status`, such as "term".
status_of() { [[ $(ctl "$1" status) =~ $'\n'$2\ +([0-9]+) ]] && echo "${BASH_REMATCH[1]}"; }

# Creates the file that the hosts watch, with the history that their reports need.
make_watched_file()
{
    ctl 1 create --dir /config
    ctl 1 create /config/main 0
    ctl 1 history --keep 30d /config
} >/dev/null

# Restarts three replicas in turn under watching hosts. They get one change, while the last replica is down. An earlier
# change would bring the positions of their watches up to date, and so hide a gap.
restart_under_herd()
{
    local i
    herd reported 1
    for i in 1 2 3; do
        stop_replica $i
        herd check
        if [ $i = 3 ]; then
            ctl 1 --timeout 20 set /config/main 1 >/dev/null
            herd reported 2
        fi
        start_replica $i
        wait_for 20 takes_changes $i
    done
}
