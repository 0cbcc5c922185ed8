#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/bench/failover.sh [ROUNDS]` measures the longest time without an answered write, on quorumfs and on Apache
# ZooKeeper if that is installed. One ZooKeeper client writes without a pause through a follower. There are four cases: no
# fault (the floor), the other follower is killed, the leader is killed, and the leader is frozen. Cases and systems
# alternate, so that all run under the same machine load. Exits with status 1 if a median of quorumfs exceeds its limit.
# Part of `make bench`.
#
# shellcheck disable=SC2317 # gap calls the functions of a system by name
set -eu

cd "$(dirname "$0")/../.."
. tests/lib/figures.bash
. tests/lib/zookeeper.bash
LOAD=$QUORUMFS_TESTS/bench/bench_zookeeper
ROUNDS=${1:-9}

quorumfs_leader() { leader; }
quorumfs_address() { echo "127.0.0.1:${CLIENT_PORTS[$1]}"; }
quorumfs_pid() { echo "${PIDS[$1]}"; }
quorumfs_kill() { kill_replica "$1"; }

quorumfs_restart()
{
    start_replica "$1"
    wait_for 20 serves "$1"
    wait_for 20 leader_by "$1"
    catches_up "$1" $(($1 % 3 + 1))
}

zookeeper_leader()
{
    local i
    for i in 1 2 3; do
        [[ $(four_letters "$(zookeeper_address "$i")" srvr) != *'Mode: leader'* ]] || echo "$i"
    done
}

zookeeper_address() { cut -d , -f "$1" <<<"$ZOOKEEPER"; }
zookeeper_pid() { echo "${ZOOKEEPER_PIDS[$1]}"; }

zookeeper_kill()
{
    kill -9 "${ZOOKEEPER_PIDS[$1]}"
    wait "${ZOOKEEPER_PIDS[$1]}" 2>/dev/null || true
}

zookeeper_restart()
{
    start_zookeeper_server "$1"
    wait_for 60 zookeeper_serves "$(zookeeper_address "$1")"
}

# gap SYSTEM FAULT: runs one round, and appends the longest time without an answered write, in ms, to $T/SYSTEM-FAULT.
gap()
{
    local leader victim
    leader=$("$1_leader")
    victim=$leader
    [ "$2" != follower_killed ] || victim=$((leader % 3 + 1))
    begin --server "$("$1_address" $(((leader + 1) % 3 + 1)))" --ms 1000 gap
    wait_for 20 said writing
    sleep 0.2
    case $2 in
    *_killed) "$1_kill" "$victim" ;;
    *_frozen) kill -STOP "$("$1_pid" "$victim")" ;;
    esac
    wait "$LOAD_PID"
    said_of gap ms >>"$T/$1-$2"
    [ "$2" != leader_frozen ] || "$1_kill" "$victim"
    [ "$2" = nothing ] || "$1_restart" "$victim"
}

# show SYSTEM FAULT LIMIT: prints the times, and compares their median with LIMIT.
show()
{
    local median verdict=
    sort -g "$T/$1-$2" >"$T/sorted"
    median=$(median <"$T/sorted")
    if [ "$3" != - ] && [ "${median%.*}" -gt "$3" ]; then
        verdict=over
        STATUS=1
    fi
    printf '%-10s %-16s %8s %8s %8s %8s  %s\n' "$1" "${2/_/ }" "$(head -n 1 "$T/sorted")" "$median" \
        "$(tail -n 1 "$T/sorted")" "$3" "$verdict"
}

start_ensemble 3
systems=(quorumfs)
if [ -e /usr/share/java/zookeeper.jar ]; then
    use_zookeeper_defaults
    start_zookeeper 3
    systems+=(zookeeper)
    "$LOAD" --server "$ZOOKEEPER" --in-flight 16 --seconds 5 set >/dev/null # A cold JVM pauses to compile.
fi
cases=(nothing:- follower_killed:50 leader_killed:300 leader_frozen:1000)
for _ in $(seq "$ROUNDS"); do
    for case in "${cases[@]}"; do
        for system in "${systems[@]}"; do
            gap "$system" "${case%:*}"
        done
    done
done
STATUS=0
printf '%-10s %-16s %8s %8s %8s %8s   (longest ms without an answered write, %s rounds)\n' \
    system fault least median most limit "$ROUNDS"
for case in "${cases[@]}"; do
    show quorumfs "${case%:*}" "${case#*:}"
    [ "${#systems[@]}" = 1 ] || show zookeeper "${case%:*}" -
done
exit $STATUS
