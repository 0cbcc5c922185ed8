/* SPDX-License-Identifier: Apache-2.0
 *
 * The format of the log's files, and the sparse index of a segment. These functions do no I/O.
 *
 * A segment file, all numbers big-endian, everything in units of one sector (512 bytes):
 *
 *     sector 0   segment header: magic, format version, generation, first index, term and time of
 *                the entry before it, checksum in the last 8 bytes
 *     then       groups, each beginning on a sector and padded to one with zeros
 *     then       zeros to the end of the file (preallocated)
 *
 * A group is the unit that one fdatasync makes durable. It is never partly rewritten, and no group shares a sector
 * with another, so that a torn write cannot damage an older group:
 *
 *     offset 0  be64  XXH3-64 over all other bytes of the group
 *            8  be32  magic
 *           12  be32  kind: entries or truncation
 *           16  be32  bytes, header and padding included
 *           20  be32  number of entries
 *           24  be64  first index; in a truncation, the first index that is removed
 *           32  be64  offset of this group in its file
 *           40  be64  chain: the checksum of the previous group, or of the segment header
 *           48        entries; a truncation holds only the head of the last entry that stays
 *     the last 16  the trailer, which distinguishes a torn group from a damaged one (log_torn.c):
 *               be64  end offset of the group in its file
 *               be32  number of its sectors that are all zeros
 *               be32  24 bits of the XXH3-64 over these 12 bytes, then a byte that is not zero
 *
 * A group records its own offset, so that a copy of it, for example inside an entry's data, is never mistaken for a
 * group.
 *
 *     entry: be64 index, be64 term, be64 time_ns, be32 len, u8 type, u8 1 (0 in groups of older
 *            programs, which have no trailer), 2 zero bytes, data
 *
 * To remove entries within a segment, a truncation group is appended. So the removal is atomic, and bytes that are
 * already durable never change.
 *
 * A reset of the log creates a segment with the next generation number. Only the segments of the newest generation
 * belong to the log. Older ones are left over from a crash during the reset.
 */
#pragma once

#include "server/log/log.h"

#define LOG_SECTOR_BYTES 512u

/* ---- segments and groups (log_segment.c) ---- */

enum log_group_kind {
    LOG_GROUP_ENTRIES = 1,
    LOG_GROUP_TRUNCATION = 2,
};

#define LOG_GROUP_HEADER_BYTES 48u
#define LOG_ENTRY_HEADER_BYTES 32u
#define LOG_TRAILER_BYTES      16u
/* The overhead of each group: its header and trailer. */
#define LOG_GROUP_FRAME_BYTES (LOG_GROUP_HEADER_BYTES + LOG_TRAILER_BYTES)
/* Maximum data size of an entry. Such an entry fills a whole group. */
#define LOG_ENTRY_BYTES_MAX (LOG_GROUP_BYTES_MAX - LOG_GROUP_FRAME_BYTES - LOG_ENTRY_HEADER_BYTES)

/* Identifies an entry, often the one before a segment or a truncation. */
struct log_position {
    uint64_t index;
    uint64_t term;
    int64_t time_ns;
};

struct log_group {
    uint32_t kind;
    uint32_t bytes;
    uint32_t count;
    uint64_t first_index;
    uint64_t chain;    /* checksum of the group before */
    uint64_t checksum; /* checksum of this group */
};

/* An entry in the bytes of a group; `data` points into them. */
struct log_entry_view {
    struct log_position at;
    uint8_t type;
    uint32_t len;
    const uint8_t *data;
};

/* The name of a file in the log's directory. */
struct log_name {
    char text[32];
};

struct log_name log_segment_name(uint64_t first_index);
/* True if `name` is the name of a segment. */
bool log_segment_parse_name(const char *name, uint64_t *out_first_index);

struct log_header {
    struct log_position before; /* the entry in front of the segment */
    uint32_t generation;
    uint64_t checksum;
};

/* Encodes a header and sets its checksum. */
void log_header_encode(uint8_t sector[static LOG_SECTOR_BYTES], struct log_header *header);
bool log_header_decode(const uint8_t sector[static LOG_SECTOR_BYTES], struct log_header *out);

/* How many of the entries fit one group; at least one. */
size_t log_group_fit(struct raft_entry *const *entries, size_t count);

/* Replaces the content of the buffer with one group, ready to be written at `offset`. */
void log_group_encode(struct buffer *out, struct raft_entry *const *entries, size_t count,
                      uint64_t offset, uint64_t chain);
void log_group_encode_truncation(struct buffer *out, const struct log_position *before,
                                 uint64_t offset, uint64_t chain);

/* Decodes a group header from one sector. False if no group can begin here. */
bool log_group_peek(const uint8_t sector[static LOG_SECTOR_BYTES], uint64_t offset, uint64_t end,
                    struct log_group *out);
/* True if the checksum over all group->bytes matches. */
bool log_group_is_whole(const uint8_t *bytes, const struct log_group *group);
/* True if the group that begins with this sector has a trailer. */
bool log_group_has_trailer(const uint8_t sector[static LOG_SECTOR_BYTES]);

/* Reads the next entry of an intact group; *position starts at 0. False after the last entry, or if the group is
 * malformed: then fewer than group->count entries were read. */
bool log_entry_next(const uint8_t *bytes, const struct log_group *group, size_t *position,
                    struct log_entry_view *out);

/* ---- index of a segment (log_segment.c) ---- */

/* A mark in the sparse index of a segment. There is one mark per about 64 KiB of file, and one after each truncation.
 *
 * To find an entry, take the last mark whose index is not above the entry's, and scan the groups from that mark's
 * offset. Truncated entries stay in the file, but the scan never returns one, because the mark of a truncation points
 * past all the entries that the truncation removed. */
struct log_mark {
    uint64_t index;
    uint64_t offset;
};

struct log_segment {
    uint64_t first_index;
    struct log_position before;
    uint64_t end;       /* offset after the last durable group */
    uint64_t chain;     /* checksum of the last durable group */
    uint64_t zeros_end; /* reserved space has been zeroed in advance up to here */
    struct log_mark *marks;
    size_t mark_count;
    size_t mark_capacity;
};

/* The part of a segment to search for an index. */
struct log_extent {
    uint64_t segment; /* first index of the segment */
    uint64_t offset;
    uint64_t end;
    uint64_t index_end; /* one past the last index of the extent */
};

/* Adds the group that begins at segment->end to the segment's index. */
void log_segment_add(struct log_segment *segment, const struct log_group *group);
void log_segment_find(const struct log_segment *segment, uint64_t index, struct log_extent *out);

/* ---- torn groups (log_torn.c) ---- */

/* Writes the trailer of an otherwise complete group that will be stored at `offset`. */
void log_trailer_put(struct buffer *group, uint64_t offset);

/* Summarizes the bytes after the last intact group of a file, for log_rest_is_torn. Start with a zeroed struct. */
struct log_rest {
    uint64_t bytes; /* length up to and including the last non-zero sector */
    uint64_t zeros; /* all-zero sectors before the last non-zero sector */
    uint8_t first[LOG_SECTOR_BYTES];
    uint8_t trailer[LOG_TRAILER_BYTES]; /* the last bytes of the last non-zero sector */
    bool is_cut;                        /* the file ends within a sector */
    uint64_t added_bytes;               /* total bytes passed to log_rest_add */
    uint64_t trailing_zeros;            /* all-zero sectors after the last non-zero sector */
};

/* Adds the next sector of the file; `len` is less than a sector only at the end of the file. */
void log_rest_add(struct log_rest *rest, const uint8_t *bytes, size_t len);
/* True if `rest` can be the result of an interrupted write. False means that durable data has been damaged. The last
 * intact group ends at `offset` and has the checksum `chain`. `rest` must not contain the start of an intact group. */
bool log_rest_is_torn(const struct log_rest *rest, uint64_t offset, uint64_t chain);

/* ---- the files `vote` and `end` (log_segment.c) ---- */

/* A slot is one sector: a magic number, these numbers, zeros and a checksum. */
struct log_slot {
    uint64_t word[4];
};

void log_slot_encode(uint8_t sector[static LOG_SECTOR_BYTES], uint64_t magic, struct log_slot slot);
/* False if the sector is damaged or has another magic number. */
bool log_slot_decode(const uint8_t sector[static LOG_SECTOR_BYTES], uint64_t magic,
                     struct log_slot *out);
