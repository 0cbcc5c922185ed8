/* SPDX-License-Identifier: Apache-2.0
 *
 * Transactions. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Discards a transaction that is suspended until the next iteration. */
void multi_drop(struct tree *tree);
/* Runs `change` atomically: all its writes are kept, or none. */
enum err multi_as_one(struct apply *apply,
                      enum err (*change)(struct apply *apply, const void *message),
                      const void *message);
/* Returns memory for the results of `count` parts. The tree owns it; it is valid until the next call. */
struct tree_part *tree_parts_reserve(struct tree *tree, size_t count);

/* Writes the counters to the state row (tree.c). */
void tree_state_store(struct tree *tree);
