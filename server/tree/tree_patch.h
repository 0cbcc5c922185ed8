/* SPDX-License-Identifier: Apache-2.0
 *
 * Patches: applying one write to the data of a node. Private to server/tree.
 */
#pragma once

#include "common/wire.h"
#include "server/tree/tree_stage.h"

/* The length of the data at each step of a patch. */
struct lengths {
    uint64_t kept;      /* old data that is preserved */
    uint64_t append_at; /* after all writes except the append */
    uint64_t bytes;     /* final length */
    uint64_t saved;     /* truncated data that a history has to copy */
};

/* The data sources of a patch besides its own bytes. */
struct sources {
    struct stage stage;
    const struct node *from; /* node whose data is copied first; NULL: none */
};

/* Writes the node's new data, including the staged parts. The caller must then call node_store and stage_drop. Returns
 * false if the work needs another turn: nothing is visible yet, and the same entry must be applied again from its
 * beginning. */
bool patch_do(struct tree *tree, struct node *node, const Wire__WriteOp *op,
              const struct sources *sources, const struct lengths *lengths);
/* Finds the stage and lengths of a new file's initial content. ERR_STAGE_LOST, ERR_FILE_TOO_BIG. In tree_file.c. */
enum err file_check_first(struct apply *apply, const Wire__WriteOp *op, struct sources *out_sources,
                          struct lengths *out_lengths);

/* True while a write of several turns is in progress. */
bool patch_waits(const struct tree *tree);
/* Discards the write that is in progress. */
void patch_drop(struct tree *tree);
