#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The floor: a release works with the programs of the previous release, and with no older one (docs/compatibility.md).
# tests/upgrade has the same with the previous release's own programs.

load ../lib/cluster
load ../lib/netns
load ../lib/blocks

COMPAT=$BATS_TEST_DIRNAME/compat

# greet SOCKET RELEASE: sends the hello of a client of that release, and prints the reply until the connection ends.
greet() { timeout 20 python3 -IS "$BATS_TEST_DIRNAME/greet.py" "$@"; }

@test "a client below the floor is refused, and both sides say that it must be upgraded" {
    start_ensemble 1
    for release in '' 0.9.0 0.11.0+20270105.120000.9cd08dd8 $'0.1 x=y\n'; do
        prints '*refuses programs older than 0.12.0: upgrade quorumfs on this host*' greet "$T/1/sock" "$release"
    done
    has_logged 1 'event=client_refused .*older than 0.12.0: upgrade quorumfs on its host.* host=old-host release='
    prints welcome greet "$T/1/sock" 0.12.0
    gives '[.hosts[] | select(.name == "old-host").version] == ["0.12.0"]' ctl 1 --json hosts
}

@test "feature_level accepts nothing below the floor" {
    SETTINGS='feature_level = 23' write_configs 1
    fails 2 '*feature_level = 23: must be a number from 24 to *' daemon 1 --check
}

@test "the first step of an upgrade passes, but not while a member is unreachable" {
    start_ensemble 3
    wait_for 20 ctl 1 hosts --check-upgrade
    read -ra words <<<"$(block_text ready-to-upgrade)"
    prints "$(block_output ready-to-upgrade)" ctl 1 "${words[@]:1}"
    kill_replica 3
    wait_for 30 fails 1 '*member 3 is unreachable*not ready*' ctl 1 hosts --check-upgrade
}

# bats file_tags=large

# At level 21 a rename over a file kept its version. So the log has `mv new conf`, and then a `set -v 0 conf` that
# succeeded, and that today's rules would refuse.
@test "the log of a killed replica is replayed by the rules of its level" {
    write_configs 1
    tar -C "$T/1" -xf "$COMPAT/level21-killed.tar.xz"
    start_replicas
    prints acknowledged ctl 1 get /conf
}

# has_files I: the replica serves all files of level4-three.tar.xz, at the floor or above.
has_files()
{
    local dir n
    ctl "$1" --timeout 60 sync
    has_level "$1" 24
    for dir in before all majority; do
        for n in {1..20}; do
            [ "$(ctl "$1" get "/$dir/$n")" = "data $n" ]
        done
    done
}

# The replicas of level 4 had /before in their stores, and /all in their logs. Then replica 3 was killed, the others wrote
# /majority, and were killed too.
@test "three killed replicas of level 4 are upgraded in one step, also while one of them is absent" {
    netns_configs 3
    tar -C "$T" -xf "$COMPAT/level4-three.tar.xz"
    # shellcheck disable=SC2034 # start_replica uses it
    PREFIX=in_netns
    start_replica 3
    wait_for 20 test -S "$T/3/sock"
    mkdir "$T/early"
    # A replica without a leader serves mounts from an older state, but not from below the floor.
    fails 1 '*' ctl 3 --timeout 7 snapshot save --stale "$T/early/snapshot"
    not grep 'event=serving' "$T/3/log"
    start_replica 1
    has_files 3
    has_files 1
    ctl 3 create /upgraded x
    start_replica 2
    has_files 2
    wait_for 20 gives '.feature_level == .feature_level_known' ctl 2 --json status
    ctl 2 verify
    not grep level=error "$T"/?/log
}
