/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl restore --into: writes a node of a snapshot into a local directory, as a mount would show it. Needs no replica.
 *
 * A directory's data becomes its file .znode-data. The children of the root go into the target itself, and a new target gets
 * the mode 700. A node without its owner loses its set-ID bits, and one without its ACL is closed to all but its owner. What
 * was written before an error stays.
 */
#pragma once

#include "fs/ctl/copy/restore/restore_copy.h"

/* Writes the node `from` with its subtree to `directory`/`name`. The root has an empty name, and its children go into
 * `directory` itself. Creates that directory if it is missing, and overwrites nothing. Prints the result or the error. */
enum ctl_exit restore_local(struct ctl *ctl, struct tree *tree, const struct node_attr *from,
                            const char *name, const char *directory);
