# SPDX-License-Identifier: Apache-2.0
#
# The scripts of packaging/examples keep the promises of their head comments, on two mounts through two replicas.
#
# bats file_tags=large

load ../lib/mounts
load ../lib/programs

setup()
{
    mounts_setup
    PATH="$(cd "$BATS_TEST_DIRNAME/../../packaging/examples" && pwd):$QUORUMFS_BIN:$PATH"
}

# run_all N COMMAND...: runs N copies of the command at once, and fails if one fails. Each copy finds its mount in
# $MOUNT and its number in $N.
run_all()
{
    local n=$1 i pids=()
    shift
    for ((i = 1; i <= n; i++)); do
        MOUNT=$(mount_of "$i") N=$i in_background "$@"
        pids+=($!)
    done
    wait_all "${pids[@]}"
}

# kill_tree PID: kills the process and all its descendants, as if at the same moment.
kill_tree()
{
    local child
    kill -STOP "$1"
    for child in $(pgrep -P "$1"); do
        kill_tree "$child"
    done
    kill -9 "$1"
}

@test "cron-once: each minute's job runs on one host, and runs again if that host dies" {
    mkdir "$A/cron"
    wait_for 5 test -d "$B/cron"
    job() { MINUTE=$1 cron-once.sh "$MOUNT/cron/job" sh -c 'echo "$0" >>"$T/ran"' "$1"; }
    run_all 4 job 2026-01-01T03:00Z
    run_all 4 job 2026-01-01T03:01Z
    # A late host finds that the job of this minute is done.
    MOUNT=$B job 2026-01-01T03:00Z
    has "$T/ran" 2026-01-01T03:0{0,1}Z
    # The running host is killed during the job, and a waiting host takes over.
    MINUTE=2026-01-01T03:02Z in_background cron-once.sh "$A/cron/job" \
        sh -c 'echo began >>"$T/ran"; exec sleep 1000'
    local first=$!
    wait_for 10 grep -q began "$T/ran"
    MOUNT=$B in_background job 2026-01-01T03:02Z
    local second=$!
    wait_for 10 waiters 2
    kill -9 "$first"
    ends_with 0 "$second"
    [ "$(tail -n 2 "$T/ran")" = "$(printf 'began\n2026-01-01T03:02Z')" ]
    # The next host retries a failed job.
    MINUTE=2026-01-01T03:03Z run ! cron-once.sh "$A/cron/job" false
    MOUNT=$B job 2026-01-01T03:03Z
    [ "$(tail -n 1 "$T/ran")" = 2026-01-01T03:03Z ]
}

@test "cron-once: it refuses other data and a minute far ahead, unless MINUTE is set" {
    local text
    for text in precious 1 $'2020-01-01T03:00Z\nmore' "$(date -u -d '25 hours' +%FT%RZ)"; do
        echo "$text" >"$A/job"
        fails_with "cron-once.sh: $A/job: it" cron-once.sh "$A/job" touch "$T/ran"
        has "$A/job" "$text"
    done
    date -u -d '23 hours' +%FT%RZ >"$A/job"
    cron-once.sh "$A/job" touch "$T/ran"
    [ ! -e "$T/ran" ]
    echo 2020-01-01T03:00Z >"$A/job"
    prints ran cron-once.sh "$A/job" echo ran
    echo week-1 >"$A/job"
    MINUTE=week-2 prints ran cron-once.sh "$A/job" echo ran
}

@test "cron-once and rolling-restart: nothing runs after a failed barrier" {
    mkdir "$T/failing"
    install /dev/stdin "$T/failing/sync" <<<$'#!/bin/sh\nexit 9'
    PATH=$T/failing:$PATH run -9 cron-once.sh "$A/job" touch "$T/ran"
    PATH=$T/failing:$PATH run -9 rolling-restart.sh "$A/web" 1 'touch "$T/ran"' true
    [ ! -e "$T/ran" ]
}

@test "cron-once: it finds the archive's quorumctl with the PATH of cron" {
    prints ran unshare --mount sh -ec 'mount --bind "$QUORUMFS_BIN" /usr/local/bin; exec env -i PATH=/usr/bin:/bin "$@"' - \
        "$(command -v cron-once.sh)" "$A/job" echo ran
}

@test "rolling-restart: N hosts restart at once, and none follows a host that does not come up" {
    mkdir "$A/restart"
    wait_for 5 test -d "$B/restart"
    roll()
    {
        PATIENCE=1 rolling-restart.sh "$MOUNT/restart/web" 2 'echo in >>"$T/turns"
            until [ "$(grep -c in "$T/turns")" -ge 2 ]; do sleep 0.02; done
            sleep 0.2 # duration: lets a third host begin, if it can' \
            'echo out >>"$T/turns"'
    }
    run_all 6 roll
    [ "$(max_inside "$T/turns")" -eq 2 ]
    [ "$(grep -c in "$T/turns")" -eq 6 ]
    # A host that is killed during its turn does not stop the others.
    in_background rolling-restart.sh "$A/restart/web" 2 'touch "$T/began"; exec sleep 1000' true
    wait_for 10 test -e "$T/began"
    kill -9 $!
    run_all 2 roll
    # If one host does not come up again, the other hosts do not restart.
    PATIENCE=1 run ! rolling-restart.sh "$A/restart/web" 2 true false
    : >"$T/turns"
    MOUNT=$B run ! roll
    [ ! -s "$T/turns" ]
    rm "$A/restart/web.failed"
    run_all 2 roll
}

# has_services NAME...: true if both mounts list these services, each with its address.
has_services()
{
    local mount name
    for mount in "$A" "$B"; do
        lists "$mount/services" "$@" || return 1
        for name in "$@"; do
            has "$mount/services/$name" "$name:80" || return 1
        done
    done
}

@test "service-register: an entry lives as long as its service" {
    local one two
    in_background service-register.sh "$A/services" one one:80 sleep 1000
    one=$!
    wait_for 10 has_services one
    in_background service-register.sh "$B/services" two two:80 sleep 1000
    two=$!
    wait_for 10 has_services one two
    # A second service cannot take the same name.
    run ! service-register.sh "$B/services" one other true
    has_services one two
    kill -9 "$one"
    wait_for 2 has_services two
    kill "$two"
    wait_for 2 has_services
    # An entry that is free can be taken again.
    in_background service-register.sh "$B/services" one one:80 sleep 1000
    wait_for 10 has_services one
    # The entry is also removed when its mount dies.
    kill_mount b
    wait_for 40 test ! -e "$A/services/one"
}

@test "config-reload: each good configuration is installed, and no bad one" {
    echo 'port=1' >"$A/conf"
    in_background config-reload.sh "$B/conf" "$T/conf" 'grep -q ^port= "$QUORUMFS_FILE"' \
        'cat "$TARGET" >>"$T/loaded"'
    wait_for 10 grep -q port=1 "$T/loaded"
    chown 1:2 "$T/conf"
    chmod 640 "$T/conf"
    echo 'nonsense' >"$A/conf"
    echo 'port=2' >"$B/conf"
    wait_for 10 grep -q port=2 "$T/loaded"
    echo 'more nonsense' >"$A/conf"
    kill_replica "$(leader)"
    wait_for 10 leader
    echo 'port=3' >"$A/conf"
    wait_for 10 grep -q port=3 "$T/loaded"
    has "$T/conf" port=3
    [ "$(stat -c '%u:%g %a' "$T/conf")" = '1:2 640' ]
    [ "$(grep -c nonsense "$T/loaded")" -eq 0 ]
}

# leads NAME: the most recent leader has this name.
leads() { [ "$(tail -n 1 "$T/leaders" | cut -d ' ' -f 2)" = "$1" ]; }

@test "leader: when the leader is killed, the next candidate leads with a higher fence" {
    local run='echo "$QUORUMFS_FENCE $0" >>"$T/leaders"; exec sleep 1000' one two
    in_background leader.sh "$A/election" sh -c "$run" one
    one=$!
    wait_for 10 leads one
    in_background leader.sh "$B/election" sh -c "$run" two
    two=$!
    wait_for 10 waiters 2
    kill_tree "$one"
    wait_for 40 leads two # The session of the first one lasts for 13 s.
    grows "$T/leaders"
    [ "$(cat "$A/election/fence")" = "$(tail -n 1 "$T/leaders" | cut -d ' ' -f 1)" ]
    # A service that ends is started again.
    kill_service "$two"
    wait_for 15 prints 3 grep -c . "$T/leaders"
    grows "$T/leaders"
    kill "$two"
    ends_with 0 "$two"
    run -1 ctl_any elect /election
}

# Kills the service that was started by the leader.sh with this pid.
kill_service() { kill -9 "$(program_of "$(pgrep -P "$1")")"; }

@test "work-queue: several workers run each job once, in order" {
    local i
    for ((i = 1; i <= 12; i++)); do
        work-queue.sh put "$(mount_of "$i")/jobs" "job $i"
    done
    do_jobs() { work-queue.sh work "$MOUNT/jobs" sh -c 'cat >>"$T/done.$0"; echo >>"$T/done.$0"' "$N"; }
    run_all 4 do_jobs
    [ "$(cat "$T"/done.* | sort -k 2 -n)" = "$(seq -f 'job %g' 12)" ]
    for i in "$T"/done.*; do
        sort -c -k 2 -n "$i"
    done
    sync -d "$A"
    lists "$A/jobs"
}

@test "work-queue: the job of a dead worker runs again, and a failed job stays queued" {
    work-queue.sh put "$A/jobs" hard
    wait_for 5 test -e "$B/jobs"
    in_background work-queue.sh work "$A/jobs" sh -c 'cat >"$T/began"; exec sleep 1000'
    local worker=$! command
    wait_for 10 grep -q hard "$T/began"
    # No other worker gets the job while its command runs, even after the job's worker is killed.
    command=$(pgrep -P "$worker")
    work-queue.sh work "$B/jobs" sh -c 'touch "$T/twice"'
    kill -9 "$worker"
    work-queue.sh work "$B/jobs" sh -c 'touch "$T/twice"'
    [ ! -e "$T/twice" ]
    kill -9 "$command"
    is_free() { flock --nonblock "$B"/jobs/job-* true; }
    wait_for 2 is_free
    # The job fails once, then succeeds.
    run ! work-queue.sh work "$B/jobs" false
    sync -d "$A"
    lists "$A/jobs" job-0000000000
    work-queue.sh work "$B/jobs" sh -c 'cat >"$T/did"'
    has "$T/did" hard
    lists "$B/jobs"
    # A waiting worker runs new jobs.
    in_background quorumctl watch --exec "work-queue.sh work '$B/jobs' sh -c 'cat >>\"\$T/later\"'" "$B/jobs"
    work-queue.sh put "$A/jobs" later
    wait_for 10 grep -q later "$T/later"
}

@test "no example follows a link in the tree to a local file, even if the link appears while it runs" {
    echo secret >"$T/local"
    fails_with 'symbolic link' cron-once.sh "$A/job" ln -sf "$T/local" "$A/job"
    run -1 rolling-restart.sh "$A/web" 1 "ln -s $T/local $A/web.failed; false" true
    has "$A/web.failed" "failed at $(uname -n)"
    ln -sf "$T/local" "$A/web.failed"
    run -1 rolling-restart.sh "$A/web" 1 true true
    [[ $output != *secret* ]]
    mkdir "$A/election" "$A/services"
    ln -s /dev/null "$A/services/one"
    fails_with 'not a regular file' service-register.sh "$A/services" one data true
    ln -s "$T/local" "$A/election/fence"
    in_background leader.sh "$A/election" sh -c 'touch "$T/leads"; exec sleep 1000'
    wait_for 20 test -e "$T/leads"
    kill $!
    ends_with 0 $!
    has "$T/local" secret
}
