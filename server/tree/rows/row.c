/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the keys and values of rows, and reads and writes rows. Each write of a replicated row also updates the
 * digest, a running hash by which replicas can compare their trees.
 *
 * A transaction writes into a draft. Reads look there first, so each part sees the parts before it. If all parts
 * succeed, the draft is committed to the kv, each row once; otherwise it is discarded.
 *
 * Invariant: the digest depends only on the order and the bytes of the writes. So replicas that apply the same entries
 * to the same rows have the same digest.
 */
/* Inline the hash: names and keys are short, so a call would cost as much as hashing them. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "common/wire/digest.h"
#include "server/tree/rows/absent.h"
#include "server/tree/rows/guard.h"
#include "server/tree/tree_internal.h"

/* Marks a removal in the digest, so that it differs from writing an empty value. */
#define DIGEST_REMOVED 0x9e3779b97f4a7c15ULL

#define NAME_AT 17u /* offset of the name in a key with two numbers */

uint64_t digest_with(uint64_t digest, const void *bytes, size_t len)
{
    return XXH3_64bits_withSeed(bytes, len, digest);
}

/* Writes a big-endian number of up to 8 bytes. */
static void put_number(uint8_t *to, uint64_t number, size_t bytes)
{
    for (size_t i = bytes; i > 0; i--, number >>= 8) {
        to[i - 1] = (uint8_t)number;
    }
}

/* ---- keys ---- */

uint64_t tree_cookie(struct node_name name)
{
    CHECK(name.len > 0 && name.len <= NAME_BYTES_MAX);
    return digest_cookie(name.bytes, name.len);
}

struct row_key key_of_child(uint64_t parent, struct node_name name)
{
    return key_with_name(key_of_pair(CHILD_ROW, parent, tree_cookie(name)), name);
}

struct row_key key_of_chunk(uint64_t id, uint32_t chunk)
{
    struct row_key key = key_of(DATA_ROW, id);

    if (chunk != 0) {
        key_append(&key, chunk, 4);
    }
    return key;
}

struct row_key key_of_bytes(const uint8_t *bytes, size_t len)
{
    CHECK_OP(len, >, 0);
    return (struct row_key){.len = 1, .bytes = {bytes[0]}, .name = name_of(bytes + 1, len - 1)};
}

struct row_key key_with_name(struct row_key key, struct node_name name)
{
    key.name = name;
    return key;
}

void key_append(struct row_key *key, uint64_t number, size_t bytes)
{
    CHECK_OP(key->len + bytes, <=, ROW_HEAD_BYTES);
    put_number(key->bytes + key->len, number, bytes);
    key->len += bytes;
}

struct node_name row_name(const struct row *row)
{
    CHECK(row->key_len > NAME_AT && row->key_len <= ROW_KEY_BYTES_MAX);
    return name_of(row->key + NAME_AT, row->key_len - NAME_AT);
}

uint64_t row_second(const struct row *row)
{
    return get_be64(row_name(row).bytes - 8);
}

/* ---- values ---- */

/* Reads a member of 1, 4 or 8 bytes. */
static uint64_t member_get(const void *member, size_t size)
{
    if (size == 1) {
        return *(const uint8_t *)member;
    }
    return size == 4 ? *(const uint32_t *)member : *(const uint64_t *)member;
}

uint8_t *fields_encode(const struct row_field *fields, const void *from, uint8_t *to)
{
    for (; fields->bytes != 0; fields++) {
        size_t bytes = fields->bytes;
        const void *member = (const char *)from + fields->offset;
        if (bytes == 8) {
            put_be64(to, *(const uint64_t *)member);
        } else if (bytes > 8) {
            memcpy(to, member, bytes);
        } else {
            put_number(to, member_get(member, fields->size), bytes);
        }
        to += bytes;
    }
    return to;
}

/* Reads a big-endian number of up to 8 bytes. */
static uint64_t get_number(const uint8_t *from, size_t bytes)
{
    uint64_t number = 0;

    for (size_t i = 0; i < bytes; i++) {
        number = number << 8 | from[i];
    }
    return number;
}

void fields_decode(const struct row_field *fields, const uint8_t *from, size_t len, void *out)
{
    for (size_t at = 0; fields->bytes != 0 && at < len; at += fields->bytes, fields++) {
        void *member = (char *)out + fields->offset;
        CHECK_OP(at + fields->bytes, <=, len);
        if (fields->bytes == 8) {
            *(uint64_t *)member = get_be64(from + at);
        } else if (fields->bytes > 8) {
            memcpy(member, from + at, fields->bytes);
        } else if (fields->size == 8) {
            *(uint64_t *)member = get_number(from + at, fields->bytes);
        } else if (fields->size == 4) {
            *(uint32_t *)member = (uint32_t)get_number(from + at, fields->bytes);
        } else {
            *(uint8_t *)member = from[at];
        }
    }
}

void append(struct buffer *buffer, const void *bytes, size_t len)
{
    CHECK(buffer->max == 0 || buffer_has_room(buffer, len));
    buffer_append(buffer, bytes, len);
}

void append_number(struct buffer *buffer, uint64_t number, size_t bytes)
{
    uint8_t encoded[8];

    put_be64(encoded, number);
    append(buffer, encoded + 8 - bytes, bytes);
}

/* ---- one row ---- */

/* Returns the key as one byte string, including its name. The result is valid until the next call. */
static struct node_name full_key(struct tree *tree, const struct row_key *key)
{
    if (key->name.len == 0) {
        return name_of(key->bytes, key->len);
    }
    CHECK_OP(key->len + key->name.len, <=, sizeof(tree->scratch.key));
    memcpy(tree->scratch.key, key->bytes, key->len);
    memcpy(tree->scratch.key + key->len, key->name.bytes, key->name.len);
    return name_of(tree->scratch.key, key->len + key->name.len);
}

bool row_get(struct tree *tree, struct row_key key, struct buffer *out)
{
    const struct node_name row = full_key(tree, &key);
    const struct omap_entry *entry =
        tree->draft != NULL ? omap_get(tree->draft, row.bytes, row.len) : NULL;

    if (entry == NULL) {
        bool is_found = tree->kv.get(tree->kv.context, row.bytes, row.len, out);
        guard_check(tree);
        return is_found;
    }
    buffer_clear(out);
    append(out, entry->value, entry->value_len);
    return !entry->deleted;
}

const struct buffer *row_read(struct tree *tree, struct row_key key)
{
    return row_get(tree, key, &tree->scratch.value) ? &tree->scratch.value : NULL;
}

uint64_t row_number(struct tree *tree, struct row_key key)
{
    const struct buffer *row = row_read(tree, key);

    CHECK(row == NULL || row->len == 8);
    return row != NULL ? get_be64(row->data) : 0;
}

bool row_get_numbered(struct tree *tree, struct row_key key, uint64_t *out_number,
                      struct buffer *out)
{
    if (!row_get(tree, key, out)) {
        return false;
    }
    CHECK_OP(out->len, >=, 8);
    *out_number = get_be64(out->data);
    buffer_consume(out, 8);
    return true;
}

bool row_is_cached(struct tree *tree, struct row_key key, size_t prefix_len)
{
    const struct node_name row = full_key(tree, &key);

    return tree->kv.is_cached(tree->kv.context, row.bytes, row.len, prefix_len);
}

/* Adds the size of a long row (above DATA_INLINE_BYTES_MAX) to draft_bytes. If the row overwrites a long value in the
 * draft, subtracts the size of that value. Removed rows are not subtracted, because each replica's removal hook can
 * remove different rows, and draft_bytes must be equal on all replicas. */
static void count_draft(struct tree *tree, const struct node_name *row, size_t len)
{
    const struct omap_entry *old = omap_get(tree->draft, row->bytes, row->len);

    tree->draft_bytes += len;
    if (old != NULL && old->value_len > DATA_INLINE_BYTES_MAX) {
        tree->draft_bytes -= old->value_len;
    }
}

/* Writes a row to the draft or the kv. A NULL value removes the row. */
static void write_row(struct tree *tree, struct node_name key, const void *value, size_t len)
{
    if (value == NULL && key.bytes[0] == 'H') {
        tree->histories.generation++;
    }
    if (tree->draft != NULL) {
        omap_put(tree->draft, key.bytes, key.len, value, len);
    } else if (value != NULL) {
        tree->kv.put(tree->kv.context, key.bytes, key.len, value, len);
    } else {
        tree->kv.remove(tree->kv.context, key.bytes, key.len);
    }
}

void row_put(struct tree *tree, struct row_key key, const void *value, size_t len)
{
    const struct node_name row = full_key(tree, &key);

    tree->digest = digest_with(tree->digest, row.bytes, row.len);
    tree->digest = digest_with(tree->digest, value, len);
    tree->put_bytes += len;
    if (tree->draft != NULL && len > DATA_INLINE_BYTES_MAX) {
        count_draft(tree, &row, len);
    }
    if (key.bytes[0] == CHILD_ROW) {
        absent_note_created(tree, &key);
    }
    write_row(tree, row, value != NULL ? value : "", len);
}

void row_remove(struct tree *tree, struct row_key key)
{
    const struct node_name row = full_key(tree, &key);

    tree->digest = digest_with(tree->digest ^ DIGEST_REMOVED, row.bytes, row.len);
    write_row(tree, row, NULL, 0);
}

void row_put_number(struct tree *tree, struct row_key key, uint64_t number)
{
    uint8_t row[8];

    put_be64(row, number);
    row_put(tree, key, row, sizeof(row));
}

void row_put_numbered(struct tree *tree, struct row_key key, uint64_t number,
                      struct node_name bytes)
{
    struct buffer *row = &tree->scratch.value;

    buffer_clear(row);
    append_number(row, number, 8);
    append(row, bytes.bytes, bytes.len);
    row_put(tree, key, row->data, row->len);
}

void row_put_count(struct tree *tree, struct row_key key, uint64_t count)
{
    if (count == 0) {
        row_remove(tree, key);
    } else {
        row_put_number(tree, key, count);
    }
}

void row_add_count(struct tree *tree, struct row_key key, int64_t more)
{
    uint64_t count = row_number(tree, key);

    CHECK(more >= 0 || count >= (uint64_t)-more);
    row_put_count(tree, key, count + (uint64_t)more);
}

void row_put_local(struct tree *tree, struct row_key key, const void *value, size_t len)
{
    write_row(tree, full_key(tree, &key), value, len);
}

void row_remove_local(struct tree *tree, struct row_key key)
{
    write_row(tree, full_key(tree, &key), NULL, 0);
}

void row_make_local(struct tree *tree, struct row_key key)
{
    const struct node_name row = full_key(tree, &key);

    tree->digest = digest_with(tree->digest ^ DIGEST_REMOVED, row.bytes, row.len);
}

/* ---- many rows ---- */

/* State of a scan that merges the draft into the rows of the kv. */
struct merge {
    struct tree *tree;
    const struct omap *draft;
    const struct omap_entry *next; /* next row of the draft with the prefix, or NULL */
    const uint8_t *from;
    size_t prefix_len;
    row_fn *each;
    void *arg;
    bool is_stopped;
};

static void merge_move(struct merge *merge, const struct omap_entry *next)
{
    bool has_prefix = next != NULL && next->key_len >= merge->prefix_len &&
                      memcmp(next->key, merge->from, merge->prefix_len) == 0;

    merge->next = has_prefix ? next : NULL;
}

/* Emits the draft's rows before `key`, or all remaining ones if `key` is NULL. */
static void merge_draft(struct merge *merge, const uint8_t *key, size_t key_len)
{
    while (merge->next != NULL && !merge->is_stopped) {
        const struct omap_entry *row = merge->next;
        if (key != NULL && omap_compare(row->key, row->key_len, key, key_len) >= 0) {
            return;
        }
        merge_move(merge, omap_next(merge->draft, row));
        const struct row found = {row->key, row->key_len, row->value, row->value_len};
        merge->is_stopped = !row->deleted && !merge->each(merge->arg, &found);
    }
}

static enum err emit(struct merge *merge, const struct row *row)
{
    merge->is_stopped = merge->is_stopped || !merge->each(merge->arg, row);
    return ERR_OK;
}

/* each() may read other rows. A jump out of it must not skip the kv's scan, which owns an iterator. */
static enum err emit_guarded(struct merge *merge, const struct row *row)
{
    RETURN_GUARDED(merge->tree, emit(merge, row));
}

static bool merge_row(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                      size_t len)
{
    struct merge *merge = arg;
    const struct row row = {key, key_len, value, len};

    merge_draft(merge, key, key_len);
    if (merge->next != NULL && !merge->is_stopped &&
        omap_compare(merge->next->key, merge->next->key_len, key, key_len) == 0) {
        return true; /* skip this row; the draft's version of it is emitted next */
    }
    if (emit_guarded(merge, &row) != ERR_OK) {
        *merge->tree->kv.has_failed = true;
        return false;
    }
    return !merge->is_stopped;
}

bool row_scan(struct tree *tree, struct row_key from, size_t prefix_len, row_fn *each, void *arg)
{
    const struct node_name first = full_key(tree, &from);
    struct merge merge = {.tree = tree,
                          .draft = tree->draft,
                          .from = first.bytes,
                          .prefix_len = prefix_len,
                          .each = each,
                          .arg = arg};

    if (tree->draft != NULL) {
        merge_move(&merge, omap_seek(tree->draft, first.bytes, first.len));
    }
    tree->scans++;
    tree->kv.scan(tree->kv.context, first.bytes, first.len, prefix_len, merge_row, &merge);
    guard_check(tree);
    merge_draft(&merge, NULL, 0);
    return !merge.is_stopped;
}

void row_scan_to(struct tree *tree, struct row_key from, struct row_key last, size_t prefix_len,
                 row_fn *each, void *arg)
{
    struct merge merge = {.tree = tree, .each = each, .arg = arg};

    CHECK(from.name.len == 0 && from.len == last.len);
    if (tree->draft != NULL || tree->kv.scan_to == NULL) {
        row_scan(tree, from, prefix_len, each, arg);
    } else {
        tree->kv.scan_to(tree->kv.context, from.bytes, last.bytes, from.len, merge_row, &merge);
        guard_check(tree);
    }
}

bool row_scan_children(struct tree *tree, uint64_t dir, uint64_t cookie, row_fn *each, void *arg)
{
    return row_scan(tree, key_of_pair(CHILD_ROW, dir, cookie), NUMBER_PREFIX_BYTES, each, arg);
}

struct numbers {
    struct buffer *list;
    size_t key_len;
    size_t count_max;
};

static bool gather_number(void *arg, const struct row *row)
{
    const struct numbers *numbers = arg;

    CHECK_OP(row->key_len, ==, numbers->key_len);
    append(numbers->list, row->key + row->key_len - 8, 8);
    return numbers->list->len / 8 < numbers->count_max;
}

void row_scan_numbers(struct tree *tree, struct row_key from, size_t count_max, struct buffer *out)
{
    buffer_clear(out);
    row_scan(tree, from, from.len - 8, gather_number, &(struct numbers){out, from.len, count_max});
}

static bool stop(void *arg, const struct row *row)
{
    (void)arg;
    (void)row;
    return false;
}

bool row_has_prefix(struct tree *tree, struct row_key prefix)
{
    return !row_scan(tree, prefix, prefix.len, stop, NULL);
}

static bool gather_key(void *arg, const struct row *row)
{
    append_number(arg, row->key_len, 1);
    append(arg, row->key, row->key_len);
    return true;
}

void row_remove_prefix(struct tree *tree, struct row_key prefix)
{
    struct buffer *keys = &tree->scratch.list;

    buffer_clear(keys);
    row_scan(tree, prefix, prefix.len, gather_key, keys);
    for (size_t at = 0; at < keys->len; at += 1u + keys->data[at]) {
        row_remove(tree, key_of_bytes(keys->data + at + 1, keys->data[at]));
    }
}

/* ---- the draft ---- */

void draft_begin(struct tree *tree)
{
    CHECK(tree->draft == NULL);
    tree->draft = omap_new();
    tree->draft_bytes = 0;
}

void path_cache_clear(struct tree *tree)
{
    buffer_clear(&tree->path_cache.path);
}

struct omap *draft_suspend(struct tree *tree)
{
    struct omap *draft = tree->draft;

    tree->draft = NULL;
    path_cache_clear(tree);
    return draft;
}

void draft_resume(struct tree *tree, struct omap *draft)
{
    CHECK(tree->draft == NULL);
    tree->draft = draft;
    path_cache_clear(tree);
}

void draft_end(struct tree *tree, bool is_kept)
{
    if (is_kept) {
        tree->kv.take(tree->kv.context, tree->draft);
        tree->histories.generation++;
    } else {
        path_cache_clear(tree);
    }
    omap_free(tree->draft);
    tree->draft = NULL;
}
