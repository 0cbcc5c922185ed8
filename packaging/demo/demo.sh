# shellcheck shell=sh
# SPDX-License-Identifier: Apache-2.0
#
# Functions for up.sh and down.sh. A "part" is a replica (1, 2 or 3) or a mount (a or b). The files of replica 1 are in
# $RUN/1, and those of a mount are beside its mount point. The pid and the start time of each part's process are
# recorded, so that a reused pid is never mistaken for that process.

# The command to which the user adds `up` or `down`.
: "${DEMO_COMMAND:=make}"

fail()
{
    echo "$DEMO_COMMAND up: $1" >&2
    exit 1
}

file_of()
{
    case $1 in
    [123]) printf '%s/%s/%s' "$RUN" "$1" "$2" ;;
    *) printf '%s/%s.%s' "$RUN" "$1" "$2" ;;
    esac
}

# Prints the start time of a process in clock ticks. Prints nothing if the process does not exist or is a zombie.
started()
{
    # The name, which may hold blanks, ends at the last parenthesis.
    sed -n 's/.*) \([^Z]\)/\1/p' "/proc/$1/stat" 2>/dev/null | cut -d ' ' -f 20
}

is_running()
{
    pid_file=$(file_of "$1" pid)
    [ -s "$pid_file" ] || return 1
    pid=$(sed -n 1p "$pid_file")
    # The start time is empty if the process had already exited when it was recorded.
    begun=$(sed -n 1p "$(file_of "$1" started)")
    [ -n "$pid" ] && [ -n "$begun" ] && [ "$(started "$pid")" = "$begun" ]
}

is_mounted()
{
    # Search /proc/mounts, which uses octal escapes. Accessing the mount itself might hang.
    point=$(printf '%s/%s' "$RUN" "$1" | sed 's/\\/\\134/g; s/ /\\040/g; s/\t/\\011/g')
    cut -d ' ' -f 2,3 /proc/mounts | grep -qxF "$point fuse.quorumfs"
}

# Some builds of busybox have no flock.
lock() { ! command -v flock >/dev/null || flock "$@"; }

# Makes RUN, which must exist, an absolute path. Waits until no other `make up` or `make down` is using it.
enter_run()
{
    RUN=$(cd "$RUN" && pwd)
    exec 9>"$RUN/lock"
    lock 9
}

# start PART COMMAND...: runs the command in the background, in its own session.
start()
{
    part=$1
    shift
    setsid "$@" >>"$(file_of "$part" log)" 2>&1 </dev/null 9>&- &
    echo $! >"$(file_of "$part" pid)"
    started $! >"$(file_of "$part" started)"
}

# wait_until PART COMMAND...: waits up to a minute for the command to succeed, as long as that part
# and the replicas are running.
wait_until()
{
    awaited=$1
    shift
    last=$(($(date +%s) + 60))
    until "$@" >/dev/null 2>&1; do
        for needed in 1 2 3 "$awaited"; do
            is_running "$needed" || did_not_come_up "$needed"
        done
        [ "$(date +%s)" -lt "$last" ] || did_not_come_up "$awaited"
        sleep 0.05
    done
}

did_not_come_up()
{
    tail -n 3 "$(file_of "$1" log)" >&2
    case $1 in
    [123]) fail "replica $1 did not come up; its log is $(file_of "$1" log)" ;;
    *) fail "the mount $RUN/$1 did not come up; its log is $(file_of "$1" log)" ;;
    esac
}

# Sends SIGTERM, then SIGKILL after 5 s, and gives up after 10 s.
stop()
{
    pid=$(sed -n 1p "$(file_of "$1" pid)")
    kill "$pid" 2>/dev/null || return 0
    tries=0
    while is_running "$1"; do
        tries=$((tries + 1))
        if [ "$tries" -eq 100 ]; then
            kill -9 "$pid" 2>/dev/null || return 0
        elif [ "$tries" -eq 200 ]; then
            echo "process $pid did not exit" >&2
            return 1
        fi
        sleep 0.05
    done
}
