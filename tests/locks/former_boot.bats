#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# A host meets its own locks of its last boot (docs/reference/locks.md, "After a loss of power").
#
# bats file_tags=large

# shellcheck disable=SC2034 # for cases.bash
CASES=former_boot.py
load ../lib/cases

@test "a try waits for the host's own lock of its last boot, also through an outage, and a signal ends the wait" {
    play own_lock
}

@test "a try fails at once for another host, for a mount of the same boot, or beside a further rival" {
    play other_rivals
}

@test "a clone never gets the lock of its living original" {
    play clone
}
