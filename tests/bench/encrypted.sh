#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/encrypted.sh [ROUNDS]` measures set and get over TCP on three replicas, with and without a key. The two
# variants alternate every second, so that both run under the same machine load. Part of `make bench`.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
ROUNDS=${1:-5}

start_ensemble 3
add_key bench

# load SUM WHAT IN-FLIGHT OPTION...: runs the load for a second. Adds the number of operations to $SUM, and the
# replicas' processor time to $SUM_ticks. The nodes belong to the measuring client. A client without a key acts as the
# user `nobody`.
load()
{
    local -n sum=$1 ticks=$1_ticks
    local before
    before=$(cpu_ticks "${PIDS[@]}")
    sum=$((sum + $(native "$2" --server "127.0.0.1:${CLIENT_PORTS[1]}" --nodes 10 \
        --outstanding "$3" --seconds 1 "${@:4}" | value ops)))
    ticks=$((ticks + $(cpu_ticks "${PIDS[@]}") - before))
}

umask 0
ctl 1 create --dir /plain >/dev/null
printf '%-5s %10s | %10s %10s %6s | %s\n' what "in flight" plain/s encrypted/s part "us of the replicas' processors for one"
for what in set get; do
    for flight in 1 64 256; do
        plain=0 plain_ticks=0 encrypted=0 encrypted_ticks=0
        for ((i = 0; i < ROUNDS; i++)); do
            load plain $what $flight --folder /plain
            load encrypted $what $flight --folder /encrypted --key "$T/bench.key"
        done
        printf '%-5s %10s | %10s %10s %6s | %s and %s\n' $what $flight $((plain / ROUNDS)) \
            $((encrypted / ROUNDS)) "$(ratio $encrypted $plain)" "$(ratio $((plain_ticks * 10000)) $plain)" \
            "$(ratio $((encrypted_ticks * 10000)) $encrypted)"
    done
done
