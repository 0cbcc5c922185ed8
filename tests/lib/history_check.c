/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks the rows of histories in the tree's fixture; see history_check.h.
 */
#include "tests/lib/history_check.h"

#include "server/tree/nodes/history_journal_row.h"
#include "server/tree/tree_internal.h"
#include "tests/lib/test.h"

static bool has_prefix(const struct omap_entry *row, const struct row_key *key)
{
    return row != NULL && row->key_len >= key->len && memcmp(row->key, key->bytes, key->len) == 0;
}

/* Copies the rows whose keys begin with `prefix` to `to`. Each copied key is prefixed with be64(top), the ino of the
 * directory that has the history. */
static void copy_rows(const struct omap *rows, struct row_key prefix, uint64_t top, struct omap *to)
{
    for (const struct omap_entry *row = omap_seek(rows, prefix.bytes, prefix.len);
         has_prefix(row, &prefix); row = omap_next(rows, row)) {
        uint8_t key[8 + ROW_KEY_BYTES_MAX];
        put_be64(key, top);
        memcpy(key + 8, row->key, row->key_len);
        omap_put(to, key, 8 + row->key_len, row->value, row->value_len);
    }
}

static void copy_node(struct tree_fixture *fixture, uint64_t ino, uint64_t top, struct omap *to)
{
    struct row_key children = key_of_pair(CHILD_ROW, ino, 0);
    struct node node = {.row = {0}};

    assert_true(node_load(fixture->tree, ino, &node));
    node_done(&node);
    copy_rows(fixture->rows, key_of(LINKED_ROW, ino), top, to);
    copy_rows(fixture->rows, key_of(DATA_ROW, node_data_id(&node.attr)), top, to);
    copy_rows(fixture->rows, key_of(XATTRS_ROW, ino), top, to);
    copy_rows(fixture->rows, key_of(ACL_ROW, ino), top, to);
    children.len = 9;
    for (const struct omap_entry *row = omap_seek(fixture->rows, children.bytes, children.len);
         has_prefix(row, &children); row = omap_next(fixture->rows, row)) {
        uint8_t key[8 + ROW_KEY_BYTES_MAX];
        struct node_attr attr;
        link_child_attr(fixture->tree, ino, row->value, row->value_len, &attr);
        if (attr.owner == 0 && attr.within == 0 && !history_has_setting(fixture->tree, attr.ino)) {
            put_be64(key, top);
            memcpy(key + 8, row->key, row->key_len);
            omap_put(to, key, 8 + row->key_len, row->value, row->value_len);
            copy_node(fixture, attr.ino, top, to);
        }
    }
}

struct omap *history_rows_copy(struct tree_fixture *fixture)
{
    struct omap *rows = tree_has_histories(fixture->tree) ? omap_new() : NULL;
    struct tree_history history;

    for (uint64_t ino = 0; tree_history_next(fixture->tree, ino, &history); ino = history.ino + 1) {
        copy_node(fixture, history.ino, history.ino, rows);
    }
    return rows;
}

/* True if the row `now` shows the same past as the row `old`, so that the tree needs no copy of `old`. This also holds
 * after an append, and after an ephemeral child was created or removed. */
static bool shows_same(const struct omap_entry *old, const struct omap_entry *now)
{
    struct link_row link;
    struct node_attr before;
    struct node_attr after;

    if (now == NULL || now->value_len == 0) {
        return false;
    }
    if (now->value_len >= old->value_len && memcmp(now->value, old->value, old->value_len) == 0) {
        return now->value_len == old->value_len || old->key[8] == 'D';
    }
    if (old->key[8] != 'N' || link_row_decode(old->value, old->value_len, &link) ||
        link_row_decode(now->value, now->value_len, &link)) {
        return false;
    }
    node_attr_decode(old->value, old->value_len, 0, &before);
    node_attr_decode(now->value, now->value_len, 0, &after);
    return before.ino == after.ino && before.children != after.children &&
           before.mzxid == after.mzxid && before.aversion == after.aversion &&
           before.face == after.face;
}

void history_rows_expect_kept(struct tree_fixture *fixture, struct omap *before)
{
    uint64_t zxid = tree_applied_index(fixture->tree);

    for (const struct omap_entry *old = before != NULL ? omap_seek(before, NULL, 0) : NULL;
         old != NULL; old = omap_next(before, old)) {
        const struct history *history = history_get(fixture->tree, get_be64(old->key));
        size_t len = old->key_len - 8;
        const struct omap_entry *now = omap_get(fixture->rows, old->key + 8, len);
        uint8_t key[PAST_KEY_BYTES_MAX] = {'H'};
        if (history == NULL || history->state.since_zxid == zxid || shows_same(old, now)) {
            continue;
        }
        memcpy(key + 1, old->key + 8, len);
        len += key[1] == 'D' && len == 9 ? 4 : 0;
        put_be64(key + 1 + len, zxid);
        if (!shows_same(old, omap_get(fixture->rows, key, 1 + len + 8))) {
            fail_msg("entry %llu has overwritten a '%c' row without keeping it",
                     (unsigned long long)zxid, key[1]);
        }
    }
    omap_free(before);
}

/* Returns the total size of the rows that a journal row lists. All of them must exist. */
static uint64_t listed_bytes(const struct omap *rows, struct journal_part *part, uint64_t *count)
{
    struct row_key key;
    uint64_t bytes = 0;

    while (journal_next_key(part, &key)) {
        const struct omap_entry *row = omap_get(rows, key.name.bytes - 1, key.name.len + 1);
        assert_non_null(row);
        bytes += row->key_len + (row->key[0] == 'I' ? get_be64(row->value) : row->value_len);
        (*count)++;
    }
    return bytes;
}

void history_recount(struct tree_fixture *fixture)
{
    const struct histories *all = &fixture->tree->histories;
    uint64_t listed = 0;
    uint64_t found = 0;
    uint64_t bytes = 0;

    for (const struct omap_entry *row = omap_seek(fixture->rows, "H", 1);
         row != NULL && row->key[0] <= 'J'; row = omap_next(fixture->rows, row)) {
        uint8_t kind = row->key[0] == 'J' ? row->key[9] : 0;
        assert_true(kind == 0 || history_get(fixture->tree, get_be64(row->key + 1)) != NULL);
        if (kind == 'c') {
            struct journal_part part = journal_part_of(row->key, row->value, row->value_len);
            uint64_t own = row->key_len + row->value_len;
            assert_int_equal(part.bytes, own + listed_bytes(fixture->rows, &part, &listed));
            bytes += part.bytes;
        }
        found += kind != 'c' && kind != 't';
    }
    assert_int_equal(found, listed);
    for (size_t i = 0; i < all->count; i++) {
        bytes -= all->settings[i].state.bytes;
    }
    assert_int_equal(bytes, 0);
}
