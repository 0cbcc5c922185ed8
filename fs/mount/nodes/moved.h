/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks when nodes have lost a name. The kernel may have resolved that name for a program before the mount learned of
 * the change. The program's writes would then be lost, and its lock would not exclude programs that open the name later.
 *
 * A `mark` is a value of mount->change_count.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Call when another host has renamed or removed the node, or removed one of its hard links. */
static inline void moved_note(const struct mount *mount, struct inode *inode)
{
    inode->moved_mark = mount->change_count;
}

/* True if the mount has learned of a move of the node after `mark`. */
static inline bool moved_itself_since(const struct inode *inode, uint64_t mark)
{
    return inode->moved_mark > mark;
}

/* Like moved_itself_since, for the node and its ancestors. The kernel references all directories on the path to an open
 * file, so the mount receives their events too. */
static inline bool moved_since(struct mount *mount, const struct inode *inode, uint64_t mark)
{
    for (unsigned steps = 0; inode != NULL && steps < INODE_DEPTH_MAX; steps++) {
        if (moved_itself_since(inode, mark)) {
            return true;
        }
        inode = inode_parent(mount, inode);
    }
    return false;
}
