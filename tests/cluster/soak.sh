#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# `tests/cluster/soak.sh [SECONDS [SEED]]`: clients write and read for SECONDS (300) while faults hit three replicas
# (SOAK_REPLICAS), one or two at a time: kill -9 of one or all, restarts, frozen processes, partitions, packet loss,
# delay, full disks, clock jumps, lost disks, a new leader. At the end the history must be linearizable, no write may be
# lost or repeated, no session may have expired, and all replicas must agree.
#
# The seed, which is printed, decides the order of the faults but not their timing. Prints one line per fault. `make
# soak-faults` runs this script, and soak.bats runs it briefly.
set -eu

cd "$(dirname "$0")/../.."
# shellcheck source=tests/lib/ensemble.bash
. tests/lib/ensemble.bash
# shellcheck source=tests/lib/netns.bash
. tests/lib/netns.bash
# shellcheck source=tests/lib/load.bash
. tests/lib/load.bash
# shellcheck source=tests/lib/history.bash
. tests/lib/history.bash
# shellcheck source=tests/lib/clock.bash
. tests/lib/clock.bash
: "${QUORUMFS_TESTS:?run by make soak}"
exec 3>/dev/null

LENGTH=${1:-300}
if [ "$LENGTH" -ge 60 ]; then
    export LOAD_STEADY=1 # no other tests run at the same time
fi
SEED=${2:-$((RANDOM * 32768 + RANDOM))}
REPLICAS=${SOAK_REPLICAS:-3}
BACK_SECONDS=60 # all replicas must recover from a fault within this time
DISK_MIB=512    # of the one small disk

quit()
{
    local status=$?
    [ $status -ne 0 ] || BATS_TEST_COMPLETED=1
    if [ $status -ne 0 ]; then
        echo "soak: failed; again with: tests/cluster/soak.sh $LENGTH $SEED"
    fi
    umount -l "$T/disk" 2>/dev/null || true
    ensemble_teardown
    netns_teardown
    exit $status
}

# say TEXT...: prints the text with the elapsed seconds.
say() { printf '%4d s  %s\n' $((($(date +%s%3N) - BEGIN) / 1000)) "$*"; }

# draw N: sets DRAWN to a random number below N. It does not print the number, because the subshell of $(...) would not
# advance RANDOM.
draw()
{
    DRAWN=$((RANDOM % $1))
}

# Sets ONE to a random replica, which is the leader at least half of the time, and TWO to another.
draw_replicas()
{
    draw "$REPLICAS"
    ONE=$((DRAWN + 1))
    draw $((REPLICAS - 1))
    TWO=$(((ONE + DRAWN) % REPLICAS + 1))
    draw 2
    if [ "$DRAWN" -eq 0 ]; then
        ONE=$(leader || echo "$ONE")
        [ "$TWO" -ne "$ONE" ] || TWO=$((ONE % REPLICAS + 1))
    fi
}

# Sleeps for a random time of up to two seconds.
linger()
{
    draw 20
    sleep "$((DRAWN / 10)).$((DRAWN % 10))" # duration: of a fault, or of the time between two
}

in_netns_with_clock()
{
    in_netns "$1"
    if can_jump; then
        with_clock "$1"
    fi
}

begin()
{
    local i
    ensemble_setup
    trap quit EXIT
    SLOW_NET=1 netns_configs "$REPLICAS"
    for ((i = 1; i <= REPLICAS; i++)); do
        jump "$i" +0
        # Keep the log short, so that compaction and snapshots happen.
        sed -i '1i log_keep_mib = 16' "$T/$i/conf"
    done
    mkdir "$T/disk"
    truncate -s ${DISK_MIB}M "$T/image"
    HAS_DISK=
    if mkfs.ext4 -q -m 0 "$T/image" && mount -o loop "$T/image" "$T/disk"; then
        HAS_DISK=1
        sed -i "s|^data = .*|data = $T/disk/data|" "$T/1/conf"
    fi
    PREFIX=in_netns_with_clock
    start_netns_replicas
}

# ---- faults ----

data_of() { sed -n 's/^data = //p' "$T/$1/conf"; }

is_voter() { ctl_any members | grep -q "^$1 *voter"; }

# Injects a fault that has ended when this function returns.
short_fault()
{
    local i
    draw_replicas
    draw 6
    case $DRAWN in
    0)
        say "kill -9 of $ONE"
        kill_replica "$ONE"
        linger
        start_replica "$ONE"
        ;;
    1)
        say "kill -9 of all"
        kill -9 "${PIDS[@]}"
        for ((i = 1; i <= REPLICAS; i++)); do
            wait "${PIDS[i]}" || true
            start_replica "$i"
        done 2>/dev/null # hide bash's messages about killed jobs
        ;;
    2)
        say "restart of $ONE"
        stop_replica "$ONE"
        start_replica "$ONE"
        ;;
    3)
        say "$ONE is frozen"
        kill -STOP "${PIDS[ONE]}"
        linger
        kill -CONT "${PIDS[ONE]}"
        ;;
    4)
        say "$ONE and $TWO are frozen"
        kill -STOP "${PIDS[ONE]}" "${PIDS[TWO]}"
        linger
        kill -CONT "${PIDS[ONE]}" "${PIDS[TWO]}"
        ;;
    5)
        say "transfer of the leadership to $TWO"
        ctl_any --timeout 3 members transfer --wait 3 "$TWO" >/dev/null 2>&1 || true
        ;;
    esac
}

# Injects a fault that lasts until all_is_well is called.
long_fault()
{
    draw_replicas
    draw 9
    case $DRAWN in
    0)
        say "$ONE is cut off"
        isolate "$ONE"
        ;;
    1)
        say "$ONE receives nothing from $TWO"
        part_from "$ONE" "$TWO"
        ;;
    2)
        say "$ONE receives nothing"
        block_input "$ONE"
        ;;
    3)
        say "nothing from $ONE arrives"
        block_output "$ONE"
        ;;
    4)
        say "link cut between $ONE and $TWO"
        cut_between "$ONE" "$TWO"
        ;;
    5)
        say "10% packet loss between $ONE and $TWO"
        lose_from "$ONE" "$TWO" 10
        lose_from "$TWO" "$ONE" 10
        ;;
    6)
        draw 40
        say "delay of $DRAWN ms and more"
        delay "$DRAWN" 20
        ;;
    7)
        draw 2
        say "clock of $ONE jumps $((DRAWN * 7200 - 3600)) s"
        jump "$ONE" "$(printf '%+d' $((DRAWN * 7200 - 3600)))"
        ;;
    8)
        say "the disk of 1 is full"
        [ -z "$HAS_DISK" ] || fill_folder "$T/disk"
        ;;
    esac
}

lose_disk()
{
    say "$ONE loses its disk"
    kill_replica "$ONE"
    rm -rf "$(data_of "$ONE")"
    start_replica "$ONE"
    wait_for "$BACK_SECONDS" is_voter "$ONE"
}

# RocksDB cannot open without a free block, so a replica that starts on the full disk exits. Restart it, as a supervisor
# would.
start_again_1()
{
    if ! kill -0 "${PIDS[1]}" 2>/dev/null; then
        tail -n 1 "$T/1/log" | grep "No space left on device"
        wait "${PIDS[1]}" || true
        start_replica 1
    fi
}

all_is_well()
{
    local i
    heal
    delay 0 0
    rm -f "$T/disk/filler"
    start_again_1
    for ((i = 1; i <= REPLICAS; i++)); do
        jump "$i" +0
        wait_for "$BACK_SECONDS" serves "$i"
        wait_for "$BACK_SECONDS" leader_by "$i"
        wait_for "$BACK_SECONDS" is_voter "$i"
    done
}

round()
{
    draw 12
    case $DRAWN in
    0 | 1 | 2 | 3) short_fault ;;
    4 | 5 | 6) long_fault ;;
    7 | 8) # a short fault during a long fault
        long_fault
        short_fault
        ;;
    9 | 10)
        long_fault
        long_fault
        ;;
    11)
        all_is_well
        draw_replicas
        lose_disk
        ;;
    esac
    linger
    all_is_well
    ROUNDS=$((ROUNDS + 1))
}

# ---- the end ----

# Prints a one-line summary of the tree of replica I.
summary()
{
    ctl "$1" --timeout 5 status | grep -E '^(applied index|nodes|data bytes|sessions) ' | xargs
}

all_hold_the_same()
{
    local i first
    first=$(summary 1)
    for ((i = 2; i <= REPLICAS; i++)); do
        [ "$(summary "$i")" = "$first" ] || return 1
    done
}

finish()
{
    local i
    end_load x
    end_history
    wait_for 30 all_hold_the_same
    for ((i = 1; i <= REPLICAS; i++)); do
        check_load "$i" x
        echo "replica $i: $(summary "$i"), $(awk '/^VmHWM/ { print int($2 / 1024) }' \
            "/proc/${PIDS[i]}/status") MiB at most"
    done
}

BEGIN=$(date +%s%3N)
ROUNDS=0
echo "SEED=$SEED"
begin
LOAD_IN_FLIGHT=2 start_load x 1
start_history "$LENGTH" --clients 6 --seed "$((SEED + 1))"
RANDOM=$SEED
while history_lasts 2000; do
    round
done
say "$ROUNDS rounds"
finish
