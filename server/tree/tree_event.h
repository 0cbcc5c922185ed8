/* SPDX-License-Identifier: Apache-2.0
 *
 * The list of changes that an entry reports, and storage for the names in it. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_node.h"

struct apply;

/* Discards the changes and names of the previous entry. */
void tree_event_clear(struct tree *tree);
void tree_event_done(struct tree *tree);
/* Reserves room for `count` changes in advance: copying a long list later would take more than a turn. */
void tree_event_reserve(struct tree *tree, size_t count);
/* A copy of the name for the results of this entry. */
struct node_name tree_event_name(struct tree *tree, struct node_name name);
/* Appends a change with the fields of the node; all other fields are zero. */
struct tree_change *tree_event_add(struct apply *apply, enum change_kind kind,
                                   const struct node *node);
/* Appends a change of data or attributes for each name of the node. */
void tree_event_add_each(struct apply *apply, enum change_kind kind, const struct node *node,
                         bool truncated);
/* Updates the newest change of the node with the current attributes of the node and its parent. */
void tree_event_amend(struct tree *tree, const struct node *node, const struct node *parent);
