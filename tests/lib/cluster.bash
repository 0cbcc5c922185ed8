# shellcheck shell=bash disable=SC2034,SC2153,SC2154 # `run` sets output and lines; the bats files use the rest
# SPDX-License-Identifier: Apache-2.0
#
# The steps and expectations of tests/cluster: `load ../lib/cluster` in place of ensemble.bash. The programs under test
# are on the PATH.
#
#   start_ensemble 3;  kill_replica 2;  revive 2;  prints x ctl 2 get /a;  fails 1 '*(NO_NODE)' ctl 2 get /b

bats_require_minimum_version 1.5.0
load ../lib/ensemble

PATH=$QUORUMFS_BIN:$PATH

# A setting for tests that copy or read log files: a short log has small segments.
SMALL_SEGMENTS='log_keep_mib = 16'

setup() { ensemble_setup; }
teardown() { cluster_teardown; }

cluster_teardown()
{
    local disk
    # Unmount lazily: the replicas use the disks until they exit.
    for disk in "${DISKS[@]}"; do
        fsfreeze --unfreeze "$disk" 2>/dev/null || true
        umount -l "$disk" || true
    done
    ensemble_teardown
    [ -z "${NETNS:-}" ] || netns_teardown
}

# ---- expectations ----

# matches TEXT PATTERN: the pattern matches the whole text. Its only wildcard is `*`.
matches()
{
    local pattern=$2 special
    for special in \\ '[' '?' '('; do
        pattern=${pattern//"$special"/"\\$special"}
    done
    # shellcheck disable=SC2053 # a pattern is wanted
    [[ $1 == $pattern ]] && return 0
    printf 'wanted: %s\nfound:  %s\n' "$2" "$1" >&2
    return 1
}

# prints PATTERN COMMAND...: the command succeeds, and its standard output matches the pattern. Like `fails` and
# `refuses`, it sets $output.
prints() { run -0 --separate-stderr "${@:2}" && matches "$output" "$1"; }

# fails STATUS PATTERN COMMAND...: the command exits with this status, and its output and errors together match.
fails() { run "-$1" "${@:3}" && matches "$output" "$2"; }

# refuses STATUS PATTERN COMMAND...: like `fails`, and the command prints only one line, on standard error.
refuses()
{
    run "-$1" --separate-stderr "${@:3}" && matches "$stderr" "$2" && matches "${#stderr_lines[@]}" 1 &&
        matches "$output" ''
}

# not COMMAND...: the command fails. Unlike `!`, this ends the test if the command succeeds.
not() { ! "$@"; }

# is_true FILTER [OPTION...] [FILE]: the jq filter is true for the file or the standard input. Empty input fails.
is_true() { jq -en "input | $1" "${@:2}"; }

# gives FILTER COMMAND...: the jq filter is true for the output of the command, whatever its exit status is.
gives() { { "${@:2}" || true; } | is_true "$1"; }

# holds PATH DATA I...: these replicas have the data after a sync.
holds()
{
    local i
    for i in "${@:3}"; do
        ctl "$i" sync >/dev/null && prints "$2" ctl "$i" get "$1" || return 1
    done
}

# has_logged I REGEX: the log of replica I has such a line now.
has_logged() { grep -E -e "$2" "$T/$1/log"; }

# logs I REGEX: waits until the log of replica I has a matching line.
logs() { wait_for 20 has_logged "$@"; }

# has_lines FILE COUNT: the file has at least so many lines.
has_lines()
{
    local found
    mapfile -n "$2" found <"$1" && [ ${#found[@]} -ge "$2" ]
}

# start_timer starts a timer, and `took_at_most MS` checks it. The check is skipped under sanitizers, which are slow.
start_timer() { TIMER_US=${EPOCHREALTIME/./}; }
timer_ms() { echo $(((${EPOCHREALTIME/./} - TIMER_US) / 1000)); }

took_at_most()
{
    local took
    took=$(timer_ms)
    echo "took $took ms of $1"
    [ -n "${QUORUMFS_SAN:-}" ] || [ "$took" -le $(($1 + BUSY_MS)) ]
}

# ---- figures ----

# field KEY COMMAND...: prints the first string, number or literal with this key in the command's JSON. This is much
# cheaper than a start of jq.
field()
{
    local json
    json=$("${@:2}") && [[ $json =~ \"$1\":\ *\"?([^\",\}$'\n']*) ]] && echo "${BASH_REMATCH[1]}"
}

# level I: prints the feature level of the ensemble, as replica I sees it.
level() { field feature_level ctl "$1" --json status; }
has_level() { [ "$(level "$1")" -ge "$2" ]; }

# voters I: prints the ids of the voters in one line.
voters() { ctl "$1" members | awk '$2 == "voter" { printf "%s%s", blank, $1; blank = " " }'; }

# memory_kib PID KEY: prints VmRSS or VmHWM.
memory_kib() { [[ $(<"/proc/$1/status") =~ $2:[[:space:]]*([0-9]+) ]] && echo "${BASH_REMATCH[1]}"; }

# find_roles: sets LEADER, FOLLOWER and OTHER to the ids of the three replicas.
find_roles()
{
    LEADER=$(leader)
    FOLLOWER=$((LEADER % 3 + 1))
    OTHER=$((FOLLOWER % 3 + 1))
}

# others_follow_another I: all other replicas follow a leader other than I.
others_follow_another()
{
    local i seen
    for ((i = 1; i <= COUNT; i++)); do
        [ "$i" -eq "$1" ] || { seen=$(leader_by "$i") && [ "$seen" -ne "$1" ]; } || return 1
    done
}

# ---- steps ----

# configure I KEY [VALUE]: sets a key in the configuration of replica I, or removes it.
configure() { sed -i -e "${3:+1i $2 = $3}" -e "/^$2 = /d" "$T/$1/conf"; }

# daemon I OPTION...: runs quorumd in the foreground with the configuration of replica I.
daemon() { timeout 20 quorumd --config "$T/$1/conf" "${@:2}" </dev/null 3>&- 8>&-; }

# remote COMMAND...: runs quorumctl over TCP to replica 1. The replica trusts such a client only if it has a --key.
remote() { quorumctl --server "127.0.0.1:${CLIENT_PORTS[1]}" "$@"; }

# zk_connect I [SESSION]: see zk_connect.py.
zk_connect() { python3 -IS "$BATS_TEST_DIRNAME/../lib/zk_connect.py" "${CLIENT_PORTS[$1]}" "${@:2}"; }

# start_ctl I COMMAND...: starts quorumctl in the background; $! is its pid.
start_ctl() { in_background quorumctl --server "unix:$T/$1/sock" "${@:2}"; }

# revive I...: starts these replicas and waits until they serve.
revive()
{
    local i
    for i; do
        start_replica "$i"
    done
    for i; do
        wait_for 20 serves "$i"
    done
}

restart_replica()
{
    stop_replica "$1"
    revive "$1"
}

# moves_on I COUNT: waits until replica I has applied COUNT more entries.
moves_on() { wait_for 60 has_applied "$1" $(($(applied "$1") + $2)); }

# wipe I: kills the replica and removes its data folder.
wipe()
{
    kill_replica "$1"
    rm -r "$T/$1/data"
}

# exits_with STATUS I: waits until replica I exits by itself, with this status.
exits_with()
{
    local status=0
    wait_for 30 has_ended "${PIDS[$2]}"
    wait "${PIDS[$2]}" || status=$?
    unset "PIDS[$2]"
    matches "$status" "$1"
}

# add_member I J: starts the new replica I and adds it through replica J.
add_member()
{
    new_member "$1"
    ctl "$2" members add "$1" "127.0.0.1:${PEER_PORTS[$1]}"
}

# create_texts I COUNT: creates /n1 with "text 1", and so on. Each create is written to the log in a separate group.
create_texts()
{
    local n
    for ((n = 1; n <= $2; n++)); do
        ctl "$1" create "/n$n" "text $n"
    done
}

# fill_tree COUNT [OPTION...]: creates so many files of 100 bytes below /fill, in directories of 1,000.
fill_tree() { "$QUORUMFS_TESTS/bench/bench_native" fill --server "$(servers)" --outstanding 256 --nodes "$@"; }

# create_large I FIRST LAST: creates or rewrites nodes of 1 MiB that do not compress.
create_large()
{
    local i
    head -c 1M /dev/urandom >"$T/data"
    for i in $(seq "$2" "$3"); do
        ctl "$1" create "/$i" - <"$T/data" &>/dev/null || ctl "$1" set "/$i" - <"$T/data"
    done
}

# outrun_the_log: writes more than `log_keep_mib = 16` keeps, until replicas 1 and 2 have compacted their logs. Then
# restarts both, so that neither has old entries in memory.
outrun_the_log()
{
    local i
    head -c 1000000 /dev/urandom >"$T/big"
    ctl_any create /big
    for i in {1..30}; do
        ctl_any set /big - <"$T/big" >/dev/null
    done
    for i in 1 2; do
        wait_for 60 has_logged "$i" event=log_compacted
    done
    restart_replica 1
    restart_replica 2
}

# written_bytes FILE: prints the size of a file without the zeros at its end.
written_bytes() { python3 -ISc 'import sys; print(len(open(sys.argv[1], "rb").read().rstrip(b"\0")))' "$1"; }

# on_small_disk MIB I...: puts the data folder of each replica I on a file system of its own, $T/diskI.
on_small_disk()
{
    local i
    needs_loop_device
    for i in "${@:2}"; do
        mkdir "$T/disk$i"
        truncate -s "$1M" "$T/image$i"
        mkfs.ext4 -q -m 0 "$T/image$i"
        mount -o loop "$T/image$i" "$T/disk$i" || skip "no loop device can be mounted here"
        DISKS+=("$T/disk$i")
        configure "$i" data "$T/disk$i/data"
    done
}

# leave_free I MIB: fills the small disk of replica I until so much is free.
leave_free()
{
    fallocate -l $(($(stat -f -c '%a * %S' "$T/disk$1") - $2 * 1048576)) "$T/disk$1/filler$2"
}

# give_http_ports COUNT: write_configs will give the first COUNT replicas an HTTP port each, ${HTTP[I]}.
give_http_ports()
{
    read -ra HTTP <<<"none $(free_ports "$1")"
    HTTP=("${HTTP[@]/#/127.0.0.1:}")
}
