/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks the directories of the tree that are layers of an overlay filesystem.
 *
 * An overlay never drops the names that it has looked up. It returns ESTALE forever if such a name becomes invalid or
 * resolves to another kernel inode. The mount avoids this in two ways:
 * - Once it contains a layer, it no longer invalidates all names at once (an "epoch", order.h).
 * - Each file below a layer has only one kernel inode.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Call when an overlay is being mounted with this directory as a layer. */
void overlay_add_layer(struct mount *mount, struct inode *dir);

/* True if the node is a layer or is below one. */
bool overlay_has(struct mount *mount, const struct inode *inode);
