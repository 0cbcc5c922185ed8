/* SPDX-License-Identifier: Apache-2.0
 *
 * Distinguishes torn from damaged groups. Both leave a wrong checksum at the end of the log. A torn group results from
 * an interrupted write. It was never reported as durable, so it can be dropped. A damaged group was durable once, so
 * other replicas rely on its entries.
 *
 * Unwritten space reads as zeros, and a crash keeps or loses each sector of an unfinished write as a whole. So a
 * torn group is correct except for some sectors that are all zeros. Every other difference is damage.
 *
 * But the data in a group can itself contain all-zero sectors, so the trailer records their number. A group with more
 * all-zero sectors than recorded was not fully written. If the end of the group was not written, the trailer is
 * missing. That is detected because a trailer never ends in a zero byte.
 *
 * This file does no I/O.
 */
#include "server/log/log_format.h"

#include <string.h>
#include <xxhash.h>

#define TRAILER_END 0x45u /* the last byte of a trailer */

static bool is_zero(const uint8_t *bytes, size_t len)
{
    return len == 0 || (bytes[0] == 0 && memcmp(bytes, bytes + 1, len - 1) == 0);
}

/* The last word of a trailer: a checksum of the preceding bytes, and TRAILER_END. */
static uint32_t trailer_word(const uint8_t trailer[static LOG_TRAILER_BYTES])
{
    return ((uint32_t)XXH3_64bits(trailer, LOG_TRAILER_BYTES - 4) & ~0xffu) | TRAILER_END;
}

void log_trailer_put(struct buffer *group, uint64_t offset)
{
    uint8_t *trailer = group->data + group->len - LOG_TRAILER_BYTES;
    uint32_t zeros = 0;

    put_be64(trailer, offset + group->len);
    for (size_t at = 0; at < group->len; at += LOG_SECTOR_BYTES) {
        zeros += is_zero(group->data + at, LOG_SECTOR_BYTES) ? 1 : 0;
    }
    put_be32(trailer + 8, zeros);
    put_be32(trailer + 12, trailer_word(trailer));
}

void log_rest_add(struct log_rest *rest, const uint8_t *bytes, size_t len)
{
    rest->added_bytes += len;
    if (is_zero(bytes, len)) {
        rest->trailing_zeros++;
        return;
    }
    rest->bytes = rest->added_bytes;
    rest->zeros += rest->trailing_zeros;
    rest->trailing_zeros = 0;
    if (len < LOG_SECTOR_BYTES) {
        rest->is_cut = true;
        return;
    }
    if (rest->added_bytes == LOG_SECTOR_BYTES) {
        memcpy(rest->first, bytes, LOG_SECTOR_BYTES);
    }
    memcpy(rest->trailer, bytes + LOG_SECTOR_BYTES - LOG_TRAILER_BYTES, LOG_TRAILER_BYTES);
}

/* True if no header was written to the sector. One flipped bit in free space does not count as a header. */
static bool is_blank(const uint8_t sector[static LOG_SECTOR_BYTES])
{
    size_t set = 0;

    for (size_t i = 0; i < LOG_SECTOR_BYTES; i++) {
        set += sector[i] != 0 ? 1 : 0;
    }
    return set <= 1;
}

bool log_rest_is_torn(const struct log_rest *rest, uint64_t offset, uint64_t chain)
{
    const uint8_t *entry = rest->first + LOG_GROUP_HEADER_BYTES;
    struct log_group group;

    if (rest->is_cut || is_blank(rest->first)) {
        return true;
    }
    if (get_be32(rest->trailer + 12) == trailer_word(rest->trailer) &&
        get_be64(rest->trailer) == offset + rest->bytes) {
        return rest->zeros > get_be32(rest->trailer + 8);
    }
    if (is_zero(entry, LOG_ENTRY_HEADER_BYTES)) {
        return true; /* the write was cut off within the first sector */
    }
    if (!log_group_peek(rest->first, offset, UINT64_MAX, &group) || group.chain != chain) {
        return false;
    }
    if (group.bytes != rest->bytes) {
        return group.bytes > rest->bytes;
    }
    /* The group has its full length. A group with a trailer is torn only if the end of the trailer is missing. Older
     * releases wrote groups without a trailer. Such a group counts as torn if any of its sectors is all zeros. */
    return log_group_has_trailer(rest->first) ? rest->trailer[LOG_TRAILER_BYTES - 1] == 0
                                              : rest->zeros > 0;
}
