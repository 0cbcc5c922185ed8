/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the descendants of a path for getAllChildrenNumber, one page per turn.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buffer.h"

struct client;
struct replica;
struct tree;

/* A count in progress. */
struct zk_descendants {
    struct buffer places; /* stack of directories still to count */
    uint64_t total;
};

/* Starts the count for a getAllChildrenNumber request. The caller must call zk_descendants_done even after an error.
 * Returns ERR_MEMORY or an error for the client. */
enum err zk_descendants_begin(struct replica *replica, struct client *client, const uint8_t *body,
                              size_t len, struct zk_descendants *out);
/* Counts for one turn. Sets *out_end when below->total is final. ERR_MEMORY. */
enum err zk_descendants_continue(struct tree *tree, struct zk_descendants *below, bool *out_end);
void zk_descendants_done(struct zk_descendants *below);
