/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps removed nodes readable for mounts that still use them, for example for an open in progress or a bind mount.
 * Each node is kept for REMOVED_NODES_KEEP_MS, long enough for a mount to copy its data. This state is not replicated,
 * and a replica loses it at a restart. Event loop thread only.
 *
 * A replica keeps a small node only if its own clients hold a promise on it. Data of several chunks is always kept, also
 * when it is replaced, because a mount that is in the middle of it can come from another replica.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "server/native/promises.h"
#include "server/tree/tree.h"

struct removed_nodes;

/* Creates the table and registers it with the tree, which then hands over removed nodes and replaced data. Both
 * arguments must outlive the result. */
struct removed_nodes *removed_nodes_new(struct tree *tree, const struct promises *promises);
void removed_nodes_free(struct removed_nodes *removed);

/* Returns the attributes that the node had when its data with this mzxid was replaced, or at its removal if `mzxid` is
 * 0. Returns NULL if that data is not kept. The result is valid until the tree changes or removed_nodes_expire runs. */
const struct node_attr *removed_nodes_find(const struct removed_nodes *removed, uint64_t ino,
                                           uint64_t mzxid);
/* Appends data[offset, offset + len) of a result of removed_nodes_find. The range must be within the data. Data of
 * several chunks is kept longer with each read. Fails like tree_removed_read. */
enum err removed_nodes_read(struct removed_nodes *removed, const struct node_attr *attr,
                            uint64_t offset, size_t len, struct buffer *out);

/* Advances the time to `now_ms`, and drops what has been kept for REMOVED_NODES_KEEP_MS. Also drops the oldest nodes
 * beyond REMOVED_NODES_BYTES_MAX, and the oldest data of several chunks beyond KEPT_DATA_BYTES_MAX. Drops nothing while
 * a log entry is half applied. Must not be called from within tree_apply. */
void removed_nodes_expire(struct removed_nodes *removed, uint64_t now_ms);

/* Lets removed_nodes_expire also drop everything that has by now been idle for more than KEPT_DATA_MS_MIN. */
void removed_nodes_expire_idle(struct removed_nodes *removed);

/* Drops the nodes early, because the disk is needed. Data of several chunks stays for KEPT_DATA_MS_MIN. */
void removed_nodes_make_room(struct removed_nodes *removed);

/* Drops data of several chunks early, if it takes much of a disk of this size. 0 means that the size is unknown. Drops
 * the oldest nodes beyond `bytes_max` at once, even if they are being read. */
void removed_nodes_fit_disk(struct removed_nodes *removed, uint64_t disk_bytes, uint64_t bytes_max);

size_t removed_nodes_bytes(const struct removed_nodes *removed);
