# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Clients whose history is checked when they end, for the bats files: `load ../lib/history` after ../lib/ensemble. See
# tests/cluster/history.c.
#
#   start_history 60 --clients 6;  kill_replica 2;  stop_history;  [ "$(value gap_ms)" -lt 1000 ]

# start_history SECONDS OPTION...: starts six clients in the background and waits until they run. They connect to the
# replicas in turn, or to HISTORY_SERVERS. Their output goes to $T/history.
start_history()
{
    local seconds=$1
    shift
    in_background "$QUORUMFS_TESTS/cluster/history" --server "${HISTORY_SERVERS:-$(servers)}" \
        --seconds "$seconds" "$@" >"$T/history" 2>&1
    HISTORY_PID=$!
    wait_for 20 grep -q began "$T/history"
    HISTORY_END=$((${EPOCHREALTIME/./} / 1000 + seconds * 1000))
}

# history_lasts [MS]: the clients will run for at least MS more milliseconds.
history_lasts() { [ $((${EPOCHREALTIME/./} / 1000 + ${1:-0})) -lt "$HISTORY_END" ]; }

# Stops the clients early and checks their history.
stop_history()
{
    kill "$HISTORY_PID" 2>/dev/null || true
    end_history
}

# Waits for the clients and checks the rules that hold under any fault: the history is linearizable, nothing is lost or
# repeated, and no live session has expired. A nearly empty history fails, because it proves nothing.
end_history()
{
    local status=0
    wait "$HISTORY_PID" || status=$?
    cat "$T/history"
    [ $status -eq 0 ] && [ "$(value lost)" -eq 0 ]
}

# Prints one figure of the finished history.
value() { [[ $(<"$T/history") =~ (^|[[:space:]])$1=([^[:space:]]*) ]] && echo "${BASH_REMATCH[2]}"; }

# no_gap MS: at most MS passed between two acknowledged writes. Not checked under sanitizers, which are slow.
no_gap()
{
    echo "longest gap $(value gap_ms) ms of $1"
    [ -n "${QUORUMFS_SAN:-}" ] || [ "$(value gap_ms)" -le $(($1 + BUSY_MS)) ]
}
