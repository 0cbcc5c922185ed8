# SPDX-License-Identifier: Apache-2.0
#
# Some 2,500 calls, as root and as two users, have the outcome that they have on ext4, except for a short list of
# differences (posix_differences.txt).

load ../lib/mounts

: "${REPLICAS:=1}"

setup()
{
    join_replicas
    export_folders
}

@test "each call has the same result as on ext4, except for the known differences, all of which occur" {
    truncate -s 64M "$T/image"
    mkfs.ext4 -q -F "$T/image"
    mount_other ext4 -o loop "$T/image"
    run_script posix.py "$T/ext4" >"$T/expected"
    has_lines "$T/expected" 1500
    grep -v '^#' "$BATS_TEST_DIRNAME/posix_differences.txt" >"$T/known"
    local kernel line
    for kernel in "" 6.1; do
        QUORUMFS_KERNEL=$kernel mount_tree "a$kernel" 1
        mkdir "$T/a$kernel/d$kernel"
        run_script posix.py "$T/a$kernel/d$kernel" >"$T/found"
        diff "$T/expected" "$T/found" | sed -n 's/^> //p' >"$T/different" || true
        [ -z "$(grep -vEf "$T/known" "$T/different" | tee /dev/stderr)" ]
        while read -r line; do
            grep -qE "$line" "$T/different" || { echo "does not differ any more: $line"; return 1; }
        done <"$T/known"
        # Unmount, or this mount would replay the calls that the next iteration makes on its own mount.
        diff <(sed 's/: .*//' "$T/expected") <(sed 's/: .*//' "$T/found")
        umount "$T/a$kernel" # An idle mount would replay the calls on the next one.
    done
}
