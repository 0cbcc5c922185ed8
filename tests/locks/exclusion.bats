# SPDX-License-Identifier: Apache-2.0
#
# A counter that is incremented under each kind of lock stays exact while holders and leaders are killed, and no waiter
# waits long for a dead holder. See counter.c. The long form:
#
#   ROUNDS=10000 PROGRAM_ROUNDS=10000 EVERY=300 ONLY=locks/exclusion make mount-tests
#
# bats file_tags=large

load ../lib/mounts

: "${ROUNDS:=100}"        # for each kind of lock
: "${PROGRAM_ROUNDS:=30}" # for the kinds that start a program in each round
: "${EVERY:=100}"         # rounds between two kills of the leader

setup()
{
    mounts_setup
    : >"$A/lock"
    printf '%020d %020d\n' 0 0 >"$A/counter"
    wait_for 5 test -s "$B/counter"
    : >"$T/outages"
}

uptime_now() { cut -d ' ' -f 1 /proc/uptime; }

# Kills the leader, waits for a new one, and restarts the old one. Records the time without a leader.
record_outage()
{
    local old from
    old=$(leader)
    from=$(uptime_now)
    kill_replica "$old"
    wait_for 10 has_leader_but "$old"
    echo "$from $(uptime_now)" >>"$T/outages"
    start_replica "$old"
    wait_for 20 serves "$old"
}

# count KIND ROUNDS: runs the counter program with this kind of lock, and injects faults meanwhile.
count()
{
    local line changes=0 pid every=$(($2 < 3 * EVERY ? $2 / 3 : EVERY))
    mkfifo "$T/told"
    # Run in a new session. Otherwise, when a worker is killed, an outside process would adopt its mkdir child and be
    # taken for the parent that owns the lock.
    (cd "$T" && exec setsid "$QUORUMFS_TESTS/locks/counter" "$1" "$2" "$every" $((1000 + BUSY_MS)) "$A" "$B") \
        >"$T/told" </dev/null 3>&- 8>&- &
    pid=$!
    OTHERS+=("$pid")
    while read -r line; do
        if [[ $line == progress* ]]; then
            record_outage
            changes=$((changes + 1))
        else
            echo "# $line, $changes leaders killed" >&3
        fi
    done <"$T/told"
    wait "$pid"
    [ "$changes" -ge $(($2 / every - 1)) ]
    sync "$B/counter"
    [ "$(cut -d ' ' -f 1 "$B/counter")" = "$(printf %020d "$2")" ]
}

@test "flock: a counter of eight processes stays exact while they and the leaders are killed" {
    count flock "$ROUNDS"
}

@test "fcntl: a counter of eight processes stays exact while they and the leaders are killed" {
    count fcntl "$ROUNDS"
}

@test "mkdir with lifetime parent: a counter of eight processes stays exact while they are killed" {
    mkdir "$A/locks"
    set_znode "$A/locks" lifetime parent
    wait_for 5 test -d "$B/locks"
    count mkdir "$PROGRAM_ROUNDS"
}

@test "quorumctl lock: a counter of eight processes stays exact while they and the leaders are killed" {
    export QUORUMCTL=$QUORUMFS_BIN/quorumctl SERVERS
    SERVERS=$(servers)
    count ctl "$PROGRAM_ROUNDS"
}
