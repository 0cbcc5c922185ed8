#!/usr/bin/env bats
# SPDX-License-Identifier: Apache-2.0
#
# Short runs of soak.sh, with a new seed each time. For minutes: make soak-faults SECONDS=300
#
# bats file_tags=large

load ../lib/ensemble

bats_require_minimum_version 1.5.0

soak()
{
    run -0 timeout -k 20 100 "$BATS_TEST_DIRNAME/soak.sh" "$1"
    [[ $output != *" 0 rounds"* ]]
}

@test "three replicas survive random faults of all kinds" {
    needs_machine
    soak 6
}

@test "five replicas survive random faults of all kinds" {
    needs_machine
    SOAK_REPLICAS=5 soak 6
}
