/* SPDX-License-Identifier: Apache-2.0
 *
 * What stat(2) shows: the local view of this host.
 */
#ifndef QUORUMFS_SHOWN_H
#define QUORUMFS_SHOWN_H

#include "fs/mount/nodes/inode.h"

void shown_stat(const struct mount *mount, const struct inode *inode, enum face face,
                struct stat *out);

/* The attributes of one of the node's nodeids: a kinode with a version shows length and times of that. Returns how long
 * the kernel may cache them, in seconds. */
double shown_attr(const struct mount *mount, struct inode *inode, uint64_t nodeid,
                  struct stat *out);

#endif
