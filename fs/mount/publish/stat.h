/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the result of stat(2) from this host's view of a node.
 *
 * A write gets the time of its log entry. But if a program has set or seen the file's times before the publish, as by
 * `cp -p` or fstat(2), the file keeps those times. A stat(2) that overlaps another thread's close or fsync does not
 * have this effect.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

void shown_stat(const struct mount *mount, const struct inode *inode, enum face face,
                struct stat *out);

/* Fills in the attributes that the node shows under `nodeid`. An old kinode shows the length and times of its
 * version. Returns how long the kernel may cache the attributes, in seconds. */
double shown_attr(const struct mount *mount, struct inode *inode, uint64_t nodeid,
                  struct stat *out);

/* Call before a reply with attributes that does not wait until the kernel has been told the length. If the file has
 * readers, and has unpublished appends or a pending invalidation, makes the kernel ignore those attributes, and those of
 * all other replies in flight.
 *
 * When a reply changes the kernel's length, the calling thread drops the pages only afterwards, so readers meanwhile get
 * the zeros that pad the last page. It also zeroes that page from the new length on. It may do that much later, when the
 * page holds further lines and the length has grown again. */
void shown_withhold_length(struct mount *mount, struct inode *inode, uint64_t nodeid);
