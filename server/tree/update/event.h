/* SPDX-License-Identifier: Apache-2.0
 *
 * The changes and the result that an entry reports. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Discards the changes and names of the previous entry. */
void tree_event_clear(struct tree *tree);
void tree_event_done(struct tree *tree);
/* Reserves room for `count` changes in advance, because growing a long list later would copy it and stall the event
 * loop. */
void tree_event_reserve(struct tree *tree, size_t count);
/* Copies a name into the memory for this entry's results. The copy is valid until the next entry. */
struct node_name tree_event_name(struct tree *tree, struct node_name name);
/* Appends a change that describes the node. Fields that do not come from the node are zero. */
struct tree_change *tree_event_add(struct apply *apply, enum change_kind kind,
                                   const struct node *node);
/* Appends a change of data or attributes for each name of the node. */
void tree_event_add_each(struct apply *apply, enum change_kind kind, const struct node *node,
                         bool truncated);
/* Finds the node's newest change in tree->output.changes. Copies the current attributes of `node` and `parent` into
 * that change. */
void tree_event_amend(struct tree *tree, const struct node *node, const struct node *parent);
/* Makes a node the result of the command, and returns ERR_OK. */
enum err result_set_node(const struct apply *apply, const struct node_attr *attr);
