/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the data of removed nodes that are still being read. Copying large data at removal would take far more than a
 * turn, so its rows stay in place until the removal hook drops them.
 *
 * These rows are not part of the replicated state: each replica has its own removal hook. The digest treats them as
 * removed with their node. No entry reads them, because inos are never reused.
 *
 * Invariants:
 *   1. A removed node whose rows are kept has a 'Z' row, and only such rows are ever dropped. A node that a rollback
 *      restored has no 'Z' row.
 *   2. If a history also holds the rows (an 'I' row exists), they are removed once both the history and the removal
 *      hook have released them.
 *   3. A new tree drops all kept rows, because its removal hook knows of none.
 */
#include "common/check.h"
#include "server/tree/tree_internal.h"

bool removed_keep(struct tree *tree, const struct node *node)
{
    const struct tree_removal_hook *removal_hook = &tree->removal_hook;
    struct row_key key = key_of_removed(node->attr.ino);
    bool is_small = node_data_is_inline(node->attr.data_bytes);
    uint8_t bytes[8];

    if (removal_hook->take == NULL ||
        !removal_hook->take(removal_hook->context, &node->attr,
                            is_small ? node_inline_data(node) : NULL) ||
        is_small) {
        return false;
    }
    put_be64(bytes, node->attr.data_bytes);
    row_put_apart(tree, &key, bytes, sizeof(bytes));
    return true;
}

enum err tree_removed_read(struct tree *tree, const struct node_attr *attr, uint64_t offset,
                           size_t len, struct buffer *out)
{
    const struct node node = {.attr = *attr};

    return data_read(tree, &node, offset, len, out);
}

/* Removes the chunks of a node by calling `drop` on each, and returns their number. */
static size_t drop_chunks(struct tree *tree, uint64_t ino, uint64_t bytes,
                          void (*drop)(struct tree *tree, const struct row_key *key))
{
    uint32_t chunk = 0;

    for (; (uint64_t)chunk * DATA_CHUNK_BYTES < bytes; chunk++) {
        struct row_key key = key_of_chunk(ino, chunk);
        drop(tree, &key);
    }
    return chunk;
}

void tree_removed_drop(struct tree *tree, uint64_t ino)
{
    const struct row_key key = key_of_removed(ino);
    const struct row_key held = key_of_past_data(ino);
    uint64_t bytes = row_count(tree, &key);

    if (bytes == 0) {
        return;
    }
    row_remove_apart(tree, &key);
    if (row_count(tree, &held) == 0) {
        (void)drop_chunks(tree, ino, bytes, row_remove_apart);
    }
}

size_t removed_release(struct tree *tree, uint64_t ino)
{
    const struct row_key key = key_of_removed(ino);
    const struct row_key held = key_of_past_data(ino);
    uint64_t bytes = row_count(tree, &held);

    row_remove(tree, &held);
    return drop_chunks(tree, ino, bytes, row_count(tree, &key) != 0 ? row_leave : row_remove);
}

static bool gather(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                   size_t value_len)
{
    (void)value;
    (void)value_len;
    CHECK_OP(key_len, ==, 9);
    CHECK(buffer_append(arg, key + 1, 8) == ERR_OK);
    return true;
}

void removed_drop_all(struct tree *tree)
{
    struct row_key key = key_of_removed(0);

    buffer_clear(&tree->scratch.list);
    row_scan(tree, &key, 1, gather, &tree->scratch.list);
    for (size_t i = 0; i < tree->scratch.list.len; i += 8) {
        tree_removed_drop(tree, get_be64(tree->scratch.list.data + i));
    }
}
