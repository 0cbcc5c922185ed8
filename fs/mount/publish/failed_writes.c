/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers the byte range of a file that the mount has refused to write, until the program writes that range again or
 * truncates it away.
 */
#include "fs/mount/publish/failed_writes.h"

#include <stdbool.h>
#include <sys/param.h>

static bool is_data_missing(const struct refused *refused)
{
    return refused->err != ERR_OK && refused->bytes > 0;
}

void refused_write(struct refused *refused, uint64_t offset, uint64_t bytes, enum err err)
{
    uint64_t end = offset + bytes;
    if (is_data_missing(refused)) {
        offset = MIN(offset, refused->offset);
        end = MAX(end, refused->offset + refused->bytes);
    }
    *refused = (struct refused){.err = err, .offset = offset, .bytes = end - offset};
}

void refused_length(struct refused *refused, enum err err)
{
    if (!is_data_missing(refused)) {
        *refused = (struct refused){.err = err};
    }
}

void refused_note_write(struct refused *refused, uint64_t offset, uint64_t bytes)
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

void refused_note_truncate(struct refused *refused, uint64_t length)
{
    if (!is_data_missing(refused) || length <= refused->offset) {
        *refused = (struct refused){0};
    }
}
