# shellcheck shell=bash disable=SC2016
# SPDX-License-Identifier: Apache-2.0
#
# Programs under quorumctl lock, run and elect, for the bats files: `load ../lib/programs` after ../lib/ensemble.
#
#   under lock /l -- sh -c 'touch "$0"; exec sleep 1000' "$T/in";  launcher=$!
#   wait_for 5 test -e "$T/in";  kill -9 "$(keeper_of "$launcher")";  ends_with 137 "$launcher"

# An option for tests of what must happen at once, and not only when the session expires. It outlasts every wait_for.
# shellcheck disable=SC2034 # for the bats files
LONG_SESSION=--session-timeout=600

# under COMMAND ARGUMENT...: runs quorumctl in the background; $! is the launcher. Signals that nohup or bash would
# ignore get their default action, as at a terminal.
under()
{
    in_background env --default-signal=HUP,INT,QUIT "$QUORUMFS_BIN/quorumctl" --server "$(servers)" "$@"
}

# The process that holds the session of a launcher.
keeper_of() { pgrep -P "$1"; }

# The program of a launcher.
program_of() { pgrep -P "$(keeper_of "$1")"; }

# ends_with CODE PID: waits for the process, whose exit status must be CODE.
ends_with()
{
    local status=0
    wait "$2" || status=$?
    [ "$status" -eq "$1" ] && return 0
    echo "ended with $status, not $1" >&2
    return 1
}

is_gone() { ! kill -0 "$1" 2>/dev/null; }

# hold FILE OPTION... -- : starts a lock holder that runs until it is killed, and waits until it has written its pid to
# FILE. $! is the launcher.
hold()
{
    local file=$1
    shift
    under "$@" sh -c 'echo "$$" >"$0"; exec sleep 1000' "$file"
    wait_for 10 test -s "$file"
}

# A program that appends the nanoseconds since 1970 to a file a hundred times a second, without starting a process each time.
# Example: under lock /l "${BEATS[@]}" FILE
BEATS=(bash -c 'exec 9<> <(:); while :; do echo "${EPOCHREALTIME/./}000" >>"$0"; read -r -t 0.01 -u 9; done') # pace

# waiters N [I]: replica I counts N held and waiting locks over all sessions.
waiters()
{
    local ask=(ctl_any)
    [ -z "${2:-}" ] || ask=(ctl "$2")
    [ "$("${ask[@]}" session ls | awk 'NR > 1 { locks += $4 } END { print locks + 0 }')" -eq "$1" ]
}

# max_inside FILE: prints the largest number of concurrent holders, from the lines `in ...` and `out ...`.
max_inside()
{
    awk '$1 == "in" { n++ } $1 == "out" { n-- } n > max { max = n } END { print max + 0 }' "$1"
}

# grows FILE: the numbers in its first column grow strictly, and there is at least one.
grows()
{
    awk '$1 <= last { bad = 1 } { last = $1 } END { exit bad || NR == 0 }' "$1"
}
