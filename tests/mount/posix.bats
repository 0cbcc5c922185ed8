# shellcheck shell=bash disable=SC2030,SC2031,SC2153,SC2317
# SPDX-License-Identifier: Apache-2.0
#
# Some 2,500 calls, as root and as two users, have the outcome that they have on ext4, except for a short list of
# differences (posix_differences.txt).

load ../lib/ensemble

setup()
{
    ensemble_setup
    chmod 711 "$T"
    start_ensemble 1 # one replica is enough for a comparison with ext4
}

teardown()
{
    umount "$T/ext4" 2>/dev/null || true
    ensemble_teardown
}

@test "each call has the same result as on ext4, except for the known differences, all of which occur" {
    truncate -s 64M "$T/image"
    mkfs.ext4 -q -F "$T/image"
    mkdir "$T/ext4"
    mount -o loop "$T/image" "$T/ext4"
    python3 "$BATS_TEST_DIRNAME/posix.py" "$T/ext4" >"$T/expected"
    [ "$(wc -l <"$T/expected")" -gt 1500 ]
    grep -v '^#' "$BATS_TEST_DIRNAME/posix_differences.txt" >"$T/known"
    local kernel line
    for kernel in "" 6.1; do
        QUORUMFS_KERNEL=$kernel mount_tree "a$kernel" 1
        mkdir "$T/a$kernel/d$kernel"
        python3 "$BATS_TEST_DIRNAME/posix.py" "$T/a$kernel/d$kernel" >"$T/found"
        diff "$T/expected" "$T/found" | sed -n 's/^> //p' >"$T/different" || true
        [ -z "$(grep -vEf "$T/known" "$T/different" | tee /dev/stderr)" ]
        while read -r line; do
            grep -qE "$line" "$T/different" || { echo "does not differ any more: $line"; return 1; }
        done <"$T/known"
        # Both outputs list the same calls.
        diff <(sed 's/: .*//' "$T/expected") <(sed 's/: .*//' "$T/found")
    done
}
