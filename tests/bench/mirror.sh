#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/mirror.sh [MOUNTS]` compares a mirror of 10,000 files of 1 KiB with a plain mount: the start, a cold
# `grep -r` and a reconnect. It then measures the time until MOUNTS simulated mounts or mirrors (bench_mounts.c) have a
# change. Needs root. Part of `make bench`.
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
LOAD=$QUORUMFS_TESTS/bench/bench_mounts
COUNT_MOUNTS=${1:-2000}

status() { sed -n "s/^$2 //p" "$T/$1/.quorumfs/status"; }
is() { [ "$(status "$1" "$2")" = "$3" ]; }

# ms COMMAND...: prints how long the command takes.
ms()
{
    local begin=${EPOCHREALTIME/./}
    "$@" >/dev/null
    echo $(((${EPOCHREALTIME/./} - begin) / 1000))
}

# mount_as NAME OPTIONS: returns when the mount is served.
mount_as() { "$QUORUMFS_BIN/quorumfs" -o "$2" "unix:$T/1/sock,/fill" "$T/$1"; }

read_all() { grep -r -c absent "$T/$1" || [ $? -eq 1 ]; }

# cold_read NAME TITLE
cold_read()
{
    local calls took
    calls=$(status "$1" calls)
    took=$(ms read_all "$1")
    echo "cold grep -r, $2: $took ms, $(($(status "$1" calls) - calls)) requests to a replica"
}

start_ensemble 1
native fill --server "$(servers)" --outstanding 256 --nodes 10000 --bytes 1024 >/dev/null
mkdir "$T/plain" "$T/mirror"
MOUNTS+=(plain mirror)
echo "start of a plain mount: $(ms mount_as plain rw) ms"
echo "first start of a mirror: $(ms mount_as mirror "mirror=$T/copy") ms"
wait_for 60 is mirror mirror current
cold_read plain "plain mount"
cold_read mirror mirror

calls=$(status mirror calls)
kill_replica 1
wait_for 60 is mirror mirror behind
start_replica 1
wait_for 60 is mirror mirror current
echo "reconnect of the mirror without changes: $(($(status mirror calls) - calls)) requests"

umount "$T/plain" "$T/mirror"
flock "$T/copy" true # The last save has ended.
kill_replica 1
echo "start of the mirror without a replica: $(ms mount_as mirror "mirror=$T/copy") ms, from $(du -m "$T/copy" | cut -f 1) MiB"
cold_read mirror "mirror without a replica"

for mirrors in 0 1; do
    start_over
    start_ensemble 3
    add_key many
    begin --server "$(all_addresses)" --key "$T/many.key" --mounts "$COUNT_MOUNTS" --mirrors $mirrors
    wait_for 180 said open
    echo >&9
    wait_for 180 said told
    kinds=("plain mounts" mirrors)
    echo "$COUNT_MOUNTS ${kinds[mirrors]}: the last one has a change after $(said_of told median_ms) ms (median of 21)"
    go 2>/dev/null
done
