/* SPDX-License-Identifier: Apache-2.0
 *
 * Rewrites the data of a node in windows, so that a large file is never in memory as a whole. nodes/data.c describes
 * the rows and their invariants.
 */
#include "server/tree/update/data_patch.h"
#include "common/base/plant.h"
#include "server/tree/nodes/data.h"
#include "server/tree/tree_internal.h"
#include "server/tree/update/quota.h"

#define WINDOW_BYTES ((uint64_t)PATCH_CHUNKS * DATA_CHUNK_BYTES)

/* A window buffer larger than this is freed when the patch ends. */
#define WINDOW_KEPT_BYTES (2u * DATA_CHUNK_BYTES)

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
    data_remove_replaced(tree, attr);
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
    patch->has_new_id = tree->feature_level >= FEATURE_KEPT_DATA && kept == 0 &&
                        node->attr.data_bytes > DATA_CHUNK_BYTES;
    patch->saved_at =
        patch->overwrites && !patch->has_new_id && past_history_of(tree, &node->attr) != NULL
            ? kept - kept % DATA_CHUNK_BYTES
            : UINT64_MAX;
}

/* If the node has a history, saves a chunk of the old data there. */
static void save_chunk(const struct data_patch *patch, uint64_t at)
{
    const struct node_attr *attr = &patch->node->attr;

    if (!patch->has_new_id && at < attr->data_bytes && !node_data_is_inline(attr->data_bytes) &&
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
    size_t whole = data_chunk_bytes(patch->bytes, at);
    uint8_t *to = patch->tree->scratch.data.data + (size_t)i * DATA_CHUNK_BYTES;
    size_t known = 0;

    CHECK(i < PATCH_CHUNKS && whole != 0);
    if (patch->is_loaded[i]) {
        return;
    }
    patch->is_loaded[i] = true;
    patch->touched++;
    if (at < patch->kept) {
        const uint8_t *from = data_chunk_load(patch->tree, patch->node, at, &known);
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
           patch->kept < at + data_chunk_bytes(old_bytes, at);
}

static struct row_key key_of_new_chunk(const struct data_patch *patch, uint64_t at)
{
    return patch->has_new_id
               ? key_of_chunk(patch->tree->next_ino, (uint32_t)(at / DATA_CHUNK_BYTES))
               : key_of_chunk_at(patch->node, at);
}

static void window_store(struct data_patch *patch)
{
    struct tree *tree = patch->tree;
    uint64_t end = patch->at + patch->len;

    for (uint64_t at = patch->at; at < end; at += DATA_CHUNK_BYTES) {
        size_t i = (size_t)((at - patch->at) / DATA_CHUNK_BYTES);
        struct row_key key = key_of_new_chunk(patch, at);
        if (patch->is_loaded[i]) {
            save_chunk(patch, at);
            row_put(tree, key, tree->scratch.data.data + (at - patch->at),
                    data_chunk_bytes(patch->bytes, at));
        } else if (!patch->has_new_id && at >= patch->kept && at < patch->node->attr.data_bytes) {
            row_remove(tree, key); /* the chunk is all zeros now */
        }
    }
}

/* `first` holds the new data if that is small enough for the node's row. */
static void data_patch_end(struct data_patch *patch, const uint8_t *first)
{
    struct tree *tree = patch->tree;
    struct node *node = patch->node;
    uint32_t chunks = (uint32_t)howmany(patch->bytes, DATA_CHUNK_BYTES);
    bool is_inline = node_data_is_inline(patch->bytes);

    if (patch->has_new_id) {
        data_replace(tree, node, tree->next_ino++, 0);
    }
    data_drop_chunks(tree, node_data_id(&node->attr), is_inline ? 0 : chunks, node->attr.data_bytes,
                     row_remove);
    node_set_inline_data(node, first, is_inline ? (size_t)patch->bytes : 0);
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
        data_patch_end(patch, patch->tree->scratch.data.data);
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

void data_patch_whole(struct data_patch *patch, const uint8_t *data)
{
    CHECK(patch->kept == 0 && patch->bytes <= DATA_CHUNK_BYTES);
    CHECK(data_patch_save(patch, SIZE_MAX));
    if (!node_data_is_inline(patch->bytes)) {
        save_chunk(patch, 0);
        row_put(patch->tree, key_of_new_chunk(patch, 0), data, (size_t)patch->bytes);
    }
    data_patch_end(patch, data);
}
