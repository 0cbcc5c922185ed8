/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs reads of the tree under a guard (rows/guard.h).
 */
#include "server/tree/nodes/guarded.h"

#include "server/tree/rows/guard.h"

enum err tree_try(struct tree *tree, enum err (*work)(void *arg), void *arg)
{
    RETURN_GUARDED(tree, work(arg));
}

enum err tree_try_lookup(struct tree *tree, const struct tree_address *at,
                         const struct tree_identity *who, struct node_attr *out,
                         struct node_attr *parent_attr)
{
    RETURN_GUARDED(tree, tree_lookup(tree, at, who, out, parent_attr));
}

enum err tree_try_read(struct tree *tree, const struct tree_address *at,
                       const struct tree_identity *who, uint64_t offset, uint64_t bytes_max,
                       struct node_attr *out_attr, struct buffer *out)
{
    RETURN_GUARDED(tree, tree_read(tree, at, who, offset, bytes_max, out_attr, out));
}

enum err tree_try_xattrs(struct tree *tree, const struct tree_address *at,
                         const struct tree_identity *who, tree_xattr_fn *each, void *arg,
                         struct node_attr *out_attr, struct buffer *out_holder)
{
    RETURN_GUARDED(tree, tree_xattrs(tree, at, who, each, arg, out_attr, out_holder));
}

/* NOLINTNEXTLINE(readability-function-size): the parameters of tree_children. */
enum err tree_try_children(struct tree *tree, const struct tree_address *at,
                           const struct tree_identity *who, uint64_t cookie, tree_child_fn *each,
                           void *arg, struct node_attr *out_attr, bool *out_end)
{
    RETURN_GUARDED(tree, tree_children(tree, at, who, cookie, each, arg, out_attr, out_end));
}

enum err tree_try_child_names(struct tree *tree, uint64_t dir, uint64_t cookie,
                              tree_child_name_fn *each, void *arg, bool *out_end)
{
    RETURN_GUARDED(tree, (*out_end = tree_child_names(tree, dir, cookie, each, arg), ERR_OK));
}
