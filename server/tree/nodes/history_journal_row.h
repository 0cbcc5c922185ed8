/* SPDX-License-Identifier: Apache-2.0
 *
 * The format of the rows of a history's journal. Private to server/tree.
 *
 * A row of the journal (numbers big-endian):
 *     format, be64(time), be64(bytes), byte(length) writer, and at most PART_RECORDS records:
 *     'c' kind node_kind flags be64(ino) be64(data bytes) be16(mode) be32(uid) be32(gid) TEXT(path) TEXT(to_path)
 *     'k' TEXT(key)
 * TEXT is be16(length) and the bytes. All changes of an entry come before its keys.
 */
#pragma once

#include "server/tree/tree_internal.h"

#define JOURNAL_FORMAT 1u

enum journal_part_offset {
    JOURNAL_PART_TIME = 1,
    JOURNAL_PART_BYTES = 9,
    JOURNAL_PART_WRITER_LEN = 17,
    JOURNAL_PART_WRITER = 18,
};

/* Offsets in a 'c' record. The record starts with the change kind, the node kind and the flags. journal_record_fields
 * follow. */
enum journal_record_offset {
    JOURNAL_RECORD_KIND = 1,
    JOURNAL_RECORD_NODE_KIND = 2,
    JOURNAL_RECORD_FLAGS = 3,
    JOURNAL_RECORD_FIELDS = 4,
    JOURNAL_RECORD_PATHS = 30,
};

enum journal_record_flag {
    JOURNAL_FLAG_REPLACED = 1,
    JOURNAL_FLAG_EXCHANGED = 2,
    JOURNAL_FLAG_PERMISSIONS = 4,
};

extern const struct row_field journal_record_fields[];

/* One row of a journal. */
struct journal_part {
    uint64_t zxid;
    uint32_t number;
    int64_t time_ns;
    uint64_t bytes; /* size of this row and the rows that it lists */
    struct node_name writer;
    struct node_name records;
};

struct row_key journal_key(uint64_t dir, uint64_t zxid, uint32_t number);
/* Decodes a row of a journal; the result points into `value`. */
struct journal_part journal_part_of(const uint8_t *key, const uint8_t *value, size_t value_len);
/* Builds the start of a 'J' key: the history's directory, the kind of row, and the first number. */
struct row_key key_of_journal(uint64_t dir, uint8_t kind, uint64_t number);
/* Reads the next change from part->records. Returns false if there are no more. */
bool journal_next_change(struct journal_part *part, struct tree_logged *out);
/* Reads the next key record from part->records. Returns false if there are no more. A key record names a row that is
 * removed when the journal entry expires. */
bool journal_next_key(struct journal_part *part, struct row_key *out);
