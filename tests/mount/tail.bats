#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# The race between an injected event and a program that follows the file (docs/internals/mount.md, "Appends reach readers after
# their commit").
#
# bats file_tags=large

load ../lib/cases
export CASES=tail.py
export QUORUMFS_NAME_CACHE=off # With the cache, paths wait for the invalidations that the test freezes.

@test "an injected MODIFY does not lengthen a file whose last page the kernel still has" {
    play overtaking_length
}
