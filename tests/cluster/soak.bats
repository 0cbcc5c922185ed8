# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Short runs of soak.sh, with a new seed each time. For minutes: make soak-faults SECONDS=300

# soak SECONDS: runs soak.sh; its output is shown if it fails.
soak()
{
    run timeout -k 20 100 "$BATS_TEST_DIRNAME/soak.sh" "$1"
    echo "$output"
    [ "$status" -eq 0 ]
    [[ $output == *" 0 rounds"* ]] && return 1
    return 0
}

@test "three replicas survive random faults of all kinds" {
    soak 6
}

@test "five replicas survive random faults of all kinds" {
    SOAK_REPLICAS=5 soak 6
}
