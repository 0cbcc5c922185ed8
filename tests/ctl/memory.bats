#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Each allocation of a program fails in turn (tests/stalls/no_memory.c). The program must give its right result, or say that it has no
# memory and end, and lose nothing.

# bats file_tags=large

load ../lib/cluster

setup()
{
    ensemble_setup
    cc -D_GNU_SOURCE -shared -fPIC -o "$T/no_memory.so" "$BATS_TEST_DIRNAME/../stalls/no_memory.c"
    ulimit -c 0
}

# Prints the prefix of a command whose allocations can fail.
short_of_memory() { echo "env LD_PRELOAD=$T/no_memory.so NO_MEMORY=$T/armed"; }

arm() { ln -sfn "$1" "$T/armed"; }
has_fired() { [ ! -L "$T/armed" ]; }

# create_until_fired NAME: creates nodes until an allocation has failed, and one more.
create_until_fired()
{
    local i is_last=''
    for ((i = 0; ; i++)); do
        ! has_fired || is_last=yes
        ctl 1 --timeout 60 create "/$1-$i" "$1-$i" >>"$T/acknowledged" || return
        [ -z "$is_last" ] || return 0
    done
}

# scene NAME: runs that function of memory.py.
scene() { T=$T PYTHONPATH=$BATS_TEST_DIRNAME/../lib python3 -BS "$BATS_TEST_DIRNAME/memory.py" "$1"; }

@test "without memory, a command that reads fails with that cause, and prints no wrong result" {
    start_ensemble 1
    scene reading
}

@test "without memory, a deploy fails with that cause, and leaves one whole version" {
    start_ensemble 1
    scene deploying
}

@test "a job does not outlive a quorumctl lock that has no memory" {
    start_ensemble 1
    scene locking
}

@test "a replica without memory ends, and restarts with each acknowledged change" {
    local nth writer ends=0
    export PREFIX=short_of_memory
    start_ensemble 1
    for nth in $(seq 1 "${STEP:=4}" 60); do
        arm "$nth"
        in_background create_until_fired "$nth"
        writer=$!
        exits_with 134 1
        has_fired
        prints $((++ends)) grep -c event=out_of_memory "$T/1/log"
        revive 1
        wait "$writer"
    done
    [ "$(ctl 1 ls / | sort)" = "$(sed 's|^/||' "$T/acknowledged" | sort)" ]
    while read -r nth; do
        prints "${nth#/}" ctl 1 get "$nth"
    done <"$T/acknowledged"
}

@test "a mount without memory restarts or gives ENOMEM, and shows no wrong data" {
    needs_fuse
    start_ensemble 1
    scene mounting
}
