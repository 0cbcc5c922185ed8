/* SPDX-License-Identifier: Apache-2.0
 *
 * A file that replaces a ZooKeeper application's node inherits its properties. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Sets tree->has_vacated: checks whether any vacated names are recorded. */
void inherit_load(struct tree *tree);
/* Call when `successor` replaces the file `old`, which may already be removed. `acl` is the ACL of `old` (empty: none).
 * If `old` belonged to a ZooKeeper application, `successor` inherits its properties. The caller must call
 * node_store. */
void inherit_from(const struct apply *apply, struct node_attr *successor,
                  const struct node_attr *old, const uint8_t *acl, size_t len);
/* Call when `successor` takes a free name. Acts like inherit_from if an application's node recently vacated that
 * name. */
void inherit_at_name(const struct apply *apply, struct node_attr *successor, uint64_t parent,
                     struct node_name name);
/* Records that a rename takes this name from a node. */
void inherit_note_vacated(const struct apply *apply, const struct node_attr *attr,
                          struct node_name name);
/* Forgets the name that a node has vacated, for example because the node is being removed. */
void inherit_forget_vacated(struct tree *tree, const struct node_attr *attr);
