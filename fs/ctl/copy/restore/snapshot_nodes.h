/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the directories of a snapshot, and says how mounts would show its nodes.
 */
#pragma once

#include "fs/ctl/copy/restore/snapshot_rows.h"

/* `name` and `attr` are valid during the call. The function may read the tree. */
typedef enum err saved_child_fn(void *arg, const char *name, const struct node_attr *attr);

/* Calls each() for the children of the directory `ino`, until it fails. Skips /zookeeper, because every ensemble has its
 * own. Fails with ERR_CORRUPT for a name that could lead out of the directory. */
enum err saved_each_child(struct tree *tree, uint64_t ino, saved_child_fn *each, void *arg);

/* True if the node ends with a session. No restore brings it back. */
bool saved_is_ephemeral(const struct node_attr *attr);

/* These two are like subtree_is_dir and subtree_shown_mode. */
bool saved_is_dir(const struct node_attr *attr);
uint32_t saved_shown_mode(const struct node_attr *attr);
