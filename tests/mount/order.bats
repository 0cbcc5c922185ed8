# SPDX-License-Identifier: Apache-2.0
#
# Tests ordering: the holder of a lock sees all changes of earlier holders, although the kernel caches as much as it can
# for both mounts. For a long run, set TURNS=20000 LISTING_SECONDS=600.

load ../lib/mounts

: "${REPLICAS:=2}"
: "${TURNS:=60}"

setup()
{
    mounts_setup
    echo 0 >"$A/state"
    sync "$B"
}

turns() { "$QUORUMFS_TESTS/mount/turns" "$1" "$2" "$TURNS" "$A" "$B" >&8; }

@test "two mounts take turns under a mkdir lock and replace a file by rename: no stale read" {
    turns mkdir rename
    sync "$A"
    has "$A/state" "$TURNS"
    [ "$(ls "$A")" = state ]
}

@test "two mounts take turns under a mkdir lock and rewrite a file in place: no stale read" {
    turns mkdir rewrite
    sync "$B"
    has "$B/state" "$TURNS"
}

@test "two mounts take turns under flock and fcntl locks and replace a file by rename: no stale read" {
    local kind
    for kind in flock fcntl; do
        echo 0 >"$A/state"
        sync "$B"
        turns "$kind" rename
        sync "$A"
        has "$A/state" "$TURNS"
    done
}

@test "a removed name is in no listing after a barrier, even if the kernel was caching a listing meanwhile" {
    mkdir "$A/d"
    sync "$B"
    run_script listers.py "${LISTING_SECONDS:-1}"
}
