/* SPDX-License-Identifier: Apache-2.0
 *
 * The directories that mirrors hold, with their digests (docs/internals/replica.md, "Mirrors"). This table is in
 * memory only. It finds the subtree promises that a change concerns, and reads no row of an ancestor for that. It also
 * limits the work that mirrors cause in one iteration. Event loop thread only.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/base/array.h"
#include "common/base/buffer.h"
#include "server/native/promises.h"
#include "server/tree/tree.h"

/* Added to the ino of a directory, these bits name the promise to report its renames. A mirror stands for a path, so it
 * holds this promise on each ancestor of its root. */
#define ANCESTOR_PROMISE (3ull << 62)

struct subtrees;

/* The totals of everything below a directory, as a mirror holds it. */
struct subtree_sum {
    uint64_t digest;
    uint64_t nodes;
    uint64_t bytes;
};

struct subtrees *subtrees_new(void);
void subtrees_free(struct subtrees *subtrees); /* accepts NULL */

/* Computes the sums of a directory and of all directories below it. Their changes are followed from then on. Fails with
 * ERR_BUSY if the work needs another iteration, and with ERR_TOO_BIG above MIRROR_NODES_MAX nodes. */
enum err subtrees_compute(struct subtrees *subtrees, struct tree *tree,
                          const struct node_attr *dir);

/* Returns the sum that subtrees_compute has computed since the last change. It is zero for any other node. */
struct subtree_sum subtrees_sum(const struct subtrees *subtrees, uint64_t ino);

/* True if subtrees_change has work to do. */
bool subtrees_are_used(const struct subtrees *subtrees);

NAMED_ARRAY(numbers, uint64_t);

/* Call for each change of the tree, in order. Appends the numbers of the promises of mirrors that the change
 * concerns to `concerned`. */
void subtrees_change(struct subtrees *subtrees, struct tree *tree, const struct promises *promises,
                     const struct tree_change *change, struct numbers *concerned);

/* Asks for permission to read so many rows for a mirror. Returns false if that must wait for another iteration. */
bool subtrees_may_read(struct subtrees *subtrees, uint32_t rows);

/* Call at the end of each iteration. Returns true if work is waiting for the next iteration. */
bool subtrees_iteration(struct subtrees *subtrees);
