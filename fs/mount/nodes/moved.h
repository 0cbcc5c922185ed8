/* SPDX-License-Identifier: Apache-2.0
 *
 * Names that other hosts have recently removed or renamed. The kernel may still have resolved such a name for a
 * program. That program's writes would be lost, and its lock would exclude nobody.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Call when another host has renamed or removed the node, or removed one of its hard links. */
void moved_note(const struct mount *mount, struct inode *inode);

/* True if the file may just have been looked up through a name or directory that it has lost. */
bool moved_lately(struct mount *mount, struct inode *inode);

/* Like moved_lately, but ignores the directories above the node. */
bool moved_itself_lately(const struct mount *mount, const struct inode *inode);

/* True if a directory above the node was recently moved twice in quick succession. */
bool moved_often_above(struct mount *mount, struct inode *inode);
/* True if the mount learned after an open that the file or a directory above it had moved, possibly before the open.
 * The open happened at `opened_mark` (mount->change_count) and `opened_ms` (loop time). */
bool moved_before_open(struct mount *mount, struct inode *inode, uint64_t opened_mark,
                       uint64_t opened_ms);
