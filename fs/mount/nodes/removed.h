/* SPDX-License-Identifier: Apache-2.0
 *
 * Handles removed files that programs on this host still use. The use can be a bind mount, an open(2) in progress or an
 * open file. As on a local disk, such files keep working until the kernel forgets them.
 *
 * The replica keeps the data of a removed file for REMOVED_NODES_KEEP_MS. Most removed files are not in use, and the
 * kernel forgets them along with their names. The data of files that are in use is copied into this process's memory,
 * and is lost when the process exits.
 *
 * Access gives ESTALE if the mount could not copy the file in time, or has crashed since. After a reload, only open
 * files stay readable. This host's unpublished data of such a file is logged as lost, but its writer gets no error.
 */
#pragma once

#include "fs/mount/base/timer.h"
#include "fs/mount/nodes/inode.h"

/* Call when the node has been removed from the tree. May be called more than once. */
void removed_note(struct mount *mount, struct inode *inode);

/* Like removed_note, if a local operation has removed the node `ino`. That also ends the kernel's inode of a directory.
 * Returns the inode, or NULL if the mount has none or `ino` is 0. */
struct inode *removed_here(struct mount *mount, uint64_t ino);

/* Call after all calls to the replica have ended. */
void removed_done(struct mount *mount);

/* mount->removals. */
struct removals {
    struct removed *first; /* removed files that programs might still use */
    struct timer timer;
};
