/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks the missing range of a patch as writes are refused or accepted.
 */
#include "fs/mount/files/refused.h"

#include <stdbool.h>

static bool is_data_missing(const struct refused *refused)
{
    return refused->err != ERR_OK && refused->bytes > 0;
}

void refused_write(struct refused *refused, uint64_t offset, uint64_t bytes, enum err err)
{
    uint64_t end = offset + bytes;
    if (is_data_missing(refused)) {
        uint64_t old_end = refused->offset + refused->bytes;
        offset = refused->offset < offset ? refused->offset : offset;
        end = old_end > end ? old_end : end;
    }
    *refused = (struct refused){.err = err, .offset = offset, .bytes = end - offset};
}

void refused_length(struct refused *refused, enum err err)
{
    if (!is_data_missing(refused)) {
        *refused = (struct refused){.err = err};
    }
}

void refused_is_written(struct refused *refused, uint64_t offset, uint64_t bytes)
{
    uint64_t end = offset + bytes;
    if (!is_data_missing(refused) ||
        (offset <= refused->offset && end >= refused->offset + refused->bytes)) {
        *refused = (struct refused){0};
    } else if (offset <= refused->offset && end > refused->offset) {
        refused->bytes -= end - refused->offset;
        refused->offset = end;
    }
}

void refused_is_truncated(struct refused *refused, uint64_t length)
{
    if (!is_data_missing(refused) || length <= refused->offset) {
        *refused = (struct refused){0};
    }
}
