/* SPDX-License-Identifier: Apache-2.0
 *
 * The entry at which all replicas scrub their stores (docs/internals/consensus.md, "Scrubs").
 */
#pragma once

#include "server/tree/tree.h"

/* The newest ScrubOp. Both fields are 0 before the first. */
struct scrub_mark {
    uint64_t index;
    int64_t time_ns;
};

struct scrub_mark tree_scrub_mark(const struct tree *tree);
