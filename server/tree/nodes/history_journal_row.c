/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the keys of the rows of a journal, and decodes the rows.
 */
#include "server/tree/nodes/history_journal_row.h"

const struct row_field journal_record_fields[] = {
    ROW_FIELD(tree_logged, ino, 8),  ROW_FIELD(tree_logged, data_bytes, 8),
    ROW_FIELD(tree_logged, mode, 2), ROW_FIELD(tree_logged, uid, 4),
    ROW_FIELD(tree_logged, gid, 4),  {0},
};

struct row_key key_of_journal(uint64_t dir, uint8_t kind, uint64_t number)
{
    struct row_key key = key_of(JOURNAL_ROW, dir);

    key_append(&key, kind, 1);
    key_append(&key, number, 8);
    return key;
}

struct row_key journal_key(uint64_t dir, uint64_t zxid, uint32_t number)
{
    struct row_key key = key_of_journal(dir, 'c', zxid);

    key_append(&key, number, 4);
    return key;
}

static const uint8_t *take(struct node_name *rest, size_t len)
{
    const uint8_t *bytes = rest->bytes;

    CHECK_OP(len, <=, rest->len);
    *rest = name_of(bytes + len, rest->len - len);
    return bytes;
}

static struct node_name take_text(struct node_name *rest)
{
    size_t len = get_be16(take(rest, 2));

    return (struct node_name){.len = len, .bytes = take(rest, len)};
}

struct journal_part journal_part_of(const uint8_t *key, const uint8_t *value, size_t value_len)
{
    struct node_name rest = {.len = value_len, .bytes = value};
    const uint8_t *head = take(&rest, JOURNAL_PART_WRITER);
    const uint8_t *writer = take(&rest, head[JOURNAL_PART_WRITER_LEN]);

    CHECK_OP(head[0], ==, JOURNAL_FORMAT);
    return (struct journal_part){
        .zxid = get_be64(key + JOURNAL_PREFIX_BYTES),
        .number = get_be32(key + JOURNAL_PREFIX_BYTES + 8),
        .time_ns = (int64_t)get_be64(head + JOURNAL_PART_TIME),
        .bytes = get_be64(head + JOURNAL_PART_BYTES),
        .writer = {.len = head[JOURNAL_PART_WRITER_LEN], .bytes = writer},
        .records = rest,
    };
}

bool journal_next_change(struct journal_part *part, struct tree_logged *out)
{
    if (part->records.len == 0 || part->records.bytes[0] != 'c') {
        return false;
    }
    const uint8_t *record = take(&part->records, JOURNAL_RECORD_PATHS);
    *out = (struct tree_logged){
        .zxid = part->zxid,
        .time_ns = part->time_ns,
        .writer = part->writer,
        .kind = (enum change_kind)record[JOURNAL_RECORD_KIND],
        .node_kind = (enum node_kind)record[JOURNAL_RECORD_NODE_KIND],
        .replaced = (record[JOURNAL_RECORD_FLAGS] & JOURNAL_FLAG_REPLACED) != 0,
        .exchanged = (record[JOURNAL_RECORD_FLAGS] & JOURNAL_FLAG_EXCHANGED) != 0,
        .permissions = (record[JOURNAL_RECORD_FLAGS] & JOURNAL_FLAG_PERMISSIONS) != 0,
    };
    fields_decode(journal_record_fields, record + JOURNAL_RECORD_FIELDS,
                  JOURNAL_RECORD_PATHS - JOURNAL_RECORD_FIELDS, out);
    out->path = take_text(&part->records);
    out->to_path = take_text(&part->records);
    return true;
}

bool journal_next_key(struct journal_part *part, struct row_key *out)
{
    struct tree_logged change;

    while (journal_next_change(part, &change)) {
    }
    if (part->records.len == 0) {
        return false;
    }
    CHECK_OP(*take(&part->records, 1), ==, 'k');
    struct node_name key = take_text(&part->records);
    *out = key_of_bytes(key.bytes, key.len);
    return true;
}
