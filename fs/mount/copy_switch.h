/* SPDX-License-Identifier: Apache-2.0
 *
 * Moves the mount's caches from one copy of a mirror to the next.
 */
#pragma once

#include "fs/mount/mirror/copy.h"

/* Call before a node is replaced or leaves the copy. Gives its inode the content, which readers might still need. Returns
 * the inode, or NULL if the mount has none. */
struct inode *copy_switch_hand_over(struct mount *mount, const struct copy_node *node);

/* Brings all inodes from the copy `old` to mount->copy, which may be the same, and replays the differences for
 * watchers. Starts to reclaim the promises for all other inodes. `is_restored` is true if the inos might have changed
 * their meaning (changes_restored). */
void copy_switch(struct mount *mount, const struct copy *old, bool is_restored);
