# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# The start of each script in tests/bench, which sources this file from the top folder. Creates the folder $T, and ends
# all processes with the script. Has helpers for lines of key=value, for the cost of processes, and for loads.

. tests/lib/ensemble.bash
: "${QUORUMFS_TESTS:?}"
exec 3>/dev/null # The test libraries close descriptor 3 of bats in their children, so it must exist.

finish() { BATS_TEST_COMPLETED=1 ensemble_teardown; }

# Ends all processes, and continues in a new folder.
start_over()
{
    finish
    ensemble_setup
}

ensemble_setup
trap finish EXIT

# ---- figures, from standard input ----

# all_values KEY, value KEY: print all values of the key in lines of key=value, or its last one.
all_values() { tr ' ' '\n' | sed -n "s/^$1=//p"; }
value() { all_values "$1" | tail -n 1; }

median() { sort -g | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'; }
median_of() { all_values "$1" | median; }

ratio() { awk -v a="$1" -v b="$2" 'BEGIN { if (b > 0) printf "%.1f", a / b; else printf "-" }'; }

# ---- processes ----

# mib FIELD PID: prints a memory figure of the process, such as VmRSS.
mib() { awk -v field="$1:" '$1 == field { printf "%d", $2 / 1024 }' "/proc/$2/status"; }

# rss_kib PID..., cpu_ticks PID...: print the sum of their memory, or of their processor time in hundredths of a second.
rss_kib() { printf '/proc/%s/status\n' "$@" | xargs cat | awk '/^VmRSS/ { sum += $2 } END { printf "%d\n", sum }'; }
cpu_ticks() { printf '/proc/%s/stat\n' "$@" | xargs cat | awk '{ sum += $14 + $15 } END { printf "%d\n", sum }'; }

# cost COMMAND...: prints its seconds, its processor seconds and its peak memory in MiB. Its output goes to stderr.
cost()
{
    python3 - "$@" <<'PYTHON'
import os, subprocess, sys, time
begin = time.monotonic()
_, status, used = os.wait4(subprocess.Popen(sys.argv[1:], stdout=sys.stderr).pid, 0)
print(f'{time.monotonic() - begin:.1f} {used.ru_utime + used.ru_stime:.1f} {used.ru_maxrss // 1024}')
sys.exit(status != 0)
PYTHON
}

# ---- loads ----

native() { "$QUORUMFS_TESTS/bench/bench_native" "$@"; }

# Prints the client addresses of the replicas, with commas.
all_addresses() { printf '127.0.0.1:%d\n' "${CLIENT_PORTS[@]:1}" | paste -s -d ,; }

# leader_first ADDRESSES LEADER: prints the same addresses, with the leader's (counted from 1) first.
leader_first() { tr , '\n' <<<"$1" | awk -v n="$2" '{ print NR != n, $0 }' | sort -s -k 1,1 | cut -c 3- | paste -s -d ,; }

client_addresses() { leader_first "$(all_addresses)" "$(leader)"; }

# add_key NAME: adds a key to the ensemble, and writes it to $T/NAME.key.
add_key()
{
    wait_for 20 ctl 1 key ls
    ctl 1 key add "$1" >"$T/$1.key"
}

# run_load ADDRESSES "PIDS" REQUEST:IN-FLIGHT OPTION...: runs bench_zookeeper and prints its result line. The number of
# sessions is the square root of IN-FLIGHT, so 64 means 8 sessions with 8 requests each. The sessions are spread over
# all servers. A single session uses the first address. Fails if a request has failed.
run_load()
{
    local sessions
    sessions=$(awk -v count="${3#*:}" 'BEGIN { print int(sqrt(count)) }')
    "$QUORUMFS_TESTS/bench/bench_zookeeper" --server "$1" --pids "${2// /,}" --nodes 1000 --folders 128 \
        --sessions "$sessions" --in-flight $((${3#*:} / sessions)) "${@:4}" "${3%:*}" | grep '^what=.* errors=0$'
}

# begin ARGUMENT...: starts the program $LOAD, which waits for a line from `go`. Its output is in $T/said.
begin()
{
    rm -f "$T/go"
    mkfifo "$T/go"
    : >"$T/said"
    "$LOAD" "$@" <"$T/go" >"$T/said" 3>&- 8>&- &
    LOAD_PID=$!
    OTHERS+=($!)
    exec 9>"$T/go"
}

go()
{
    echo >&9
    exec 9>&-
    wait "$LOAD_PID"
}

# said WORD: the load has printed a line that starts with the word. said_of WORD KEY prints a value of that line.
said() { grep -q "^$1 " "$T/said"; }
said_of() { grep "^$1 " "$T/said" | value "$2"; }
