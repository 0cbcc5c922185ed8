#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/agents.sh [HOSTS [FILES]]` measures the CPU time that the three replicas spend on a fleet of agents, each of
# which lists its version after each change. The hosts are simulated in one process (bench_rollout.c). Part of `make bench`.
# Without arguments it measures 100 and 1,000 hosts.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
LOAD=$QUORUMFS_TESTS/bench/bench_rollout
if [ $# = 0 ]; then
    tests/bench/agents.sh 100
fi
HOSTS=${1:-1000}
FILES=${2:-1000}

# measure TITLE COMMAND...
measure()
{
    local before
    before=$(cpu_ticks "${PIDS[@]}")
    "${@:2}" >/dev/null
    printf '%-58s %6d ms\n' "$1" $((10 * ($(cpu_ticks "${PIDS[@]}") - before)))
}

# write_files COUNT TEXT: writes `changed`, and so many files in all.
write_files()
{
    local number
    echo "$2" >"$T/main/changed"
    for ((number = 1; number < $1; number++)); do
        echo "$2" >"$T/main/$number.conf"
    done
}

start_hosts()
{
    begin agents "$T/hosts.key" "$HOSTS" "${addresses[@]}"
    wait_for 600 said ready
}

deploy() { ctl 1 --timeout 600 deploy -w 600 --canary web1 --stages 5%,25% "$T/main" /config/main 2>"$T/deploy.log"; }

# The end of a pin wakes all hosts once more. That work must not count for the next job.
await_quiet()
{
    local last='' now
    while now=$(ctl 1 --json rollout status --long /config | jq '[.hosts[].zxid] | add') && [ "$now" != "$last" ]; do
        last=$now
        sleep 3 # poll
    done
}

deploy_in_batches()
{
    ctl 1 --timeout 600 deploy -w 600 --batch "$1" "$T/main" /config/main 2>"$T/deploy.log"
    await_quiet
}

# The sick hosts refuse this change, in a stage that depends on the ranks of their names.
deploy_and_roll_back()
{
    if deploy; then
        echo "agents.sh: no host has refused the change; one in 200 is sick" >&2
        exit 1
    fi
    ctl 1 --timeout 600 rollout wait -w 600 -n "$HOSTS" /config
}

start_ensemble 3
IFS=, read -ra addresses <<<"$(all_addresses)"
add_key hosts
ctl 1 create --dir /config >/dev/null
wait_for 20 ctl 1 history --keep 30d /config >/dev/null
mkdir "$T/main"
write_files "$FILES" first
ctl 1 put -r "$T/main" /config/main >/dev/null
# As in an ensemble that has run for a while, the rows are in RocksDB's tables.
for i in 1 2 3; do
    stop_replica "$i"
    start_replica "$i"
    wait_for 20 ctl "$i" sync >/dev/null
done

echo "CPU time of the replicas, for $HOSTS hosts with $FILES files"
ctl 1 rollout only web1 /config/main >/dev/null 2>&1
write_files 1 second
ctl 1 put -r "$T/main" /config/main >/dev/null
measure 'the hosts start, and read a pinned version' start_hosts
ctl 1 rollout all /config/main >/dev/null
ctl 1 --timeout 600 rollout wait -w 600 -n "$HOSTS" /config >/dev/null

write_files 1 third
measure 'a deploy of one changed file in four stages' deploy
write_files "$FILES" fourth
measure 'the same with all files changed' deploy
if [ "$HOSTS" -ge 200 ]; then # A smaller fleet has no sick host.
    write_files "$FILES" sick
    measure 'a deploy of all files that fails, and its rollback' deploy_and_roll_back
    write_files "$FILES" fourth
fi
await_quiet
for batch in 10% 10; do
    write_files 1 "batch $batch"
    measure "one changed file with --batch $batch, until all are quiet" deploy_in_batches "$batch"
done
