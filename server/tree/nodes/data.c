/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores the data of a node as rows. Data is read in parts and rewritten in windows, so a large file is never in memory
 * as a whole.
 *
 * Data longer than DATA_INLINE_BYTES_MAX is stored in chunks of DATA_CHUNK_BYTES; the last may be shorter. Their
 * keys hold the node's data id. That is its ino until data_replace gives it another unused ino number.
 *
 * Clients might still be reading a node when it is removed. The removal hook (tree.h) decides whether to keep the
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
#include "common/plant.h"
#include "server/tree/tree_internal.h"

#define WINDOW_BYTES ((uint64_t)PATCH_CHUNKS * DATA_CHUNK_BYTES)

/* A window buffer larger than this is freed when the patch ends. */
#define WINDOW_KEPT_BYTES (2u * DATA_CHUNK_BYTES)

/* The length of the chunk at offset `at` in data of length `data_bytes`. */
static size_t chunk_bytes(uint64_t data_bytes, uint64_t at)
{
    return at < data_bytes ? MIN(data_bytes - at, DATA_CHUNK_BYTES) : 0;
}

static struct row_key key_of_chunk_at(const struct node *node, uint64_t at)
{
    return key_of_chunk(node_data_id(&node->attr), (uint32_t)(at / DATA_CHUNK_BYTES));
}

/* Returns the stored bytes of a chunk; valid until another chunk is loaded. */
static const uint8_t *chunk_load(struct tree *tree, const struct node *node, uint64_t at,
                                 size_t *out_len)
{
    size_t whole = chunk_bytes(node->attr.data_bytes, at);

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
    size_t whole = chunk_bytes(node->attr.data_bytes, at);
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
        len == chunk_bytes(node->attr.data_bytes, offset)) {
        return chunk_copy(tree, node, offset, to);
    }
    const uint8_t *chunk = chunk_load(tree, node, offset - from, &stored);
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
        return ERR_MEMORY;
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

/* Calls drop() for chunk number `first` and all following chunks. `bytes` is the length of the data. Returns the total
 * number of chunks in that data. */
static size_t drop_chunks(struct tree *tree, uint64_t id, uint32_t first, uint64_t bytes,
                          void (*drop)(struct tree *tree, struct row_key key))
{
    size_t count = node_data_is_inline(bytes) ? 0 : howmany(bytes, DATA_CHUNK_BYTES);

    for (uint32_t chunk = first; chunk < count; chunk++) {
        drop(tree, key_of_chunk(id, chunk));
    }
    return count;
}

void data_remove(struct tree *tree, const struct node *node)
{
    const struct tree_removal_hook *hook = &tree->removal_hook;
    const struct node_attr *attr = &node->attr;
    bool is_small = node_data_is_inline(attr->data_bytes);
    bool has_readers = hook->take != NULL &&
                       hook->take(hook->context, attr, is_small ? node_inline_data(node) : NULL);

    if (has_readers && !is_small) {
        uint8_t bytes[8];
        put_be64(bytes, attr->data_bytes);
        row_put_local(tree, key_of(REMOVED_ROW, node_data_id(attr)), bytes, sizeof(bytes));
    }
    if (!past_keep_data(tree, attr)) {
        drop_chunks(tree, node_data_id(attr), 0, attr->data_bytes,
                    has_readers ? row_make_local : row_remove);
    }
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
        drop_chunks(tree, id, 0, bytes, row_remove_local);
    }
}

size_t removed_release(struct tree *tree, uint64_t id)
{
    uint64_t bytes = row_number(tree, key_of(PAST_DATA_ROW, id));

    row_remove(tree, key_of(PAST_DATA_ROW, id));
    bool has_readers = row_number(tree, key_of(REMOVED_ROW, id)) != 0;
    return drop_chunks(tree, id, 0, bytes, has_readers ? row_make_local : row_remove);
}

void removed_drop_all(struct tree *tree)
{
    row_scan_numbers(tree, key_of(REMOVED_ROW, 0), SIZE_MAX, &tree->scratch.list);
    for (size_t i = 0; i < tree->scratch.list.len; i += 8) {
        tree_removed_drop(tree, get_be64(tree->scratch.list.data + i));
    }
}

/* ---- new data ---- */

static void set_length(struct tree *tree, struct node_attr *attr, uint64_t bytes)
{
    CHECK(tree->data_bytes >= attr->data_bytes);
    tree->data_bytes = tree->data_bytes - attr->data_bytes + bytes;
    quota_charge_data(tree, attr, (int64_t)bytes - (int64_t)attr->data_bytes);
    attr->data_bytes = bytes;
    attr->null_data = attr->null_data && bytes == 0;
}

void data_replace(struct tree *tree, struct node *node, uint64_t id, uint64_t bytes)
{
    struct node_attr *attr = &node->attr;

    CHECK(bytes == 0 || !node_data_is_inline(bytes));
    if (!past_keep_data(tree, attr)) {
        drop_chunks(tree, node_data_id(attr), 0, attr->data_bytes, row_remove);
    }
    node_set_inline_data(node, NULL, 0);
    attr->data_id = id;
    set_length(tree, attr, bytes);
}

/* ---- patches ---- */

void data_patch_begin(struct data_patch *patch, struct tree *tree, struct node *node, uint64_t kept,
                      uint64_t bytes)
{
    CHECK(kept <= bytes && kept <= node->attr.data_bytes && bytes <= FILE_BYTES_LIMIT);
    *patch = (struct data_patch){.tree = tree, .node = node, .kept = kept, .bytes = bytes};
    patch->overwrites = kept < node->attr.data_bytes;
    patch->saved_at = patch->overwrites && past_history_of(tree, &node->attr) != NULL
                          ? kept - kept % DATA_CHUNK_BYTES
                          : UINT64_MAX;
}

/* If the node has a history, saves a chunk of the old data there. */
static void save_chunk(const struct data_patch *patch, uint64_t at)
{
    const struct node_attr *attr = &patch->node->attr;

    if (at < attr->data_bytes && !node_data_is_inline(attr->data_bytes) &&
        PLANT(CHUNK_NOT_KEPT, false, patch->overwrites)) {
        past_keep(patch->tree, attr, key_of_chunk_at(patch->node, at));
    }
}

bool data_patch_save(struct data_patch *patch, size_t touched_max)
{
    for (; patch->saved_at < patch->node->attr.data_bytes; patch->saved_at += DATA_CHUNK_BYTES) {
        if (patch->touched++ >= touched_max) {
            return false;
        }
        save_chunk(patch, patch->saved_at);
    }
    return true;
}

/* Loads the old content of chunk `i` of the window, unless it is already loaded. */
static void window_load(struct data_patch *patch, size_t i)
{
    uint64_t at = patch->at + (uint64_t)i * DATA_CHUNK_BYTES;
    size_t whole = chunk_bytes(patch->bytes, at);
    uint8_t *to = patch->tree->scratch.data.data + (size_t)i * DATA_CHUNK_BYTES;
    size_t known = 0;

    CHECK(i < PATCH_CHUNKS && whole != 0);
    if (patch->is_loaded[i]) {
        return;
    }
    patch->is_loaded[i] = true;
    patch->touched++;
    if (at < patch->kept) {
        const uint8_t *from = chunk_load(patch->tree, patch->node, at, &known);
        known = MIN(known, patch->kept - at);
        if (known != 0) {
            memcpy(to, from, known);
        }
    }
    memset(to + known, 0, whole - known);
}

/* True if the new length requires rewriting the chunk's row, even if nothing is written to it. */
static bool must_change(const struct data_patch *patch, uint64_t at)
{
    uint64_t old_bytes = patch->node->attr.data_bytes;

    if (at == 0) {
        /* Always rewrite data that fits into one chunk, even if the data is unchanged. Older releases do the same, and
         * every write changes the digest. If this replica skipped the write, its digest would differ from that of older
         * replicas. */
        return patch->bytes <= DATA_CHUNK_BYTES || patch->kept < DATA_CHUNK_BYTES;
    }
    /* A chunk that contains the truncation point must be rewritten. Otherwise its truncated bytes would reappear when
     * the file grows. */
    return at < patch->kept && patch->kept < old_bytes &&
           patch->kept < at + chunk_bytes(old_bytes, at);
}

static void window_store(struct data_patch *patch)
{
    struct tree *tree = patch->tree;
    uint64_t end = patch->at + patch->len;

    for (uint64_t at = patch->at; at < end; at += DATA_CHUNK_BYTES) {
        size_t i = (size_t)((at - patch->at) / DATA_CHUNK_BYTES);
        struct row_key key = key_of_chunk_at(patch->node, at);
        if (patch->is_loaded[i]) {
            save_chunk(patch, at);
            row_put(tree, key, tree->scratch.data.data + (at - patch->at),
                    chunk_bytes(patch->bytes, at));
        } else if (at >= patch->kept && at < patch->node->attr.data_bytes) {
            row_remove(tree, key); /* the chunk is all zeros now */
        }
    }
}

static void data_patch_end(struct data_patch *patch)
{
    struct tree *tree = patch->tree;
    struct node *node = patch->node;
    uint32_t chunks = (uint32_t)howmany(patch->bytes, DATA_CHUNK_BYTES);
    bool is_inline = node_data_is_inline(patch->bytes);

    drop_chunks(tree, node_data_id(&node->attr), is_inline ? 0 : chunks, node->attr.data_bytes,
                row_remove);
    node_set_inline_data(node, tree->scratch.data.data, is_inline ? (size_t)patch->bytes : 0);
    set_length(tree, &node->attr, patch->bytes);
    if (tree->scratch.data.capacity > WINDOW_KEPT_BYTES) {
        buffer_done(&tree->scratch.data);
    }
}

void data_patch_flush(struct data_patch *patch)
{
    if (patch->len != 0 && !node_data_is_inline(patch->bytes)) {
        window_store(patch);
    }
    patch->at += patch->len;
    patch->len = 0;
}

bool data_patch_next(struct data_patch *patch)
{
    data_patch_flush(patch);
    if (patch->at == patch->bytes) {
        data_patch_end(patch);
        return false;
    }
    patch->len = MIN(patch->bytes - patch->at, WINDOW_BYTES);
    memset(patch->is_loaded, 0, sizeof(patch->is_loaded));
    buffer_clear(&patch->tree->scratch.data);
    CHECK(buffer_reserve(&patch->tree->scratch.data, patch->len) != NULL);
    for (uint64_t at = 0; at < patch->len; at += DATA_CHUNK_BYTES) {
        if (must_change(patch, patch->at + at)) {
            window_load(patch, (size_t)(at / DATA_CHUNK_BYTES));
        }
    }
    return true;
}

bool data_patch_overlaps(const struct data_patch *patch, uint64_t from, uint64_t to)
{
    return from < to && from < patch->at + patch->len && to > patch->at;
}

void data_patch_write(struct data_patch *patch, uint64_t offset, const uint8_t *data, size_t len)
{
    uint64_t end = offset + len;

    if (!data_patch_overlaps(patch, offset, end)) {
        return;
    }
    CHECK_OP(end, <=, patch->bytes);
    patch->overwrites = patch->overwrites || offset < patch->node->attr.data_bytes;
    if (offset < patch->at) {
        data += patch->at - offset;
        offset = patch->at;
    }
    end = MIN(end, patch->at + patch->len);
    offset -= patch->at;
    end -= patch->at;
    for (uint64_t i = offset / DATA_CHUNK_BYTES; i * DATA_CHUNK_BYTES < end; i++) {
        window_load(patch, (size_t)i);
    }
    memcpy(patch->tree->scratch.data.data + offset, data, (size_t)(end - offset));
}
