/* SPDX-License-Identifier: Apache-2.0
 *
 * A new node continues where a node of the past ended. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Finds the node that a new node of this kind succeeds, and gets its attributes with the highest counters that it has
 * had. Fails like place_find, or with ERR_INVALID if the kinds differ. */
enum err successor_find(struct apply *apply, const Wire__CreateOp *op, struct node_attr *out);
/* Gives a new node the counters, face, lifetime and ZooKeeper ACL of `from`. */
void successor_init(struct tree *tree, struct node_attr *attr, const struct node_attr *from);
/* Applies SetattrOp.from to the node at `at`. */
enum err successor_set(struct apply *apply, struct place *at, const Wire__Address *address);
