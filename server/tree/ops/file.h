/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes the data of files. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Replaces the node's data with at most FILE_BYTES_MAX bytes, regardless of quotas. */
void tree_file_replace(struct apply *apply, struct node *node, const struct buffer *bytes);
/* Plans a write to a node that has old_bytes of data. Finds the upload and the source node, and computes the lengths.
 * Fails with ERR_STAGE_LOST, ERR_FILE_TOO_BIG, or an error from reading the source. */
enum err write_plan_make(struct apply *apply, const Wire__WriteOp *op, uint64_t old_bytes,
                         struct write_plan *out);
/* Sets the mtime and atime that a write gives to a node. */
void write_set_times(const struct apply *apply, struct node_attr *attr, const Wire__WriteOp *op);
