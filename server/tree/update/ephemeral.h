/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps track of the nodes that end with a session. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Returns the session that owns `dir` or an ephemeral ancestor of `dir`. A new node in `dir` ends with that session.
 * Returns 0 if there is no such session, or if `dir` is a staging directory. */
uint64_t ephemeral_session(const struct tree *tree, const struct node_attr *dir);
/* Checks that the session may have one more ephemeral node, and fails with ERR_EPHEMERALS_FULL if not. Session 0 always
 * passes. A ZooKeeper session has no limit, because its nodes have no children and can be removed one by one. */
enum err ephemeral_check_room(struct tree *tree, uint64_t session);
/* Call these functions when a node with `owner` or `within` is created or removed. They update the session's rows and
 * the counts of ephemeral nodes. */
void ephemeral_added(struct tree *tree, const struct node_attr *attr);
void ephemeral_removed(struct tree *tree, const struct node_attr *attr);
/* Takes a file from its owner. None of its names may be in an ephemeral directory. Call node_store next. */
void ephemeral_make_persistent(struct tree *tree, struct node_attr *attr);
/* Checks that a node may move into the directory `to`. Fails with ERR_CROSS_EPHEMERAL if the move would change the
 * session with which the node ends. That change is allowed only for a node with no owner, no children and one name. Can
 * also fail with ERR_EPHEMERAL_CHILDREN or ERR_EPHEMERALS_FULL. */
enum err ephemeral_check_move(struct tree *tree, const struct node_attr *node,
                              const struct node_attr *to);
/* Call when the node moves into the directory `to`. Updates node->attr.within and the counts of ephemeral nodes. Call
 * node_store next. */
void ephemeral_moved(struct tree *tree, struct node *node, const struct node_attr *to);
/* Checks that a node may get another name in the directory `to`. Fails with ERR_CROSS_EPHEMERAL if the node's lifetime
 * differs from that of new nodes in `to`. Can also fail with ERR_EPHEMERAL_CHILDREN or ERR_EPHEMERALS_FULL. */
enum err ephemeral_check_link(struct tree *tree, const struct node_attr *node,
                              const struct node_attr *to);
/* Updates the session's count of ephemeral nodes. `more` is 1 if the node gains a name, and -1 if it loses one of
 * several names. */
void ephemeral_count_name(struct tree *tree, const struct node_attr *attr, int more);
/* Removes a node and its subtree. Fails with ERR_NO_NODE unless the node exists and the command's session owns it. */
enum err ephemeral_remove(struct apply *apply, uint64_t ino);
/* Call on the upgrade to FEATURE_ZOOKEEPER. Counts the existing ephemeral nodes. Also sets attr.within for the nodes
 * inside ephemeral directories. */
void ephemerals_count(struct tree *tree);
