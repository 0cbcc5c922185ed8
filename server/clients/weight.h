/* SPDX-License-Identifier: Apache-2.0
 *
 * Estimates what an operation will cost before it is applied. The size of a request is no guide: a few bytes can copy a
 * file, or extend it by 64 MiB.
 */
#pragma once

#include <stdint.h>

#include "common/base/limits.h"
#include "common/wire/wire.h"

struct replica;

/* A unit of work is one changed node, or this many bytes. */
#define WORK_UNIT_BYTES (4u * KIB)

struct weight {
    uint64_t work;
    uint64_t
        written_bytes; /* rows that need new space on the disk; 0 if the operation only frees space */
    uint64_t growth_bytes; /* by how much the tree becomes larger */
};

struct weight weight_of(struct replica *replica, const Wire__Op *op);

/* Returns an upper bound on the row bytes that a write produces. A write rewrites whole chunks. */
uint64_t weight_rows_of_write(struct replica *replica, const Wire__WriteOp *op);
