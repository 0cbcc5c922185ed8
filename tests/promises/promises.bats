#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The promises of README.md as one random test; the head of run.py explains it. `make soak` runs it for 30 minutes.
#
#   SUBJECTS='names watchers' make soak-promises SEED=n SECONDS=60
#
# With MIRROR=1 the host `far` has a mirror of the whole tree. PUBLISH_AFTER=SECONDS gives all mounts that option.

load ../lib/ensemble

: "${SEED:=$((RANDOM * 32768 + RANDOM))}" "${PROMISE_SECONDS:=30}"

setup() { ensemble_setup; }
teardown() { ensemble_teardown; }

# Fails if a promise is broken. $T/result then says which.
keeps_promises()
{
    needs_fuse
    write_configs 3
    chmod 755 "$T"
    # The test unmounts these itself, unless it is killed.
    MOUNTS+=(near far container user cut kept arrivals holders hasty mirrored crashing first second blind healthy w{0..3})
    # Mounts send signals, so the test has a pid namespace of its own. The inner shell collects its orphans.
    # shellcheck disable=SC2016,SC2086 # to be expanded by that shell; words are wanted
    T=$T PYTHONPATH=$BATS_TEST_DIRNAME/../lib unshare --pid --fork --mount-proc --kill-child sh -c '"$@"; exit' sh \
        python3 -B "$BATS_TEST_DIRNAME/run.py" "$SEED" "$PROMISE_SECONDS" ${SUBJECTS:-} 3>&- 8>&- >"$T/result"
}

expect_promises()
{
    keeps_promises || { cat "$T/result"; false; }
    sed 's/^/# /' "$T/result" >&3
}

# finds_plant NAME TEXT: with this bug of forgetful_mount.c or forgetful_replica.c, the run fails, and says TEXT.
finds_plant()
{
    mkdir "$T/bin"
    ln -s "$QUORUMFS_BIN"/quorumctl "$T/bin"
    ln -s "$QUORUMFS_TESTS/promises/forgetful_replica" "$T/bin/quorumd"
    ln -s "$QUORUMFS_TESTS/promises/forgetful_mount" "$T/bin/quorumfs"
    PLANT=$1 QUORUMFS_BIN=$T/bin keeps_promises && return 1
    grep "$2" "$T/result" || { cat "$T/result" && false; }
}

@test "programs get the promises of the README while links, replicas and mounts fail" {
    expect_promises
}

# bats test_tags=large
@test "two jobs never run under one lock, in each kind of trouble" {
    SUBJECTS=jobs JOB_TROUBLES=8 PROMISE_SECONDS=1 expect_promises
}

# bats test_tags=large
@test "each tick runs once, or one of its callers fails, in each kind of trouble" {
    SUBJECTS=once ONCE_TROUBLES=all PROMISE_SECONDS=1 expect_promises
}

# bats test_tags=large
@test "nothing that a job wrote outlives its lock, and no write is lost without an error" {
    SUBJECTS=data PROMISE_SECONDS=1 expect_promises
}

# bats test_tags=large
@test "they hold with the option name_cache" {
    QUORUMFS_NAME_CACHE=eager PROMISE_SECONDS=20 expect_promises
}

# bats test_tags=large
@test "a mount that forgets to recall a missing name breaks them" {
    QUORUMFS_NAME_CACHE=eager SUBJECTS=missing PROMISE_SECONDS=120 finds_plant missing-name 'is still missing after'
}

# bats test_tags=large
@test "each write is stored exactly once and none passes a lost lock, in each kind of outage and cut" {
    SUBJECTS=kept KEPT_TROUBLES=all PROMISE_SECONDS=1 expect_promises
}

# bats test_tags=large
@test "a mount that repeats a change as a new one breaks them" {
    SUBJECTS=kept PROMISE_SECONDS=1 finds_plant first-try 'is not stored exactly once'
}

# bats test_tags=large
@test "a mount that keeps the changes of a lock's holder breaks them" {
    SUBJECTS=kept PROMISE_SECONDS=1 finds_plant fence 'has passed a lost lock'
}

# bats test_tags=large
@test "no marker passes the data of an exit and no change of a name runs twice, in each kind of trouble" {
    SUBJECTS=arrivals ARRIVAL_TROUBLES=all PROMISE_SECONDS=1 expect_promises
}

# bats test_tags=large
@test "a mount that lets a normal exit give up breaks them" {
    SUBJECTS=arrivals ARRIVAL_TROUBLES=cut PROMISE_SECONDS=1 finds_plant hasty-exit 'has passed its data'
}

# bats test_tags=large
@test "a mount that repeats a change of a name after a crash breaks them" {
    SUBJECTS=arrivals ARRIVAL_TROUBLES=crash_mount PROMISE_SECONDS=1 finds_plant resent-name 'has run twice'
}

# bats test_tags=large
@test "SQLite and other holders go on after an outage or a cut, and do nothing beside a rival" {
    SUBJECTS=holders PROMISE_SECONDS=1 expect_promises
}

# bats test_tags=large
@test "a mount whose holders do not wait for the lease breaks them" {
    SUBJECTS=holders PROMISE_SECONDS=120 finds_plant no-doubt 'has used its file beside a rival'
}

# bats test_tags=large
@test "a replica that lets a session return without one of its locks breaks them" {
    SUBJECTS=holders PROMISE_SECONDS=1 finds_plant lapsed-returns 'beside a rival\|has outlived one of its locks'
}

# bats test_tags=large
@test "a replica that refuses a try for a lapsed lock breaks them" {
    SUBJECTS=holders PROMISE_SECONDS=1 finds_plant lapsed-blocks 'has not got the lock of a silent host'
}

# bats test_tags=large
@test "they hold with the system calls of RHEL 8" {
    KERNEL=rhel8 PROMISE_SECONDS=20 expect_promises
}

# bats test_tags=large
@test "they hold with the system calls of Linux 5.4" {
    KERNEL=5.4 PROMISE_SECONDS=20 expect_promises
}

# The limit is too short for the subject whole_files on a busy machine.
# bats test_tags=large
@test "a file that is published in parts gives one CLOSE_WRITE, also across reloads and broken links" {
    PUBLISH_AFTER=1 SUBJECTS='open_files watchers' PROMISE_SECONDS=10 expect_promises
}

# The locks of the other subjects make most reloads wait.
# bats test_tags=large
@test "each version has one successful change, also across reloads and stalls" {
    SUBJECTS=versions PROMISE_SECONDS=15 expect_promises
}
