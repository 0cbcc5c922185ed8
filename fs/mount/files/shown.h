/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the result of stat(2) from this host's view of a node.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

void shown_stat(const struct mount *mount, const struct inode *inode, enum face face,
                struct stat *out);

/* The attributes of one of the node's nodeids. A kinode with a version shows that version's length and times.
 * Returns how long the kernel may cache them, in seconds. */
double shown_attr(const struct mount *mount, struct inode *inode, uint64_t nodeid,
                  struct stat *out);
