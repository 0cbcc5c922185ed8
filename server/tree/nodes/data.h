/* SPDX-License-Identifier: Apache-2.0
 *
 * The rows that hold the data of a node. Private to server/tree.
 */
#pragma once

#include "server/tree/nodes/node.h"

/* Appends data[offset, offset + len) to *out. The whole range must exist. Fails with ERR_TOO_BIG at out->max. */
enum err data_read(struct tree *tree, const struct node *node, uint64_t offset, size_t len,
                   struct buffer *out);
/* Removes the data rows of a node that is being removed. */
void data_remove(struct tree *tree, const struct node *node);
/* Removes the data rows of a node that is about to get another data id. */
void data_remove_replaced(struct tree *tree, const struct node_attr *attr);
/* Drops the leftover data of removed nodes. The previous process was still keeping this data when it exited. */
void removed_drop_all(struct tree *tree);
/* Drops the data that a history kept for a removed node or a replaced id. Returns the number of data rows. */
size_t removed_release(struct tree *tree, uint64_t id);

/* ---- single chunks ---- */

/* The length of the chunk at offset `at` in data of length `data_bytes`. */
size_t data_chunk_bytes(uint64_t data_bytes, uint64_t at);
struct row_key key_of_chunk_at(const struct node *node, uint64_t at);
/* Returns the stored bytes of a chunk; valid until another chunk is loaded. */
const uint8_t *data_chunk_load(struct tree *tree, const struct node *node, uint64_t at,
                               size_t *out_len);
/* Calls drop() for chunk number `first` and all following chunks. `bytes` is the length of the data. Returns the total
 * number of chunks in that data. */
size_t data_drop_chunks(struct tree *tree, uint64_t id, uint32_t first, uint64_t bytes,
                        void (*drop)(struct tree *tree, struct row_key key));
