/* SPDX-License-Identifier: Apache-2.0
 *
 * Invalidates the cached state of a changed node, in this mount's tables and in the kernel.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Invalidates the kernel's attributes of a directory, and also its listing unless `attr_only` is set. `inode` may be
 * NULL. */
void stale_dir(struct mount *mount, const struct inode *inode, bool attr_only);

/* Invalidates the attributes of the inode, and also its data unless `attr_only` is set. This covers both faces of the
 * inode (file and directory), if the kernel references them. */
void stale_inode(struct mount *mount, struct inode *inode, bool attr_only);

/* Like stale_inode for attributes and data. `growth` may be NULL (kinode_invalidate_pages). */
void stale_data(struct mount *mount, struct inode *inode, const struct growth *growth);

/* Invalidates everything about the inode. Call when an answer shows that changes were missed. */
void stale_all(struct mount *mount, struct inode *inode);

/* Drops the listing of a directory in which names have changed. */
void stale_names(struct mount *mount, struct inode *dir);

/* Invalidates the listing of a node shown as a directory, which has DATA_NAME only while the node has data. So call
 * this function when the data has become empty or non-empty on this host. */
void stale_data_name(struct mount *mount, struct inode *inode);

/* Call after this host has changed an inode through `face` (as a file or as a directory). Invalidates the other face.
 * Also invalidates DATA_NAME if the data has become empty or non-empty. `had_data` is true if the node had data before
 * the change. */
void stale_other_face(struct mount *mount, struct inode *inode, enum face face, bool had_data);
