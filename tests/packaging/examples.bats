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

@test "rolling-restart: nothing runs after a failed barrier" {
    mkdir "$T/failing"
    install /dev/stdin "$T/failing/sync" <<<$'#!/bin/sh\nexit 9'
    PATH=$T/failing:$PATH run -9 rolling-restart.sh "$A/web" 1 'touch "$T/ran"' true
    [ ! -e "$T/ran" ]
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

@test "work-queue: several workers run each job once, in order" {
    local i
    for ((i = 1; i <= 12; i++)); do
        work-queue.sh put "$(mount_of "$i")/jobs" "job $i"
    done
    do_jobs() { work-queue.sh work "$MOUNT/jobs" sh -c 'while read -r job; do echo "$job" >>"$T/done.$0"; done' "$N"; }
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
    run -1 rolling-restart.sh "$A/web" 1 "ln -s $T/local $A/web.failed; false" true
    has "$A/web.failed" "failed at $(uname -n)"
    ln -sf "$T/local" "$A/web.failed"
    run -1 rolling-restart.sh "$A/web" 1 true true
    [[ $output != *secret* ]]
    has "$T/local" secret
}
