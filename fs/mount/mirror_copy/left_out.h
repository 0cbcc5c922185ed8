/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts and names the nodes that a host could not read after a boot without replicas.
 */
#pragma once

#include "fs/mount/base/mount.h"
#include "fs/mount/mirror_copy/copy_file.h"

/* Starts zeroed. */
struct left_out {
    uint64_t logged_sum; /* a hash of the nodes at the last warning */
    uint64_t due_ms;     /* no warning is logged before this time */
};

/* Sets mount->mirror_status.left_out, and logs a warning if other nodes are left out than before. The names go only to
 * the log, because every user can read the status. Call after copy_file_find_public. */
void left_out_count(struct left_out *left_out, struct mount *mount, const struct copy_file *file,
                    const struct copy *copy);
