/* SPDX-License-Identifier: Apache-2.0
 *
 * Heirs: files that replace a ZooKeeper application's node and inherit its properties. Private to server/tree.
 */
#ifndef QUORUMFS_TREE_HEIR_H
#define QUORUMFS_TREE_HEIR_H

#include "server/tree/tree_internal.h"

/* Sets tree->has_left: checks whether any vacated names are recorded. */
void heirs_load(struct tree *tree);
/* `heir` replaces the file `old`, which may be removed already and had this ACL (empty: none). If `old` belonged to an
 * application, `heir` does from now on. The caller must call node_store. */
void heir_take(const struct apply *apply, struct node_attr *heir, const struct node_attr *old,
               const uint8_t *acl, size_t len);
/* `heir` takes a free name. Acts like heir_take if an application's node recently vacated that name. */
void heir_come(const struct apply *apply, struct node_attr *heir, uint64_t parent,
               struct node_name name);
/* Records that a rename takes this name from a node. */
void heir_leave(const struct apply *apply, const struct node_attr *attr, struct node_name name);
/* Forgets the name that a node has vacated, as when the node is removed. */
void heir_forget(struct tree *tree, const struct node_attr *attr);

#endif
