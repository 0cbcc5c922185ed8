/* SPDX-License-Identifier: Apache-2.0
 *
 * All access to the rows in the kv, with the digest. tree_key.c builds the keys.
 *
 * A transaction writes into a draft. Reads look there first, so each part sees the parts before it. If all parts
 * succeed, the draft is committed to the kv, each row once; otherwise it is discarded.
 *
 * Invariant: the digest depends only on the order and the bytes of the writes. So replicas that apply the same entries
 * to the same rows have the same digest.
 */
#include <string.h>

/* Inline the hash: names and keys are short, so a call would cost as much as hashing them. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "common/check.h"
#include "common/omap.h"
#include "server/tree/tree_internal.h"

/* Distinguishes a removal from writing an empty value. */
#define DIGEST_REMOVED 0x9e3779b97f4a7c15ULL

uint64_t digest_with(uint64_t digest, const void *bytes, size_t len)
{
    return XXH3_64bits_withSeed(bytes, len, digest);
}

/* ---- one row ---- */

/* The full key, including its name; valid until the next call. */
static struct node_name whole(struct tree *tree, const struct row_key *key)
{
    if (key->name.len == 0) {
        return (struct node_name){.len = key->len, .bytes = key->bytes};
    }
    CHECK_OP(key->len + key->name.len, <=, sizeof(tree->scratch.key));
    memcpy(tree->scratch.key, key->bytes, key->len);
    memcpy(tree->scratch.key + key->len, key->name.bytes, key->name.len);
    return (struct node_name){.len = key->len + key->name.len, .bytes = tree->scratch.key};
}

bool row_get(struct tree *tree, const struct row_key *key, struct buffer *out)
{
    const struct node_name row = whole(tree, key);
    const struct omap_entry *entry =
        tree->draft != NULL ? omap_get(tree->draft, row.bytes, row.len) : NULL;

    if (entry == NULL) {
        return tree->kv.get(tree->kv.context, row.bytes, row.len, out);
    }
    buffer_clear(out);
    CHECK(buffer_append(out, entry->value, entry->value_len) == ERR_OK);
    return !entry->deleted;
}

bool row_is_cached(struct tree *tree, const struct row_key *key)
{
    const struct node_name row = whole(tree, key);

    return tree->kv.is_cached(tree->kv.context, row.bytes, row.len, /* prefix_len */ 0);
}

bool row_scan_is_cached(struct tree *tree, const struct row_key *from, size_t prefix_len)
{
    return tree->kv.is_cached(tree->kv.context, from->bytes, from->len, prefix_len);
}

static void put(struct tree *tree, const struct node_name *row, const void *value, size_t len)
{
    if (tree->draft == NULL) {
        tree->kv.put(tree->kv.context, row->bytes, row->len, value, len);
        return;
    }
    /* In the map, a NULL value is a tombstone; for the tree it is an empty value. */
    CHECK(omap_put(tree->draft, row->bytes, row->len, value != NULL ? value : "", len) == ERR_OK);
}

static void remove_row(struct tree *tree, const struct node_name *row)
{
    if (tree->draft == NULL) {
        tree->kv.remove(tree->kv.context, row->bytes, row->len);
        return;
    }
    CHECK(omap_put(tree->draft, row->bytes, row->len, NULL, 0) == ERR_OK);
}

/* Counts a long row in draft_bytes, replacing its old value. Removals subtract nothing. The count must be equal on all
 * replicas, but each replica's removal hook may retain different rows. */
static void count_draft(struct tree *tree, const struct node_name *row, size_t len)
{
    const struct omap_entry *old = omap_get(tree->draft, row->bytes, row->len);

    tree->draft_bytes += len;
    if (old != NULL && old->value_len > DATA_INLINE_BYTES_MAX) {
        tree->draft_bytes -= old->value_len;
    }
}

void row_put(struct tree *tree, const struct row_key *key, const void *value, size_t len)
{
    const struct node_name row = whole(tree, key);

    tree->digest = digest_with(tree->digest, row.bytes, row.len);
    tree->digest = digest_with(tree->digest, value, len);
    tree->put_bytes += len;
    if (tree->draft != NULL && len > DATA_INLINE_BYTES_MAX) {
        count_draft(tree, &row, len);
    }
    if (key->bytes[0] == 'N') {
        absent_note_created(tree, key);
    }
    put(tree, &row, value, len);
}

void row_remove(struct tree *tree, const struct row_key *key)
{
    const struct node_name row = whole(tree, key);

    tree->digest = digest_with(tree->digest ^ DIGEST_REMOVED, row.bytes, row.len);
    remove_row(tree, &row);
}

void row_put_apart(struct tree *tree, const struct row_key *key, const void *value, size_t len)
{
    const struct node_name row = whole(tree, key);

    put(tree, &row, value, len);
}

void row_remove_apart(struct tree *tree, const struct row_key *key)
{
    const struct node_name row = whole(tree, key);

    remove_row(tree, &row);
}

void row_leave(struct tree *tree, const struct row_key *key)
{
    const struct node_name row = whole(tree, key);

    tree->digest = digest_with(tree->digest ^ DIGEST_REMOVED, row.bytes, row.len);
}

uint64_t row_count(struct tree *tree, const struct row_key *key)
{
    if (!row_get(tree, key, &tree->scratch.value)) {
        return 0;
    }
    CHECK_OP(tree->scratch.value.len, ==, 8);
    return get_be64(tree->scratch.value.data);
}

void row_count_set(struct tree *tree, const struct row_key *key, uint64_t count)
{
    uint8_t row[8];

    if (count == 0) {
        row_remove(tree, key);
        return;
    }
    put_be64(row, count);
    row_put(tree, key, row, sizeof(row));
}

/* ---- many rows ---- */

/* State of a scan that merges the draft into the rows of the kv. */
struct merge {
    const struct omap *draft;
    const struct omap_entry *next; /* next row of the draft; NULL: no more have the prefix */
    const uint8_t *from;
    size_t prefix_len;
    row_fn *each;
    void *arg;
    bool is_enough;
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
    while (merge->next != NULL && !merge->is_enough) {
        const struct omap_entry *row = merge->next;
        if (key != NULL && omap_compare(row->key, row->key_len, key, key_len) >= 0) {
            return;
        }
        merge_move(merge, omap_next(merge->draft, row));
        merge->is_enough = !row->deleted && !merge->each(merge->arg, row->key, row->key_len,
                                                         row->value, row->value_len);
    }
}

static bool merge_row(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                      size_t value_len)
{
    struct merge *merge = arg;

    merge_draft(merge, key, key_len);
    if (merge->next != NULL && !merge->is_enough &&
        omap_compare(merge->next->key, merge->next->key_len, key, key_len) == 0) {
        return true; /* the draft's row replaces this one and comes next */
    }
    merge->is_enough = merge->is_enough || !merge->each(merge->arg, key, key_len, value, value_len);
    return !merge->is_enough;
}

void row_scan(struct tree *tree, const struct row_key *from, size_t prefix_len, row_fn *each,
              void *arg)
{
    const struct node_name first = whole(tree, from);
    struct merge merge = {.draft = tree->draft,
                          .from = first.bytes,
                          .prefix_len = prefix_len,
                          .each = each,
                          .arg = arg};

    if (tree->draft == NULL) {
        tree->kv.scan(tree->kv.context, first.bytes, first.len, prefix_len, each, arg);
        return;
    }
    merge_move(&merge, omap_seek(tree->draft, first.bytes, first.len));
    tree->kv.scan(tree->kv.context, first.bytes, first.len, prefix_len, merge_row, &merge);
    merge_draft(&merge, NULL, 0);
}

void row_scan_to(struct tree *tree, const struct row_key *from, const struct row_key *last,
                 size_t prefix_len, row_fn *each, void *arg)
{
    CHECK(from->name.len == 0 && from->len == last->len);
    if (tree->draft != NULL || tree->kv.scan_to == NULL) {
        row_scan(tree, from, prefix_len, each, arg);
        return;
    }
    tree->kv.scan_to(tree->kv.context, from->bytes, last->bytes, from->len, each, arg);
}

/* ---- the draft ---- */

void draft_begin(struct tree *tree)
{
    CHECK(tree->draft == NULL);
    tree->draft = omap_new();
    tree->draft_bytes = 0;
    CHECK(tree->draft != NULL);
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
    } else {
        path_cache_clear(tree);
    }
    omap_free(tree->draft);
    tree->draft = NULL;
}
