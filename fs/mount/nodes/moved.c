/* SPDX-License-Identifier: Apache-2.0
 *
 * Detects recent moves of a node or its ancestors. The kernel references all directories on the path to an open file,
 * so the mount receives events for those directories too.
 */
#include "fs/mount/nodes/moved.h"

/* A move counts as recent for this long. Even on a busy machine, the kernel is assumed to resolve a path and to learn
 * of a changed name within this time. */
#define LATELY_MS 1000u

void moved_note(const struct mount *mount, struct inode *inode)
{
    inode->moves_often = moved_itself_lately(mount, inode);
    inode->moved_ms = uv_now(mount->loop);
    inode->moved_mark = mount->change_count;
}

bool moved_itself_lately(const struct mount *mount, const struct inode *inode)
{
    return inode->gone ||
           (inode->moved_ms != 0 && uv_now(mount->loop) - inode->moved_ms < LATELY_MS);
}

bool moved_lately(struct mount *mount, struct inode *inode)
{
    for (unsigned steps = 0; inode != NULL && steps < INODE_DEPTH_MAX; steps++) {
        if (moved_itself_lately(mount, inode)) {
            return true;
        }
        inode = inode_parent(mount, inode);
    }
    return false;
}

bool moved_often_above(struct mount *mount, struct inode *inode)
{
    for (unsigned steps = 0; inode != NULL && steps < INODE_DEPTH_MAX; steps++) {
        inode = inode_parent(mount, inode);
        if (inode != NULL && inode->moves_often && moved_itself_lately(mount, inode)) {
            return true;
        }
    }
    return false;
}

bool moved_since(struct mount *mount, struct inode *inode, uint64_t mark)
{
    for (unsigned steps = 0; inode != NULL && steps < INODE_DEPTH_MAX; steps++) {
        if (inode->moved_mark > mark) {
            return true;
        }
        inode = inode_parent(mount, inode);
    }
    return false;
}
