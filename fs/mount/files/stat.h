/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the result of stat(2) from this host's view of a node.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

void shown_stat(const struct mount *mount, const struct inode *inode, enum face face,
                struct stat *out);

/* Fills in the attributes that the node shows under `nodeid`. An old kinode shows the length and times of its
 * version. Returns how long the kernel may cache the attributes, in seconds. */
double shown_attr(const struct mount *mount, struct inode *inode, uint64_t nodeid,
                  struct stat *out);
