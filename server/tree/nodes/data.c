/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores the data of a node as rows. Data is read in parts, so a large file is never in memory as a whole.
 *
 * Data longer than DATA_INLINE_BYTES_MAX is stored in chunks of DATA_CHUNK_BYTES; the last may be shorter. Their
 * keys hold the node's data id. That is its ino until data_replace gives it another unused ino number.
 *
 * Clients might still be reading a node when it is removed, or when its data gets another id. The removal hook (removal_hook.h) decides whether to keep the
 * node's data. Copying large data would stall the event loop, so the data rows stay in place until tree_removed_drop is
 * called. Each replica's hook decides independently, so these rows are no longer part of the replicated state. The
 * digest treats them as removed together with the node. The rows cannot affect a later log entry, because data ids
 * are never reused.
 *
 * Invariants:
 *   1. The row of chunk 0 is always complete, for compatibility with the format that had only this chunk.
 *   2. The row of a later chunk may be shorter than the chunk, or missing: the rest is zeros. It is never longer.
 *   3. No chunk after the end of the data has a row.
 *   4. A 'Z' row marks a removed node whose data is kept for the hook, and tree_removed_drop drops only marked data. A
 *      rollback that restores the node also undoes the 'Z' row. So a later tree_removed_drop does not harm the restored
 *      node.
 *   5. If a history keeps the same data (an 'I' row exists), the data is removed only when both the hook and the
 *      history have released it.
 *   6. At startup the tree drops all data that was kept for the hook, because the new hook does not know about it.
 */
#include "server/tree/nodes/data.h"
#include "common/base/plant.h"
#include "server/tree/tree_internal.h"

size_t data_chunk_bytes(uint64_t data_bytes, uint64_t at)
{
    return at < data_bytes ? MIN(data_bytes - at, DATA_CHUNK_BYTES) : 0;
}

struct row_key key_of_chunk_at(const struct node *node, uint64_t at)
{
    return key_of_chunk(node_data_id(&node->attr), (uint32_t)(at / DATA_CHUNK_BYTES));
}

const uint8_t *data_chunk_load(struct tree *tree, const struct node *node, uint64_t at,
                               size_t *out_len)
{
    size_t whole = data_chunk_bytes(node->attr.data_bytes, at);

    if (node_data_is_inline(node->attr.data_bytes)) {
        *out_len = whole;
        return node_inline_data(node);
    }
    (void)past_row_get(tree, &node->attr, key_of_chunk_at(node, at), &tree->scratch.large);
    /* An append does not save the old version of a chunk in the history. So the chunk of a past state might include
     * bytes that were appended later. Cut these bytes off. */
    if (node->attr.past_zxid != 0) {
        tree->scratch.large.len = MIN(tree->scratch.large.len, whole);
    }
    CHECK_OP(tree->scratch.large.len, <=, whole);
    CHECK(at != 0 || tree->scratch.large.len == whole);
    *out_len = tree->scratch.large.len;
    return tree->scratch.large.data;
}

/* Reads a whole chunk directly into `to`, which saves a copy. Returns the number of stored bytes. */
static size_t chunk_copy(struct tree *tree, const struct node *node, uint64_t at, uint8_t *to)
{
    size_t whole = data_chunk_bytes(node->attr.data_bytes, at);
    struct buffer row = {.data = to, .capacity = whole, .max = whole};

    (void)row_get(tree, key_of_chunk_at(node, at), &row);
    CHECK(row.data == to);
    CHECK(at != 0 || row.len == whole);
    return row.len;
}

/* Reads a range within one chunk. Returns how many of its bytes are stored; the rest is zeros. */
static size_t chunk_read(struct tree *tree, const struct node *node, uint64_t offset, size_t len,
                         uint8_t *to)
{
    size_t from = (size_t)(offset % DATA_CHUNK_BYTES);
    size_t stored = 0;

    if (from == 0 && node->attr.past_zxid == 0 && !node_data_is_inline(node->attr.data_bytes) &&
        len == data_chunk_bytes(node->attr.data_bytes, offset)) {
        return chunk_copy(tree, node, offset, to);
    }
    const uint8_t *chunk = data_chunk_load(tree, node, offset - from, &stored);
    stored = stored > from ? MIN(stored - from, len) : 0;
    if (stored != 0) {
        memcpy(to, chunk + from, stored);
    }
    return stored;
}

enum err data_read(struct tree *tree, const struct node *node, uint64_t offset, size_t len,
                   struct buffer *out)
{
    if (len == 0) {
        return ERR_OK;
    }
    CHECK(len <= node->attr.data_bytes && offset <= node->attr.data_bytes - len);
    uint8_t *to = buffer_reserve(out, len);
    if (to == NULL) {
        return ERR_TOO_BIG;
    }
    out->len += len;
    while (len > 0) {
        size_t step = MIN(len, DATA_CHUNK_BYTES - offset % DATA_CHUNK_BYTES);
        size_t stored = chunk_read(tree, node, offset, step, to);
        memset(to + stored, 0, step - stored);
        to += step;
        offset += step;
        len -= step;
    }
    return ERR_OK;
}

/* ---- removed nodes ---- */

size_t data_drop_chunks(struct tree *tree, uint64_t id, uint32_t first, uint64_t bytes,
                        void (*drop)(struct tree *tree, struct row_key key))
{
    size_t count = node_data_is_inline(bytes) ? 0 : howmany(bytes, DATA_CHUNK_BYTES);

    for (uint32_t chunk = first; chunk < count; chunk++) {
        drop(tree, key_of_chunk(id, chunk));
    }
    return count;
}

/* Takes the data out of the replicated state, unless a history keeps it. */
static void release(struct tree *tree, const struct node_attr *attr, bool has_readers)
{
    if (has_readers && !node_data_is_inline(attr->data_bytes)) {
        uint8_t bytes[8];
        put_be64(bytes, attr->data_bytes);
        row_put_local(tree, key_of(REMOVED_ROW, node_data_id(attr)), bytes, sizeof(bytes));
    }
    if (!past_keep_data(tree, attr)) {
        data_drop_chunks(tree, node_data_id(attr), 0, attr->data_bytes,
                         has_readers ? row_make_local : row_remove);
    }
}

void data_remove(struct tree *tree, const struct node *node)
{
    const struct tree_removal_hook *hook = &tree->removal_hook;
    const struct node_attr *attr = &node->attr;
    const uint8_t *small = node_data_is_inline(attr->data_bytes) ? node_inline_data(node) : NULL;

    release(tree, attr, hook->take != NULL && hook->take(hook->context, attr, small));
}

void data_remove_replaced(struct tree *tree, const struct node_attr *attr)
{
    const struct tree_removal_hook *hook = &tree->removal_hook;
    /* Nobody has read data that this entry has written, and its mzxid will also be that of the new data. */
    bool may_have_readers = attr->data_bytes > DATA_CHUNK_BYTES && attr->mzxid != tree->index;

    release(tree, attr,
            may_have_readers && hook->take_replaced != NULL &&
                hook->take_replaced(hook->context, attr));
}

bool tree_removed_has(struct tree *tree, uint64_t id)
{
    return row_number(tree, key_of(REMOVED_ROW, id)) != 0;
}

enum err tree_removed_read(struct tree *tree, const struct node_attr *attr, uint64_t offset,
                           size_t len, struct buffer *out)
{
    return data_read(tree, &(struct node){.attr = *attr}, offset, len, out);
}

void tree_removed_drop(struct tree *tree, uint64_t id)
{
    uint64_t bytes = row_number(tree, key_of(REMOVED_ROW, id));

    if (bytes == 0) {
        return;
    }
    row_remove_local(tree, key_of(REMOVED_ROW, id));
    if (row_number(tree, key_of(PAST_DATA_ROW, id)) == 0) {
        data_drop_chunks(tree, id, 0, bytes, row_remove_local);
    }
}

size_t removed_release(struct tree *tree, uint64_t id)
{
    uint64_t bytes = row_number(tree, key_of(PAST_DATA_ROW, id));

    row_remove(tree, key_of(PAST_DATA_ROW, id));
    bool has_readers = row_number(tree, key_of(REMOVED_ROW, id)) != 0;
    return data_drop_chunks(tree, id, 0, bytes, has_readers ? row_make_local : row_remove);
}

void removed_drop_all(struct tree *tree)
{
    row_scan_numbers(tree, key_of(REMOVED_ROW, 0), SIZE_MAX, &tree->scratch.list);
    for (size_t i = 0; i < tree->scratch.list.len; i += 8) {
        tree_removed_drop(tree, get_be64(tree->scratch.list.data + i));
    }
}
