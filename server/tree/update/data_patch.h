/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives a node new data. Private to server/tree.
 */
#pragma once

#include "server/tree/nodes/node.h"

/* Gives the node `bytes` of data that are stored under `id` already; 0 bytes need no rows. The old data is removed or
 * stays in place for its history and its readers, so no chunk is copied. The caller must call node_store. */
void data_replace(struct tree *tree, struct node *node, uint64_t id, uint64_t bytes);

#define PATCH_CHUNKS 2u /* chunks in memory at a time */

/* Rewrites the data of a node, one window of a few chunks at a time:
 *
 *     data_patch_begin(&patch, tree, node, kept, bytes);
 *     while (data_patch_next(&patch)) {
 *         data_patch_write(&patch, ...); ... all writes, in the same order for each window
 *     }
 */
struct data_patch {
    struct tree *tree;
    struct node *node;
    uint64_t kept;     /* length of the old data that is preserved */
    uint64_t bytes;    /* new length */
    uint64_t at;       /* offset of the window */
    size_t len;        /* length of the window, or 0 between two windows */
    size_t touched;    /* number of chunks changed so far */
    uint64_t saved_at; /* offset of the next chunk that data_patch_save copies into the history */
    bool overwrites;   /* the patch changes or truncates old data, rather than only appending */
    /* The new rows get the id tree->next_ino, and the end of the patch calls data_replace. */
    bool has_new_id;
    bool is_loaded[PATCH_CHUNKS];
};

/* Starts a patch that preserves the first `kept` bytes and sets the length to `bytes`. `kept` must not exceed the old
 * or the new length. Bytes that are neither preserved nor written become zeros. */
void data_patch_begin(struct data_patch *patch, struct tree *tree, struct node *node, uint64_t kept,
                      uint64_t bytes);
/* If the patch truncates a node that has a history, copies the truncated chunks into the history. Call this before the
 * first window. Returns false if copying stopped early because patch->touched reached touched_max. */
bool data_patch_save(struct data_patch *patch, size_t touched_max);
/* Stores the current window and moves to the next. Returns false at the end: attr.data_bytes is then the new length,
 * and the caller must call node_store. */
bool data_patch_next(struct data_patch *patch);
/* Stores the current window, so that the tree's scratch memory is free until the next window. */
void data_patch_flush(struct data_patch *patch);
/* True if [from, to) overlaps the window. */
bool data_patch_overlaps(const struct data_patch *patch, uint64_t from, uint64_t to);
/* Writes the part of `data` that falls into the window. The whole range must lie within patch->bytes. */
void data_patch_write(struct data_patch *patch, uint64_t offset, const uint8_t *data, size_t len);
/* Does a whole patch without windows, and with the same rows. The patch must keep nothing, and `data` must be all of its
 * bytes, at most one chunk. */
void data_patch_whole(struct data_patch *patch, const uint8_t *data);
