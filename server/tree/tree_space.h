/* SPDX-License-Identifier: Apache-2.0
 *
 * What the replica must know about the tree to keep it from filling the disk.
 */
#pragma once

#include "server/tree/tree.h"

/* True if the operation, or one of its parts, might increase the size of the tree. */
bool tree_op_grows(const Wire__Op *op);
bool tree_part_grows(const Wire__Part *part);

/* The data of unfinished large writes. */
struct tree_uploaded {
    uint64_t part_bytes;  /* are written once more at the end */
    uint64_t chunk_bytes; /* stay where they are */
};

/* Data that was uploaded before this process started is missing. */
struct tree_uploaded tree_uploaded(const struct tree *tree);
