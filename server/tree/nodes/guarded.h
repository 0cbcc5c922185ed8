/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads that survive a damaged row (docs/internals/consensus.md, "Corruption"). Each is like the function of tree.h
 * without `try`, but can also fail with ERR_CORRUPT. Its other results are then incomplete. Any other function of the
 * tree calls kv.give_up at a damaged row, so that no caller can mistake the row for a missing one.
 */
#pragma once

#include "server/tree/tree.h"

/* Returns the result of work(arg), or ERR_CORRUPT. A damaged row ends `work` by a longjmp. So `work` must own no memory
 * that its caller cannot free. If `work` was applying an entry, the tree and its unsaved rows must be thrown away. */
enum err tree_try(struct tree *tree, enum err (*work)(void *arg), void *arg);

enum err tree_try_lookup(struct tree *tree, const struct tree_address *at,
                         const struct tree_identity *who, struct node_attr *out,
                         struct node_attr *parent_attr);
enum err tree_try_read(struct tree *tree, const struct tree_address *at,
                       const struct tree_identity *who, uint64_t offset, uint64_t bytes_max,
                       struct node_attr *out_attr, struct buffer *out);
enum err tree_try_xattrs(struct tree *tree, const struct tree_address *at,
                         const struct tree_identity *who, tree_xattr_fn *each, void *arg,
                         struct node_attr *out_attr, struct buffer *out_holder);
enum err tree_try_children(struct tree *tree, const struct tree_address *at,
                           const struct tree_identity *who, uint64_t cookie, tree_child_fn *each,
                           void *arg, struct node_attr *out_attr, bool *out_end);
enum err tree_try_child_names(struct tree *tree, uint64_t dir, uint64_t cookie,
                              tree_child_name_fn *each, void *arg, bool *out_end);
