# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# The order of answers: the holder of a lock sees all changes of earlier holders, although both kernels cache what they
# can. TURNS=20000 LISTING_SECONDS=600 for the long form.

# bats file_tags=kernel

load ../lib/mounts

: "${TURNS:=60}"

setup()
{
    mounts_setup
    echo 0 >"$T/a/state"
    sync "$T/b"
}

turns() { "$QUORUMFS_TESTS/mount/turns" "$1" "$2" "$TURNS" "$T/a" "$T/b" >&8; }

@test "two mounts take turns under a mkdir lock and replace a file by rename: no stale read" {
    turns mkdir rename
    sync "$T/a"
    [ "$(cat "$T/a/state")" = "$TURNS" ]
    [ "$(ls "$T/a")" = state ]
}

@test "two mounts take turns under a mkdir lock and rewrite a file in place: no stale read" {
    turns mkdir rewrite
    sync "$T/b"
    [ "$(cat "$T/b/state")" = "$TURNS" ]
}

@test "two mounts take turns under flock and fcntl locks and replace a file by rename: no stale read" {
    local kind
    for kind in flock fcntl; do
        echo 0 >"$T/a/state"
        sync "$T/b"
        turns "$kind" rename
        sync "$T/a"
        [ "$(cat "$T/a/state")" = "$TURNS" ]
    done
}

@test "a removed name is in no listing after a barrier, even if the kernel was caching a listing meanwhile" {
    mkdir "$T/a/d"
    sync "$T/b"
    python3 "$BATS_TEST_DIRNAME/listers.py" "${LISTING_SECONDS:-2}" "$T/a/d" "$T/b/d" >&8
}
