/* SPDX-License-Identifier: Apache-2.0
 *
 * A file inherits from the ZooKeeper node that it replaces. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Call when `successor` replaces the file `old`. It does not matter whether `old` is already removed. If `old` belonged
 * to a ZooKeeper application, `successor` inherits its ACL, `native` flag and kind. `acl` is the ACL of `old`, or
 * empty. The caller must call node_store. */
void inherit_from(const struct apply *apply, struct node_attr *successor,
                  const struct node_attr *old, const uint8_t *acl, size_t len);
/* True if ZooKeeper clients see it as a change of the data that a rename puts `successor` in the place of `old`. */
bool inherit_is_edit(const struct tree *tree, const struct node_attr *successor,
                     const struct node_attr *old);
/* Call for such an edit. The caches of clients take the new data only if its version and mzxid are higher than the old
 * ones, even if the successor is the older file. The caller must set `moved`, and call node_store. */
void inherit_version(struct node_attr *successor, uint32_t old_version);
/* Call when `successor` takes a free name. A file of a ZooKeeper application might have had that name until a recent
 * rename. If so, `successor` inherits from that file as in inherit_from. */
void inherit_at_name(const struct apply *apply, struct node_attr *successor, uint64_t parent,
                     struct node_name name);
/* Records that a rename moves the node away from this name. */
void inherit_note_vacated(const struct apply *apply, const struct node_attr *attr,
                          struct node_name name);
/* Forgets the name that a node had before its last rename. Call this when the node is removed, for example. */
void inherit_forget_vacated(struct tree *tree, const struct node_attr *attr);
