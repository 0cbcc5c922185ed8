/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a replica keep data that has left the tree, for clients that are still reading it.
 */
#pragma once

#include "server/tree/tree.h"

/* A hook that can retain the data of removed nodes, and replaced data, outside the replicated state. Its functions
 * return true to retain the data, and must not call into the tree. */
struct tree_removal_hook {
    void *context;
    /* Called for each removed node. `small_data` is valid during the call. If `small_data` is NULL, the data stays in the
     * kv until tree_removed_drop. */
    bool (*take)(void *context, const struct node_attr *attr, const uint8_t *small_data);
    /* Called when data of several chunks is replaced by data with another id. `attr` describes the old data. May be
     * NULL. */
    bool (*take_replaced)(void *context, const struct node_attr *attr);
};
void tree_set_removal_hook(struct tree *tree, const struct tree_removal_hook *removal_hook);

/* True if the hook has kept this data in the kv, and no rollback has given it back to its node. */
bool tree_removed_has(struct tree *tree, uint64_t id); /* takes the node_data_id */

/* Appends data[offset, offset + len) of such data to *out. The whole range must exist. Fails with ERR_TOO_BIG at out->max. */
enum err tree_removed_read(struct tree *tree, const struct node_attr *attr, uint64_t offset,
                           size_t len, struct buffer *out);

/* Drops the data if tree_removed_has is true. Call between log entries. */
void tree_removed_drop(struct tree *tree, uint64_t id);
