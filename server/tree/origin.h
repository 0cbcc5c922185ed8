/* SPDX-License-Identifier: Apache-2.0
 *
 * Where a tree comes from that was restored or recovered into a new ensemble.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct tree;

/* The id of the first in a line of ensembles that took over from each other (wire.proto, Welcome). */
struct lineage {
    bool is_known;
    uint8_t id[16];
};

/* How a restore or a recovery began this ensemble. All zeros if it began empty. */
struct tree_origin {
    uint64_t index;         /* lower zxids and session ids are those of former ensembles */
    struct lineage lineage; /* known only after a take-over */
};

struct tree_origin tree_origin(struct tree *tree);
/* Skips to origin->index, as if the entries up to it were empty. Also skips inos, because the kernels of running hosts
 * still know lost nodes by theirs. Only for a stopped replica that founds an ensemble. */
void tree_set_origin(struct tree *tree, const struct tree_origin *origin);
