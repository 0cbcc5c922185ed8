/* SPDX-License-Identifier: Apache-2.0
 *
 * The current path of the mount's root in the tree. The mount shows a node, not a path: others may rename the node
 * or an ancestor, and create another node at the old path.
 */
#pragma once

#include <stdbool.h>

#include "common/wire.h"
#include "fs/mount/base/mount.h"

/* True if the whole tree is mounted. The path then never changes, so no request is needed. */
bool subtree_is_whole(const struct mount *mount);

/* Returns the current path from the answer to a StatfsRead of mount->root_ino; valid as long as the answer. That
 * call fails with ERR_STALE if the root was removed. Without an answer, or with one from an old replica, returns
 * the path at mount time. */
ProtobufCBinaryData subtree_path(const struct mount *mount, const Wire__Answer *answer);
