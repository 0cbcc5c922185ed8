#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# quorumctl follows symbolic links as programs in a mount do (quorumctl(1), DESCRIPTION).

: "${REPLICAS:=1}"
load ../lib/mounts

local_q() { "$QUORUMFS_BIN/quorumctl" "$@"; }
remote() { local_q --server "127.0.0.1:${CLIENT_PORTS[1]}" "$@"; }

setup()
{
    mounts_setup
    mkdir -p "$A/app/releases/"{1,2} "$A/app/shared"
    echo one >"$A/app/releases/1/conf"
    echo two >"$A/app/releases/2/conf"
    ln -s releases/1 "$A/app/current"
}

@test "lock and flock exclude each other, however a path leads to the file" {
    : >"$A/app/shared/job"
    ln -s ../../shared/job "$A/app/releases/1/relative"
    ln -s "$A/app/current/relative" "$A/app/absolute"
    exec 9<"$A/app/shared/job"
    flock 9
    for path in current/relative absolute current/../../shared/job; do
        run -122 local_q lock --nowait "$A/app/$path" -- true
        run -122 local_q --mount "$A" lock --nowait "/app/$path" -- true
    done
    [[ $(q locks /app/current/relative) == *flock* ]]
    exec 9<&-
    ln -s shared/new "$A/app/dangling"
    prints /app/shared/new q lock /app/dangling -- printenv QUORUMFS_LOCK
    q elect /app/current -- "$QUORUMFS_BIN/quorumctl" elect "$A/app/releases/1"
    q run --register /app/current/web=up -- "$QUORUMFS_BIN/quorumctl" get "$A/app/releases/1/web"
}

@test "commands follow the links in a path, and those about a node keep a link at its end" {
    prints one q get /app/current/conf
    prints two q get /app/current/../2/conf
    prints releases/1 q get /app/current
    prints conf q ls /app/current
    [[ $(q ls -l /app/current) == l* ]]
    q create -p /app/current/sub/new data
    q mv /app/current/sub/new /app/current/moved
    q set /app/current/moved changed
    prints changed q get /app/releases/1/moved
    q rm /app/current/moved /app/current/sub
    mkdir "$T/new"
    echo three >"$T/new/conf"
    q put -r --delete "$T/new" /app/current
    q rm -r /app/current/
    prints three q get /app/releases/1/conf
    fails_with NO_NODE q stat /app/current
}

@test "a read of the past follows the links of that moment" {
    q history --keep 1d /app
    before=$(applied 1)
    ln -sfn releases/2 "$A/app/current"
    ln -s app/current "$A/outside"
    prints one q get --at "$before" /app/current/conf
    prints one q get --at "$before" /outside/conf
    fails_with $'-one\n+two' q diff --at "$before" /app/current/conf
    rm "$A/outside"
    q history --inherit /app
}

@test "a link does not lead out of the tree, a mount or the directory of a key, and a loop ends" {
    echo secret >"$A/secret"
    ln -s ../.. "$A/app/above"
    ln -s /app "$A/app/absolute"
    ln -s .. "$A/app/parent"
    ln -s ../app/current "$A/app/around"
    ln -s loop "$A/app/loop"
    fails_with 'link /app/above -> ../.. leads out of the tree' q get /app/above/secret
    fails_with 'link /app/absolute -> /app leads out of the tree' local_q lock "$A/app/absolute/x" -- true
    fails_with 'link /app/loop -> loop is part of a loop' q lock /app/loop -- true
    q key add team --path /app >"$T/team.key"
    fails_with "leads out of the directory of this host's key" remote --key "$T/team.key" get /app/parent/secret
    prints one remote --key "$T/team.key" get /app/around/conf
    q key rm team
    mount_with part "unix:$T/1/sock,/app"
    prints one local_q get "$T/part/current/conf"
    fails_with 'leads out of the mount' local_q get "$T/part/parent/secret"
}
