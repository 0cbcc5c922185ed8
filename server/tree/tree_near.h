/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests whether a node is "near": readable without waiting for the disk.
 */
#ifndef QUORUMFS_TREE_NEAR_H
#define QUORUMFS_TREE_NEAR_H

#include <stdbool.h>
#include <stdint.h>

#include "server/tree/tree.h"

/* The rows that a read needs besides the node and its ancestors. */
struct tree_rest {
    uint64_t offset; /* start of the data range */
    uint64_t bytes;  /* its length; may extend past the end */
    bool has_more;   /* extended attributes and ACL */
    bool has_page;   /* one page of children */
    uint64_t cookie; /* the page starts after this cookie */
};

/* Returns false, and starts a fetch, if some rows are only on disk. Ask again when the store wakes the event loop.
 * Missing nodes and invalid addresses count as near. */
bool tree_is_near(struct tree *tree, const struct tree_address *at, const struct tree_rest *rest);

#endif
