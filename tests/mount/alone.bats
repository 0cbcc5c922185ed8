# shellcheck shell=bats
# SPDX-License-Identifier: Apache-2.0
#
# Mounts that start, or start again, while the ensemble has no majority.

load ../lib/mounts

own_replicas

# Prints the commit index that the log of replica I has recorded (server/log/log_end.c).
recorded() { od -An -j32 -N8 -tu8 --endian=big "$T/$1/data/log/end"; }
has_recorded() { [ "$(recorded "$1")" -ge "$2" ]; }

@test "a mount starts on a replica that was killed and restarted alone, and catches up by itself" {
    start_ensemble 3
    ctl 1 create /conf one
    ctl 1 create /other read
    wait_for 10 has_recorded 1 "$(applied 1)"
    end_replicas
    start_replica 1
    OPTIONS='-o timeo=1' mount_tree a
    has "$A/conf" one
    has "$A/other" read
    is_figure "$A" state "no leader"
    [ "$(figure "$A" stale_ms)" -gt 0 ]
    fails_with "Read-only file system" mkdir "$A/d"
    watch "$A" "$T/events" conf

    kill_replica 1
    has "$A/other" read
    kill -STOP "${MOUNT_PIDS[a]}"
    start_replicas
    ctl 2 set /conf two
    kill -CONT "${MOUNT_PIDS[a]}"
    wait_for 20 contains "$T/events" conf
    wait_for 10 has "$A/conf" two
    wait_for 10 mkdir -p "$A/d"
    wait_for 10 is_figure "$A" state ok
}
