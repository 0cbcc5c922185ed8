/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks names that other hosts have recently removed or renamed. The kernel may have resolved such a name for a
 * program before it learned of the change. The program would then open a file that no longer has this name. Its writes
 * would be lost, and its lock would not exclude programs that open the name later.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Call when another host has renamed or removed the node, or removed one of its hard links. */
void moved_note(const struct mount *mount, struct inode *inode);

/* True if the file or an ancestor was renamed or removed so recently that a lookup may still have used the old path. */
bool moved_lately(struct mount *mount, struct inode *inode);

/* Like moved_lately, but checks only the node itself and not its ancestors. */
bool moved_itself_lately(const struct mount *mount, const struct inode *inode);

/* True if a directory above the node was recently moved twice in quick succession. */
bool moved_often_above(struct mount *mount, struct inode *inode);

/* True if the mount has learned of a move of the file or an ancestor since mount->change_count was `mark`. */
bool moved_since(struct mount *mount, struct inode *inode, uint64_t mark);
