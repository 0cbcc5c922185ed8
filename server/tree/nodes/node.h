/* SPDX-License-Identifier: Apache-2.0
 *
 * Nodes in memory, their rows and their data. Private to server/tree.
 */
#pragma once

#include <string.h>

#include "server/tree/rows/row.h"

/* A node in memory. Callers change its attributes in `attr`, and node_store encodes them into `row`. The holder (the
 * process that created the node), the last writer and small ("inline") data exist only in `row`. */
struct node {
    struct node_attr attr;
    struct node_name name; /* set by node_set_name; empty for the root */
    uint8_t name_bytes[NAME_BYTES_MAX];
    struct buffer row;
};

/* The fields that every 'N' row provides for a child, even if the row is only a hard link. */
struct child {
    uint64_t ino;
    uint64_t parent;
    uint64_t cookie;
    bool has_children;
};

static inline struct node_name name_of(const void *bytes, size_t len)
{
    return (struct node_name){.len = len, .bytes = bytes};
}

static inline struct node_name name_from_wire(ProtobufCBinaryData bytes)
{
    return name_of(bytes.data, bytes.len);
}

static inline bool name_equals(struct node_name a, struct node_name b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.bytes, b.bytes, a.len) == 0);
}

/* ---- nodes/node.c: rows of nodes ---- */

void node_done(struct node *node);
void node_set_name(struct node *node, struct node_name name);
void node_attr_decode(const uint8_t *row, size_t len, uint64_t parent, struct node_attr *out);
bool node_load_child(struct tree *tree, uint64_t parent, struct node_name name, struct node *out);
bool node_load(struct tree *tree, uint64_t ino, struct node *out);
struct child child_of(const struct row *row);
/* Reads the parent and the name from the 'P' row of a node. The name points into the row. */
uint64_t path_row_decode(const struct buffer *row, struct node_name *out_name);
/* Calls each() for the nodes below `top`, breadth-first, and for a hard-linked file once per name. If each() returns
 * false, the walk skips the node and its subtree. Overwrites tree->scratch.list. Stops and fails with ERR_LIMIT after
 * QUOTA_COUNT_MAX nodes. */
enum err node_walk(struct tree *tree, uint64_t top,
                   bool (*each)(void *arg, const struct node_attr *attr), void *arg);
/* Gets the ino of the node's parent. Returns false if there is no such node. The root is its own parent. */
bool node_parent(struct tree *tree, uint64_t ino, uint64_t *out_parent);

/* Initialises a new node without data. The caller sets its attributes and name. */
void node_init(struct node *node, const uint8_t *holder, size_t holder_len);
/* Writes the node's row. The key is built from attr.parent and the name, or from the ino if the file is hard-linked. */
void node_store(struct tree *tree, struct node *node);
/* Writes the row that maps the node's ino to its name. */
void node_store_path(struct tree *tree, const struct node *node);
/* Removes the rows of the node's current name. Call it before a rename changes the name. */
void node_unlink(struct tree *tree, const struct node *node);
/* Removes all rows of a node that has one name. */
void node_remove(struct tree *tree, const struct node *node);
/* Return the inline data and the holder. Both point into the node's row, so they are valid only until the node is
 * changed, stored or loaded again. */
const uint8_t *node_inline_data(const struct node *node);
struct node_name node_holder(const struct node *node);
/* Returns the name of the last writer of the data, or an empty name if the writer is unknown. Sets *out_time_ns to the
 * time of that write. The name points into the node's row, like the holder. */
struct node_name node_writer(const struct node *node, int64_t *out_time_ns);
/* Sets the name of the last writer in the row, or removes it if `len` is 0. The caller must call node_store. */
void node_set_writer(struct node *node, const uint8_t *writer, size_t len, int64_t time_ns);
/* Replaces the inline data in the row. The caller must call node_store. */
void node_set_inline_data(struct node *node, const uint8_t *data, size_t len);

bool node_data_is_inline(uint64_t data_bytes);
/* True if the node has more than one name. */
bool node_is_linked(const struct node_attr *attr);
bool node_may_have_children(const struct node_attr *attr);
bool node_shows_as_dir(const struct node_attr *attr);

/* ---- nodes/data.c: the data of a node ---- */

/* Appends data[offset, offset + len) to *out. The whole range must exist. May fail with ERR_MEMORY. */
enum err data_read(struct tree *tree, const struct node *node, uint64_t offset, size_t len,
                   struct buffer *out);
/* Removes the data rows of a node that is being removed. */
void data_remove(struct tree *tree, const struct node *node);
/* Gives the node `bytes` of data that are stored under `id` already; 0 bytes need no rows. The old data is removed or
 * stays in place for the node's history, so no chunk is copied. The caller must call node_store. */
void data_replace(struct tree *tree, struct node *node, uint64_t id, uint64_t bytes);
/* Drops the leftover data of removed nodes. The previous process was still keeping this data when it exited. */
void removed_drop_all(struct tree *tree);
/* Drops the data that a history kept for a removed node or a replaced id. Returns the number of data rows. */
size_t removed_release(struct tree *tree, uint64_t id);

/* ---- patches, in nodes/data.c ---- */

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
