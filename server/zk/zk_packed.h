/* SPDX-License-Identifier: Apache-2.0
 *
 * The names of a directory in wire format. Names can be added and removed while views of older states are still being
 * sent. Pure.
 */
#pragma once

#include "common/base/array.h"
#include "common/base/buffer.h"
#include "common/base/err.h"

struct zk_packed {
    ARRAY(struct slot) slots;
    struct buffer wanted; /* scratch space for the name to remove */
    uint64_t highest;     /* highest cookie ever added */
    uint64_t count;
    size_t bytes;   /* total size of the names in an answer */
    size_t *memory; /* counter of allocated bytes, shared by all sets and their views */
};

/* A snapshot of the names, in any order. */
struct zk_packed_view {
    ARRAY(struct part *) parts;
    size_t at; /* index of the next part */
    size_t *memory;
};

/* Initialises an empty set. `memory` must outlive the set and its views. */
void zk_packed_init(struct zk_packed *packed, size_t *memory);
void zk_packed_done(struct zk_packed *packed);

/* zk_packed_add needs a name that is absent, and zk_packed_remove one that is present. Adding is cheaper in ascending
 * cookie order. After ERR_TOO_BIG the set is no longer correct. */
enum err zk_packed_add(struct zk_packed *packed, uint64_t cookie, const uint8_t *name, size_t len);
void zk_packed_remove(struct zk_packed *packed, uint64_t cookie, const uint8_t *name, size_t len);

/* Takes a snapshot, which later changes do not affect. */
void zk_packed_view_open(const struct zk_packed *packed, struct zk_packed_view *out);
/* Returns the next chunk of names, valid until the next call; NULL at the end. */
const struct buffer *zk_packed_next(struct zk_packed_view *view);
/* Accepts a zeroed struct. */
void zk_packed_view_done(struct zk_packed_view *view);
