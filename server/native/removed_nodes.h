/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps removed nodes readable for mounts that still use them, for example for an open in progress or a bind mount.
 * Each node is kept for REMOVED_NODES_KEEP_MS, long enough for a mount to copy its data. This state is not replicated.
 * A replica keeps only nodes on which its own clients hold a promise, and loses them at a restart. Event loop thread
 * only.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "server/native/promises.h"
#include "server/tree/tree.h"

struct removed_nodes;

/* Creates the table and registers it with the tree. The tree then hands over each removed node, and the table keeps the
 * node if a client holds a promise on it. Both arguments must outlive the result. Returns NULL if out of memory. */
struct removed_nodes *removed_nodes_new(struct tree *tree, const struct watches *watches);
void removed_nodes_free(struct removed_nodes *removed);

/* Returns the attributes that the node had at its removal, or NULL if the node is not kept. The result is valid until
 * the tree changes or removed_nodes_expire runs. */
const struct node_attr *removed_nodes_find(const struct removed_nodes *removed, uint64_t ino);
/* Appends data[offset, offset + len) of a removed node that is still kept. The range must be within the data. Fails
 * with ERR_MEMORY. */
enum err removed_nodes_read(const struct removed_nodes *removed, uint64_t ino, uint64_t offset,
                            size_t len, struct buffer *out);

/* Advances the time to `now_ms`, and drops the nodes that have been kept for REMOVED_NODES_KEEP_MS. Also drops the
 * oldest nodes while the total size exceeds REMOVED_NODES_BYTES_MAX. Drops nothing while a log entry is half applied.
 * Must not be called from within tree_apply. */
void removed_nodes_expire(struct removed_nodes *removed, uint64_t now_ms);

/* Drops the nodes early, because the disk is needed. */
void removed_nodes_make_room(struct removed_nodes *removed);

size_t removed_nodes_bytes(const struct removed_nodes *removed);
