/* SPDX-License-Identifier: Apache-2.0
 *
 * Distinguishes a group torn by a crash from one damaged after it was durable, using the group's trailer:
 *
 *     be64  end offset of the group in its file
 *     be32  how many of its sectors are all zeros
 *     be32  24 bits of the XXH3-64 over these 12 bytes, then a byte that is not zero
 */
#pragma once

#include "server/log/log_internal.h"

/* Writes the trailer of an otherwise complete group that will be stored at `offset`. */
void log_trailer_put(struct buffer *group, uint64_t offset);

/* Describes the bytes after the last intact group of a file. Start with a zeroed struct. */
struct log_rest {
    uint64_t bytes; /* up to the last sector that is not all zeros */
    uint64_t zeros; /* all-zero sectors before that sector */
    uint8_t first[LOG_SECTOR_BYTES];
    uint8_t trailer[LOG_TRAILER_BYTES]; /* the last bytes of that sector */
    bool is_cut;                        /* the file ends within a sector */
    uint64_t looked_at;
    uint64_t zeros_behind;
};

/* Adds the next sector of the file; `len` is less than a sector only at the end of the file. */
void log_rest_add(struct log_rest *rest, const uint8_t *bytes, size_t len);
/* True if an interrupted write can have left `rest`; false if durable data has changed. The last intact group ends
 * at `offset` and has the checksum `chain`. No intact group may begin within `rest`. */
bool log_rest_is_torn(const struct log_rest *rest, uint64_t offset, uint64_t chain);
