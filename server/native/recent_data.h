/* SPDX-License-Identifier: Apache-2.0
 *
 * The recent versions of mirrored files, in memory. A mirror fetches the data of one state while the tree goes on
 * changing. Events carry small data, and removed_nodes.h keeps data of several chunks. This table keeps the sizes in
 * between. Event loop thread only.
 */
#pragma once

#include "common/base/buffer.h"
#include "server/tree/tree.h"

struct recent_data;

struct recent_data *recent_data_new(void);
void recent_data_free(struct recent_data *recent); /* accepts NULL */

/* Keeps the data that a node has after a change. Does nothing if the data has another size, has changed again, or would
 * have to be read from disk. */
void recent_data_keep(struct recent_data *recent, struct tree *tree, const struct node_attr *attr,
                      uint64_t now_ms);

/* Drops the versions that are older than RECENT_DATA_KEEP_MS. */
void recent_data_expire(struct recent_data *recent, uint64_t now_ms);

/* Returns the attributes of a version and sets *out_data, or returns NULL. Both are valid until the next call of another
 * function. */
const struct node_attr *recent_data_find(const struct recent_data *recent, uint64_t ino,
                                         uint64_t mzxid, const uint8_t **out_data);
