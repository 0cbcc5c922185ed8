# SPDX-License-Identifier: Apache-2.0
#
# Existing scripts with a mkdir lock have one holder under the lifetime `lock`, and leave no lock (lock_idioms.py).
# bats file_tags=large

load ../lib/mounts

setup()
{
    mounts_setup
    mount_tree c
    mkdir "$A/locks"
    set_znode "$A/locks" lifetime lock
}

@test "14 idioms hold undisturbed" {
    run_script lock_idioms.py none
}

@test "14 idioms hold after TERM" {
    run_script lock_idioms.py SIGTERM
}

@test "14 idioms hold after kill -9" {
    run_script lock_idioms.py SIGKILL
}

@test "14 idioms hold if the script is killed and its work goes on" {
    run_script lock_idioms.py group-leader
}

@test "14 idioms hold if the holder was cut off, and runs its trap later" {
    MOUNT_PID=${MOUNT_PIDS[a]} run_script lock_idioms.py cut \
        "$QUORUMFS_BIN/quorumctl" --server "$(servers)" session kill "$(figure "$A" session)"
}

@test "14 idioms hold if the leader of the ensemble is killed" {
    run_script lock_idioms.py raft-leader kill -9 "${PIDS[$(leader)]}"
}
