/* SPDX-License-Identifier: Apache-2.0
 *
 * Removed files that programs of this host still use, through a bind mount, an open in progress or an open file. They
 * keep working as on a local disk until the kernel forgets them.
 *
 * The replica keeps the data of a removed file for REMOVED_NODES_KEEP_MS. Most files are not in use, and the kernel
 * forgets them along with their names. The data of the others is copied into this process's memory and is lost when the
 * process ends.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Call when the node has been removed from the tree. May be called more than once. */
void removed_note(struct mount *mount, struct inode *inode);

/* Call after all calls to the replica have ended. */
void removed_done(struct mount *mount);

/* Creates mount->removed_timer. ERR_MEMORY. */
enum err removals_new(struct mount *mount);
