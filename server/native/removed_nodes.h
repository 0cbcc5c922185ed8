/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps removed nodes for mounts whose programs still use them: an open in progress, a bind mount. Each is kept for
 * REMOVED_NODES_KEEP_MS, long enough for a mount to copy its data. This is not replicated state: a replica keeps only
 * nodes on which its own clients hold a promise, and a restart loses them. Event loop thread only.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "server/native/watch.h"
#include "server/tree/tree.h"

struct removed_nodes;

/* Registers with the tree to receive the removed nodes that have promises. Both arguments must outlive the result.
 * NULL: no memory. */
struct removed_nodes *removed_nodes_new(struct tree *tree, const struct watches *watches);
void removed_nodes_free(struct removed_nodes *removed);

/* The attributes of the node at its removal; NULL: it is not kept. Valid until the tree changes or removed_nodes_expire
 * runs. */
const struct node_attr *removed_nodes_find(const struct removed_nodes *removed, uint64_t ino);
/* Appends data[offset, offset + len) of a kept node. The range must lie within the data. ERR_MEMORY. */
enum err removed_nodes_read(const struct removed_nodes *removed, uint64_t ino, uint64_t offset,
                            size_t len, struct buffer *out);

/* Advances the time to `now_ms`; call between two entries. Drops the nodes kept for REMOVED_NODES_KEEP_MS, and the
 * oldest nodes while the total exceeds REMOVED_NODES_BYTES_MAX. */
void removed_nodes_expire(struct removed_nodes *removed, uint64_t now_ms);
