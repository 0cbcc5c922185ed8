# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# A load of writes that is checked afterwards, for the bats files: `load ../lib/load` after ../lib/ensemble. See
# tests/cluster/write_load.c.

declare -gA LOAD_PIDS

# start_load NAME I...: starts to create nodes below /load, LOAD_IN_FLIGHT at a time, in one session that tries these
# replicas first. $T/NAME.acked lists the acknowledged writes. end_load stops the load.
start_load()
{
    local name=$1
    shift
    ctl "$1" create --dir /load >/dev/null 2>&1 || ctl "$1" stat /load >/dev/null
    in_background "$QUORUMFS_TESTS/cluster/write_load" "$(servers "$@")" /load "$name" "${LOAD_IN_FLIGHT:-4}" \
        >"$T/$name.acked" 2>"$T/$name.err"
    LOAD_PIDS[$name]=$!
    wait_for 10 test -s "$T/$name.acked"
}

# Stops the load, and checks that every write was answered and none failed.
end_load()
{
    local status=0
    kill "${LOAD_PIDS[$1]}" || true
    wait "${LOAD_PIDS[$1]}" || status=$?
    head -n 5 "$T/$1.err"
    [ $status -eq 0 ] && [ ! -s "$T/$1.err" ]
}

answers() { wc -l <"$T/$1.acked"; }

# has_answers NAME N
has_answers() { [ "$(answers "$1")" -ge "$2" ]; }

# goes_on NAME N: waits until the load has N more answers.
goes_on()
{
    wait_for 20 has_answers "$1" $(($(answers "$1") + $2))
}

# check_load I NAME...: replica I has each acknowledged write exactly once, no other node, and no gap in the sequence
# numbers. A node is named NAME-WRITE-SEQUENCE.
check_load()
{
    local i=$1 files=("${@:2}")
    files=("${files[@]/%/.acked}")
    ctl "$i" sync >/dev/null
    ctl "$i" ls /load >"$T/listing"
    awk -v listing="$T/listing" '
        function fail(why) { print why; failed = 1; exit }
        FILENAME == listing {
            split($1, part, "-")
            if (writes[part[1], part[2]]++) { fail("a write was done twice: " $1) }
            there[$1] = numbers[part[3] + 0] = 1
            nodes++
            next
        }
        !($1 in there) { fail("lost: " $1) }
        { answers++; slowest = $2 > slowest ? $2 : slowest }
        END {
            for (n = 0; n < nodes && (n in numbers); n++) { }
            printf "%d nodes, %d of them in sequence, %d answers, the slowest after %d ms\n", nodes, n, answers, slowest
            exit failed || answers == 0 || n != nodes || answers != nodes
        }' "$T/listing" "${files[@]/#/$T/}"
}

# check_loads NAME...: check_load for each running replica.
check_loads()
{
    local i
    for i in "${!PIDS[@]}"; do
        check_load "$i" "$@"
    done
}
