/* SPDX-License-Identifier: Apache-2.0
 *
 * Names that other hosts have taken away lately. The kernel may still have led a program to a file by such a name: what
 * the program writes would be lost, and a lock of it would exclude nobody.
 */
#ifndef QUORUMFS_MOVED_H
#define QUORUMFS_MOVED_H

#include "fs/mount/nodes/inode.h"

/* Another host has renamed or removed the node, or taken one of its names. */
void moved_note(const struct mount *mount, struct inode *inode);

/* The file may have just been looked up by a name or by a directory that it has lost. */
bool moved_lately(struct mount *mount, struct inode *inode);

/* The same of the node's own names. */
bool moved_itself_lately(const struct mount *mount, const struct inode *inode);

/* True if a directory above it has lately been moved twice in quick succession. */
bool moved_often_above(struct mount *mount, struct inode *inode);
/* As moved_lately, of a file that was opened in this moment (mount->change_count, loop time), as it is known now. */
bool moved_before_open(struct mount *mount, struct inode *inode, uint64_t opened_mark,
                       uint64_t opened_ms);

#endif
