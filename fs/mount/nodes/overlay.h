/* SPDX-License-Identifier: Apache-2.0
 *
 * Directories of the tree that are layers of an overlay filesystem.
 *
 * An overlay never drops the names that it has looked up, and returns ESTALE for ever if one becomes invalid or leads
 * to another kinode. So a mount with a layer never invalidates all names at once (an "epoch"), and each file below a
 * layer has only one kinode.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Call when an overlay is being mounted with this directory as a layer. */
void overlay_add_layer(struct mount *mount, struct inode *dir);

/* True if the node is a layer or is below one. */
bool overlay_has(struct mount *mount, const struct inode *inode);
