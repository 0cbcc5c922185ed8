#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
# shellcheck disable=SC2016,SC2030,SC2031 # inner shells expand these; each test is a subshell
#
# quorumctl once (docs/using/script-locks.md, "Once on any host"). locks/once_schedulers.bats has real schedulers, and promises/once.py the troubles.

load ../lib/mounts
load ../lib/programs
load ../lib/clock

setup()
{
    mounts_setup
    PATH=$QUORUMFS_BIN:$PATH
    ONCE=(quorumctl once --per 1h)
    TICK=$EPOCHSECONDS
    next_tick
    mkfifo "$T/end"
}

# Takes a time zone whose hour has begun one second earlier.
next_tick()
{
    TICK=$((TICK - 1))
    export TZ=XXX0:$((TICK / 60 % 60)):$((TICK % 60))
}

once() { "${ONCE[@]}" "$@"; }

# skips OPTION...: the caller leaves the job to another one, without a word.
skips()
{
    run -75 once "$@"
    [ -z "$output" ]
}

# start_job OPTION...: starts a run that exits with the status that is written to $T/end. $! is the launcher.
start_job()
{
    rm -f "$T/began"
    in_background "${ONCE[@]}" "$@" -- sh -c ': >"$T/began"; read -r status <"$T/end"; exit "$status"' >"$T/out" 2>"$T/said"
    wait_for 30 test -e "$T/began"
}

results() { sync -d "$A" && prints "$*" awk 'NR > 1 { printf "%s%s", blank, $5; blank = " " }' "$A/job"; }

# json_has CONDITION: $output is one object that meets it.
json_has() { jq -se "length == 1 and (.[0] | $1)" <<<"$output"; }

# Mounts /team at $T/k with a key. From now on ONCE is a user who has neither that key nor a network.
become_guest()
{
    needs_root
    needs_namespaces
    install -d -o 1000 "$A/team"
    (umask 077 && ctl 1 key add "host-${BATS_TEST_TMPDIR##*/}" >"$T/k.key")
    mount_with k -o "key=$T/k.key" "$@" "127.0.0.1:${CLIENT_PORTS[1]}/team"
    cp "$QUORUMFS_BIN/quorumctl" "$T"
    GUEST=(unshare --net setpriv --reuid 1000 --regid 1000 --clear-groups "$T/quorumctl")
    ONCE=("${GUEST[@]}" once --per 1h)
}

@test "of all callers of a tick, with and without a mount, one runs the job and the others are quiet" {
    local tick callers caller
    for tick in 1 2 3; do
        next_tick
        callers=()
        for path in "$A/job" "$B/job" "--server=$(servers) /job"; do
            # shellcheck disable=SC2086 # words are wanted
            in_background "${ONCE[@]}" $path -- echo "$tick" >>"$T/ran" 2>&1
            callers+=($!)
        done
        for caller in "${callers[@]}"; do
            wait "$caller" || echo $? >>"$T/statuses"
        done
        skips "$B/job" -- false
    done
    has "$T/ran" 1 2 3
    has "$T/statuses" 75 75 75 75 75 75
    results ok ok ok
    grep "^$(date -u -d "@$TICK" +%FT%TZ) .* $(uname -n)$" "$A/job"
}

@test "a failed job is not repeated, and only a success passes the check" {
    run -1 quorumctl once --check 1h "$B/job"
    run -123 once "$A/job" -- sh -c 'exit 123'
    skips "$B/job" -- echo again
    run -1 quorumctl --json once --check 1h "$B/job"
    json_has '. == {path: "/job", ok: false, last_success: null}'
    next_tick
    once "$A/job" -- true
    run -0 quorumctl once --check 1h "$B/job"
    [[ ${#lines[@]} == 1 && $output == "ok: "*"$(uname -n)"* ]]
    run -0 quorumctl --json once --check 1h "$B/job"
    json_has '.ok and (.last_success | keys) == ["age_seconds", "host", "seconds", "start", "tick", "try"]'
    results exit-123 ok
}

@test "beside an older run, one caller complains, and none waits" {
    start_job "$A/job"
    next_tick
    run -122 --separate-stderr once --json --retries 1 "$B/job" -- echo ran
    json_has '.error == "LOCKED" and (.text | contains("still has the lock"))'
    skips --retries 1 "$B/job" -- echo ran
    echo 0 >"$T/end"
    wait $!
    results ok busy
}

@test "a user without a key runs and checks a job, within the user's permissions" {
    become_guest
    local job="$T/k/my \\job"
    run -1 "${GUEST[@]}" once --check 1h "$job"
    prints ran once "$job" -- echo ran
    skips "$job" -- echo ran
    "${GUEST[@]}" once --check 1h "$job"
    next_tick
    prints ran once --mount "$T/k" '/team/my \job' -- echo ran
    : >"$T/k/roots"
    sync -d "$T/k"
    run -125 once "$T/k/roots" -- false
    [[ $output == *'(ACCESS)' && ! -s $T/k/roots ]]
}

@test "-c gives the whole line to the shell of one host, under the lock" {
    local line='seq 3 | tac >"$M/new" && mv "$M/new" "$M/dump" && echo $0 >>"$T/ran"'
    M=$A SHELL='' prints '' once "$A/job" -c "$line"
    M=$B SHELL='' skips "$B/job" -c "$line"
    sync -d "$B"
    has "$B/dump" 3 2 1
    has "$T/ran" /bin/sh
    SHELL=/bin/bash run -7 quorumctl lock "$A/job" -c '[[ -n $BASH ]] && flock -n -E 7 "$A/job" true'
    next_tick
    run -2 once "$A/job" -c echo ran
    run -2 once "$A/job" -c true -- echo ran
    run -2 once "$A/job" -c true -c true
    run -2 once "$A/job" -c ''
    run -2 once "$A/job" --command true
    run -2 quorumctl once --check 1h "$A/job" -c true
    run -2 quorumctl lock "$A/job" -c echo ran
    results ok
}

# by_cron LINE: prints what cron would mail for the line. JOB stands for a caller of the present tick.
by_cron() { (cd "$T" && setsid -w sh -c "${1/JOB/${ONCE[*]} $B/job -- seq 9}; exit 0" 2>&1 </dev/null); }

@test "a host that skips the job warns of a redirection or a pipe, but not of a log" {
    local line
    prints '' by_cron 'JOB >dump'
    by_cron 'JOB >dump' | grep "warning: .*'>'.*-c.*'>>'"
    by_cron 'JOB | gzip >dump' | grep "warning: .*'|'"
    by_cron 'timeout 1h JOB | gzip >dump' | grep "warning: .*'|'"
    for line in JOB 'JOB >>log' 'JOB >/dev/null' 'JOB 2>&1 | cat' 'JOB >>log 2>&1'; do
        prints '' by_cron "$line"
    done
    # A warning would be in the log.
    by_cron 'exec >mail 2>&1; (JOB 2>>log)'
    by_cron 'exec >mail; rm mail; JOB 2>>log'
    ONCE+=(--json)
    prints '' by_cron 'JOB >>log | cat'
    prints '' by_cron 'JOB >dump'
    [[ ! -s $T/log && ! -s $T/dump ]]
}

# bats file_tags=large

@test "a host that skips the job leaves out what follows '&&', but silently runs what follows ';', and empties the file of '>f 2>&1'" {
    once "$A/job" -- true
    echo precious | tee "$T/old" "$T/older" >"$T/dump"
    prints '' by_cron 'JOB && rm old'
    prints '' by_cron 'JOB; rm older'
    prints '' by_cron 'JOB >dump 2>&1'
    [[ -s $T/old && ! -e $T/older && ! -s $T/dump ]]
}

@test "the journal gets the result of the run that has the tick" {
    run -3 once "$A/job" -- sh -c 'exit 3'
    : >"$T/journal"
    stream=$(stat -c %d:%i "$T/journal")
    JOURNAL_STREAM=$stream once "$A/job" -- true >>"$T/journal" 2>&1 || [ $? = 75 ]
    grep "^<6>.*$(uname -n) has the tick .* (exit-3); .*SuccessExitStatus=75$" "$T/journal"
    JOURNAL_STREAM=$stream prints '' by_cron JOB
}

@test "a week begins on Monday, a month on its first day, and no other period exceeds a day" {
    can_jump || skip "faketime and sanitizers do not go together"
    local start per
    for start in '2028-02-27 23:00' '2028-02-28 01:00' '2028-02-29 23:00' '2028-03-01 01:00'; do
        for per in 7d month; do
            TZ=XXX-9 FAKETIME_DONT_FAKE_MONOTONIC=1 faketime -m "$start" quorumctl once --per "$per" "$A/$per" -- true ||
                [ $? = 75 ]
        done
    done
    sync -d "$A"
    prints 'TICK 2028-02-21T00:00:00 2028-02-28T00:00:00' eval 'cut -d " " -f 1 "$A/7d" | xargs'
    prints 'TICK 2028-02-01T00:00:00 2028-03-01T00:00:00' eval 'cut -d " " -f 1 "$A/month" | xargs'
    for per in 2d 14d 30d months ''; do
        run -2 quorumctl once --per "$per" "$A/job" -- true
    done
}

# start_foreign_work COMMAND...: the user 1000 runs this command around work of the user 1001, as sudo would. Sets CALLER and WORK.
start_foreign_work()
{
    rm -f "$T/work"
    in_background setpriv --reuid 1000 --regid 1000 --clear-groups --inh-caps +setuid --ambient-caps +setuid "$T/quorumctl" "$@" -- \
        sh -c 'setpriv --reuid 1001 sh -c "echo \$\$; exec sleep 1000"; exit' >"$T/work" 2>"$T/said"
    CALLER=$!
    wait_for 30 test -s "$T/work"
    WORK=$(<"$T/work")
}

@test "work of another user is named, and not promised a kill, after a lost session, a signal or the death of the keeper" {
    become_guest -o nolock # The commands lock in sessions of their own then.
    local command status
    for command in once lock elect; do
        start_foreign_work "$command" "$LONG_SESSION" "$T/k/$command"
        case $command in
        once) ctl_any sync && ctl_any session kill "$(ctl_any session ls | awk '$4 == 1 { print $1 }')" && status=123 ;;
        lock) kill -TERM "$CALLER" && status=143 ;;
        elect) kill -KILL "$(keeper_of "$CALLER")" && status=125 ;;
        esac
        wait_for 30 grep "may not stop the process $WORK (.*root's own crontab or unit" "$T/said" || { cat "$T/said" && kill "$WORK" && false; }
        kill "$WORK"
        ends_with "$status" "$CALLER"
        run -1 grep 'are killed' "$T/said"
    done
}

@test "a loser names the winner at a terminal" {
    once "$A/job" -- true
    script -qec "${ONCE[*]} $B/job -- false" /dev/null </dev/null | grep "$(uname -n) has the tick"
}

@test "with closed standard descriptors, it keeps the job's status, and lost output is still a failure" {
    run -7 sh -c '"$@" <&- >&- 2>&-' - "${ONCE[@]}" "$A/job" -- sh -c 'exit 7'
    results exit-7
    run -1 sh -c 'quorumctl get "$A/job" >&-'
}

@test "it works through a link, with a key for one directory or without root, and in a mount without a key over TCP" {
    become_guest
    chmod 777 "$A/team"
    ln -s job "$A/team/link"
    install -o 1000 -m 666 /dev/null "$A/team/job"
    install -m 600 /dev/null "$T/confined.key"
    mount_with_key confined --path /team
    install -m 600 /dev/null "$T/rootless.key"
    mount_with_key rootless --no-root
    mount_with plain "127.0.0.1:${CLIENT_PORTS[1]}"
    for path in "$T"/{k,confined,rootless/team,plain/team}/link; do
        next_tick
        prints ran quorumctl once --per 1h "$path" -- echo ran
        next_tick
        prints ran as 1000 "$T/quorumctl" once --per 1h "$path" -- echo ran
        skips "$T/k/job" -- echo ran
    done
}

@test "retries wait, run in turn until one succeeds, and the rest leave no line" {
    local retries=() first
    start_job --retries 3 "$A/job"
    first=$!
    for _ in 1 2 3; do
        in_background "${ONCE[@]}" --retries 3 "$B/job" -- sh -c 'echo run >>"$T/ran"; ! mkdir "$T/failed"'
        retries+=($!)
        wait_for 30 waiters $((${#retries[@]} + 1))
    done
    skips --retries 3 "$B/job" -- false
    echo 7 >"$T/end"
    ends_with 7 "$first"
    ends_with 1 "${retries[0]}"
    ends_with 0 "${retries[1]}"
    ends_with 75 "${retries[2]}"
    has "$T/ran" run run
    results exit-7 exit-1 ok
}

@test "a retry takes over from a run that dies, and says that it is lost" {
    start_job --retries 1 "$A/job"
    local first=$!
    in_background "${ONCE[@]}" --json --retries 1 "$B/job" -- true >"$T/warned"
    wait_for 30 waiters 2
    kill -9 "$(keeper_of "$first")"
    wait $!
    ends_with 125 "$first"
    output=$(<"$T/warned") json_has '.warning and (.text | contains("is lost"))'
    results lost ok
}

@test "a retry takes over from a host that has died with only a claim" {
    once "$A/job" -- true
    sync -d "$A"
    sed -i 's/ ok / claimed /' "$A/job"
    prints ran once --server "$(servers)" --retries 1 /job -- echo ran
    results lost ok
}

@test "a run that loses its session is stopped, and the next one marks it" {
    LSAN_OPTIONS=detect_leaks=0 start_job --json "$A/job" # The mount would kill the child of the leak check as a part of the job.
    ctl_any sync
    ctl_any session kill "$(ctl_any session ls | awk '$4 == 1 { print $1 }')"
    ends_with 123 $!
    output=$(<"$T/out") json_has '.error == "LOCK_LOST"'
    next_tick
    run -0 once "$B/job" -- true
    [[ $output == *'is lost'* ]]
    results lost ok
}

@test "what is no record is refused with an object, and stays as it is" {
    echo precious >"$A/text"
    head -c 100000 /dev/zero | tr '\0' '\n' >"$A/large"
    mkdir "$A/dir"
    echo 'create -e /ephemeral' >"$A/.quorumfs/ctl"
    for name in text large dir ephemeral; do
        run -125 --separate-stderr once --json "$A/$name" -- echo ran
        json_has '.text | contains("no record")'
        run -125 quorumctl once --check 1h "$A/$name"
    done
    sync -d "$A"
    has "$A/text" precious
}

@test "a missing directory, program or key, and a job's lock give an object too" {
    run -125 --separate-stderr once --json "$A/missing/job" -- true
    json_has '.error == "NO_NODE"'
    run -127 --separate-stderr once --json "$A/job" -- /missing
    json_has '.error == "NO_NODE"'
    results exit-127
    run -125 --separate-stderr once --json --key "$T/missing" "$A/job" -- true
    json_has '.text | contains("missing")'
    run -75 --separate-stderr once --json --session-timeout 10 "$A/job" -- true
    json_has .warning
    quorumctl create --lifetime lock "$A/locks"
    sync -d "$A"
    mkdir "$A/locks/job"
    run -122 --separate-stderr once --json "$A/locks/job" -- true
    json_has '.error == "BUSY"'
}

@test "a result that cannot be recorded gives a warning, and keeps the job's status" {
    run -7 --separate-stderr once --json "$A/job" -- sh -c 'echo precious >"$A/job"; exit 7'
    json_has '.warning and (.text | contains("cannot record"))'
    has "$A/job" precious
}

@test "without room for the claim, and in a bind mount of a subdirectory, a user's job fails aloud" {
    become_guest
    install -d -o 1000 "$T/k/sub"
    mount_other bound --bind "$T/k/sub"
    fails_with 'bind the whole mount' once "$T/bound/job" -- true
    run -1 "${GUEST[@]}" once --check 1h "$T/bound/job"
    ctl 1 quota --bytes 50 /team
    run -125 once "$T/k/sub/job" -- false
    [[ $output == *'(QUOTA)' ]]
}

@test "in an outage no job starts, the check tells what it can, and a patient caller runs afterwards" {
    start_job --timeout 10 --server "$(servers)" "$LONG_SESSION" /job
    local first=$!
    become_guest
    once "$T/k/job" -- true
    next_tick
    kill_replica 2
    kill_replica 3
    echo 7 >"$T/end"
    ends_with 7 "$first"
    contains "$T/said" 'cannot record'
    in_background "${ONCE[@]}" "$T/k/job" -- echo ran >"$T/ran"
    local patient=$!
    run -125 --separate-stderr once --json --timeout 1 "$T/k/job" -- echo ran
    json_has '.error == "TIMEOUT"'
    quorumctl once --check 1h "$A/team/job"
    run -125 quorumctl --timeout 1 once --check 1h "$A/job"
    run -125 "${GUEST[@]}" --timeout 1 once --check 1h "$T/k/other"
    start_replica 2
    wait "$patient"
    has "$T/ran" ran
}

@test "a host whose clock is a year ahead stops no later tick, and dates its run correctly" {
    can_jump || skip "faketime and sanitizers do not go together"
    FAKETIME_DONT_FAKE_MONOTONIC=1 faketime -m -f +365d "${ONCE[@]}" "$A/job" -- true
    quorumctl once --check 1h "$B/job"
    prints ran once "$B/job" -- echo ran
}
