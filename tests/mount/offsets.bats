# SPDX-License-Identifier: Apache-2.0
#
# The offsets of a listing (fs/mount/nodes/listing.h). SEED chooses the run, and LISTINGS its length.

load ../lib/mounts

: "${REPLICAS:=1}" "${LISTINGS:=3}"
# The program that a reload replaces. tests/upgrade.sh names that of the last release.
: "${OTHER_QUORUMFS:=$QUORUMFS_BIN/quorumfs}"

@test "a listing has only offsets and inode numbers that a 32-bit program can take" {
    run_script offsets.py short
}

# bats file_tags=large

@test "no name is skipped or repeated, with colliding cookies, seeks and removals, also on a mirror" {
    OPTIONS="-o mirror=$T/mirror" mount_tree c
    run_script offsets.py disturbed "$LISTINGS" "$B" "$T/c"
}

@test "nor by a reload in the middle of a listing" {
    cp "$OTHER_QUORUMFS" "$T/quorumfs"
    PROGRAM=$T/quorumfs mount_with c "$(servers)"
    cp "$QUORUMFS_BIN/quorumfs" "$T/new"
    mv "$T/new" "$T/quorumfs"
    run_script offsets.py reload "${HOLDERS[c]}"
}
