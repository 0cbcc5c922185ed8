/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests whether a node is cached: readable without waiting for the disk.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "server/tree/tree.h"

/* The rows that a read needs besides the node and its ancestors. */
struct tree_extra_rows {
    uint64_t offset; /* start of the data range */
    uint64_t bytes;  /* length of the range; may extend past the end */
    bool has_more;   /* the read needs extended attributes and the ACL */
    bool has_page;   /* the read needs one page of children */
    uint64_t cookie; /* the page starts after this cookie */
};

/* True if all rows that a read needs are in memory. Otherwise starts fetching the missing rows. Call the function again
 * when the store wakes the event loop. Missing nodes and invalid addresses count as cached. */
bool tree_is_cached(struct tree *tree, const struct tree_address *at,
                    const struct tree_extra_rows *rest);
