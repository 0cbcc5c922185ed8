/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl restore --missing FILE: brings back the names of a snapshot that the ensemble lacks, and changes no other.
 *
 * The target may be the root, or have a history. A directory that exists stays as it is, with a warning if it lacks the
 * snapshot's history.
 */
#pragma once

#include "fs/ctl/copy/restore/restore_copy.h"

/* Restores from the snapshot's node `from` to ctl->path, whose directory has the inode number `parent`. Needs a
 * session. Prints the result or the error. */
enum ctl_exit restore_missing(struct ctl *ctl, struct tree *tree, const char *path,
                              const struct node_attr *from, uint64_t parent, bool is_dry_run);
