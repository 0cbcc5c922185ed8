/* SPDX-License-Identifier: Apache-2.0
 *
 * Stages: writes that arrive in several parts. Private to server/tree.
 */
#pragma once

#include "common/wire.h"
#include "server/tree/tree_node.h"

struct apply;

/* A staged write. It is complete if `highest` is part_count - 1, because then no part number is missing. */
struct stage {
    uint64_t session;
    uint64_t id;
    uint32_t part_count; /* 0: there is no such stage */
    uint32_t highest;    /* highest part number */
    uint64_t row_bytes;  /* size counted against STAGED_BYTES_MAX */
    uint64_t end;        /* offset after the last byte of all ranges */
    uint64_t append_bytes;
};

/* Finds the stage that an operation names and checks that it has `part_count` parts. Id 0 means no stage and gives a
 * zeroed *out. ERR_STAGE_LOST. */
enum err stage_find(const struct apply *apply, uint64_t id, uint32_t part_count, struct stage *out);
/* The offsets that a part writes to in a patch. */
struct stage_part {
    uint64_t from; /* [from, to) covers all its ranges */
    uint64_t to;
    uint64_t append_at;
    uint64_t append_to;
};
/* Fills in `parts` from index `known` on, until about `bytes` bytes were read. The appended bytes of the first part go
 * to append_at. Returns the number of parts known now. */
uint32_t stage_scan(struct tree *tree, const struct stage *stage, struct stage_part *parts,
                    uint32_t known, uint64_t append_at, size_t bytes);
/* Writes the staged bytes that fall into the patch's window. `parts` must be complete. */
void stage_patch(const struct stage *stage, struct data_patch *patch,
                 const struct stage_part *parts);
/* The appended bytes of one part; valid until the next part is loaded. */
struct node_name stage_bytes(struct tree *tree, const struct stage *stage, uint32_t number);
/* Removes the stage. */
void stage_drop(struct tree *tree, const struct stage *stage);
/* Removes all stages of a session. */
void tree_stages_drop(struct tree *tree, uint64_t session);
