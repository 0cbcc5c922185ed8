/* SPDX-License-Identifier: Apache-2.0
 *
 * Sets of the chunks of a file. Bit i stands for the DATA_CHUNK_BYTES bytes from offset i * DATA_CHUNK_BYTES on.
 */
#pragma once

#include <stdint.h>

#include "common/base/limits.h"

_Static_assert(FILE_BYTES_LIMIT / DATA_CHUNK_BYTES <= 64, "a set of chunks must fit into 64 bits");

/* Returns the chunks that contain bytes of the range [from, to). `to` must not exceed FILE_BYTES_LIMIT. */
static inline uint64_t chunks_of(uint64_t from, uint64_t to)
{
    if (from >= to) {
        return 0;
    }
    return (UINT64_MAX << (from / DATA_CHUNK_BYTES)) &
           (UINT64_MAX >> (63 - (to - 1) / DATA_CHUNK_BYTES));
}
