/* SPDX-License-Identifier: Apache-2.0
 *
 * Adds up the sizes of directories, as `du` would for an anonymous client. The tree stores no sums, and a page must be
 * quick. So the work has a limit, and a sum can be partial.
 */
#pragma once

#include "server/tree/tree.h"

struct size_sum {
    uint64_t bytes;
    uint64_t nodes;
    bool is_partial; /* some nodes are not public, or are beyond the limit */
};

/* The directories that are still to be listed. Must start zeroed. */
struct sizes {
    struct buffer queue;
};

/* Asks to add the nodes below the child `name` of the directory `dir` to *sum, which must last until sizes_add_up. */
void sizes_ask(struct sizes *sizes, struct node_name dir, struct node_name name,
               struct size_sum *sum);
/* Lists the directories level by level, so that a large one does not take the whole limit. Frees the queue. */
void sizes_add_up(struct sizes *sizes, struct tree *tree);
