/* SPDX-License-Identifier: Apache-2.0
 *
 * Updates directories when names are added or removed. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

enum dir_step {
    DIR_ADDED,
    DIR_REMOVED,
    DIR_REPLACED
};
/* Advances the directory's mtime, because make(1) and the kernel's readdir cache use the mtime to detect changes. From
 * FEATURE_GUARDS on, an mtime that is far in the future is set back to the current time instead. */
void dir_time_moves(const struct apply *apply, struct node_attr *attr);
/* Updates a directory's attributes after a name was added, removed, or given to another node. */
void dir_changed(const struct apply *apply, struct node *dir, enum dir_step what, bool node_was_dir,
                 bool node_is_dir);
/* Completes a create or a link: updates the directory, reports the change and fills in the result. `name` must point
 * into the memory for this entry's results. */
void dir_add_child(struct apply *apply, struct node *dir, const struct node *node,
                   struct node_name name);
/* Removes the name at this place and reports the change. The node must have no children. */
void tree_dir_drop(struct apply *apply, struct place *at);
/* Like tree_dir_drop, for a child that a scan has found. Overwrites tree->scratch.at. */
void tree_dir_drop_child(struct apply *apply, const struct child *child);
/* Removes the node `ino` and its subtree, children first. Does nothing if the node does not exist. */
void tree_dir_drop_all(struct apply *apply, uint64_t ino);
