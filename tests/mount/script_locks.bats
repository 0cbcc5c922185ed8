# shellcheck shell=bats disable=SC2034
# SPDX-License-Identifier: Apache-2.0
#
# The examples of docs/using/script-locks.md, read from that page. cluster/units.bats runs its unit.

load ../lib/mounts
load ../lib/recipes

: "${REPLICAS:=1}"
PAGE=script-locks

setup()
{
    mounts_setup
    PATH=$T/bin:$QUORUMFS_BIN:$PATH
    follow 'The directory' 1
    sync "$A" "$B"
    mkfifo "$T/end"
    recipe 'Taking a lock' 1 | script nightly
    recipe 'Taking a lock' 1 "$B" | script nightly-b
    script backup <<'SCRIPT'
#!/bin/sh
echo run >>"$T/runs"
[ -z "${LASTS:-}" ] || read -r _ <"$T/end"
SCRIPT
}

# Runs the line of the crontab as cron does: with sh, in a new session. GROUP is its process group.
start_by_cron()
{
    local command
    read -r _ _ _ _ _ _ command < <(recipe cron 1)
    LASTS=1 in_background setsid sh -c "exec $T/bin/${command#/usr/local/bin/}"
    GROUP=$!
    wait_for 10 has "$T/runs" run
    sync "$B"
}

@test "the lock of a killed script stays while its job runs, and then a waiting script gets it" {
    start_by_cron
    follow 'Seeing the holder' 1 "$B" | grep "^made .* $(uname -n) $GROUP nightly$"
    kill -9 "$GROUP"
    wait "$GROUP" || true
    in_background setsid sh -c "$(recipe Waiting 1 "$B")"
    local waiter=$!
    wait_for 10 pgrep -P "$waiter" sleep
    run -75 setsid -w nightly-b
    has "$T/runs" run
    echo >"$T/end"
    wait "$waiter"
    has "$T/runs" run run
    wait_for 10 lists "$A/locks"
}

@test "the end of a job whose lock was broken leaves the next holder's lock alone" {
    start_by_cron
    follow 'Breaking a lock' 1 "$B"
    nightly-b # in the group of this test
    kill -- "-$GROUP"
    wait_for 10 is_figure "$A" kept_nodes 0
    sync "$A"
    lists "$A/locks" backup
}

# bats test_tags=large
@test "parentheses hold a lock in a shell with job control" {
    LASTS=1 in_background setsid bash -c "set -m; $(recipe 'Taking a lock' 2); true"
    wait_for 10 has "$T/runs" run
    run -75 setsid -w nightly
    echo >"$T/end"
    wait_for 10 lists "$A/locks"
}

@test "quorumctl runs the job under a lock" {
    recipe 'Without stop_jobs' 1 | sed "s|host1,host2,host3|$(servers)|" | sh -e
    has "$T/runs" run
}
