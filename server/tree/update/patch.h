/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies writes to the data of a node. A write that is too large for one log entry arrives in several parts, which are
 * stored in an "upload" until the write is applied. Private to server/tree.
 */
#pragma once

#include "server/tree/update/data_patch.h"

struct apply;

enum upload_kind {
    UPLOAD_PATCH = 0,  /* ranges and appended bytes */
    UPLOAD_CHUNKS = 1, /* complete data, in 'D' rows (ChunkOp) */
    UPLOAD_CHANGES =
        2, /* parts of a transaction that the admitting replica has completed and checked */
};

/* An uploaded write. The upload is complete if `highest` equals part_count - 1, because then no part number is missing. */
struct upload {
    uint64_t session;
    uint64_t id;
    uint32_t part_count; /* 0 if the upload does not exist */
    uint32_t highest;    /* highest part number */
    uint64_t row_bytes;  /* size counted against UPLOADED_BYTES_MAX */
    uint64_t end;        /* offset after the last byte of all ranges */
    uint64_t append_bytes;
    enum upload_kind kind;
    uint64_t data_id; /* for UPLOAD_CHUNKS */
};

/* Finds the upload that an operation refers to. If `id` is 0, the operation has no upload and *out is zeroed. Fails with
 * ERR_STAGE_LOST unless the upload has exactly the parts 0 to part_count - 1. */
enum err upload_find(const struct apply *apply, uint64_t id, uint32_t part_count,
                     struct upload *out);
/* The ranges of file offsets that one part of an upload writes. */
struct upload_part {
    uint64_t from; /* [from, to) covers all ranges of the part */
    uint64_t to;
    uint64_t chunks; /* the chunks that these ranges touch (common/wire/chunks.h) */
    uint64_t append_at;
    uint64_t append_to;
};
/* Reads the parts of an upload, starting at part number `known`. Records the file offsets of each part in `parts`. Stops
 * after reading about `bytes` bytes. append_at is the file offset for the appended data of part 0. Returns how many
 * elements of `parts` are now filled in. */
uint32_t upload_scan(struct tree *tree, const struct upload *upload, struct upload_part *parts,
                     uint32_t known, uint64_t append_at, size_t bytes);
/* Writes the uploaded bytes that fall into the patch's window. `parts` must be complete. */
void upload_patch(const struct upload *upload, struct data_patch *patch,
                  const struct upload_part *parts);
/* The appended bytes of one part; valid until the next part is loaded. */
struct node_name upload_bytes(struct tree *tree, const struct upload *upload, uint32_t number);
void upload_drop(struct tree *tree, const struct upload *upload);
/* Like upload_drop, after a write has used the upload. Uploaded chunks stay, because they belong to the node now. */
void upload_drop_used(struct tree *tree, const struct upload *upload);
/* Removes a batch of the session's uploads. Returns true if more remain. */
bool tree_uploads_drop(struct tree *tree, uint64_t session);

/* The plan of a write: the sources of its data, and the length of the node's data after each step. */
struct write_plan {
    const Wire__WriteOp *op;
    struct upload upload;
    const struct node *from;     /* node whose data is copied first; NULL: none */
    uint64_t kept;               /* length of the old data that is preserved */
    uint64_t append_at;          /* length of the data just before the append */
    uint64_t bytes;              /* final length */
    uint64_t saved;              /* number of cut-off bytes that must be copied into the history */
    struct upload_part uploaded; /* covers the ranges of all uploaded parts; set by patch_do */
};

/* Finds the node whose data is to be copied, and checks read permission. The node is in tree->scratch.to. */
enum err write_find_source(struct apply *apply, const Wire__Address *at, const struct node **out);
/* Writes the node's new data, including the uploaded parts. The caller must then call node_store and upload_drop_used.
 * Returns false if the work needs another iteration. In that case nothing is visible yet, and the caller must apply the same
 * log entry again. */
bool patch_do(struct tree *tree, struct node *node, struct write_plan *plan);
/* Discards the write that is in progress. */
void patch_drop(struct tree *tree);
