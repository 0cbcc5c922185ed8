/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of removed nodes and replaced data that clients can still read.
 *
 * Invariant 1: each list is in the order of used_ms, which is also the order of the deadlines.
 * Invariant 2: an entry is in both hash tables and in one list.
 */
#include "server/native/removed_nodes.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <utlist.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/base/table.h"
#include "server/tree/removal_hook.h"

/* Limit on the nodes dropped per call, so that the loop does not stall. */
#define DROPPED_MAX 1000u

/* Data of several chunks takes at most this part of a small disk. */
#define DISK_PART 32u

struct key {
    uint64_t ino;
    uint64_t mzxid; /* of replaced data; 0 for a removed node */
};

struct removed_node {
    UT_hash_handle by_key;
    UT_hash_handle by_id;
    struct removed_node *prev;
    struct removed_node *next;
    struct key key;
    uint64_t id; /* node_data_id */
    uint64_t used_ms;
    struct node_attr attr;
    bool is_inline; /* true if the data is in `data`, false if it is still in the tree */
    uint8_t data[]; /* attr.data_bytes if is_inline, else empty */
};

struct list {
    struct removed_node *first;
    size_t bytes; /* size of all entries, including their data in the tree */
};

struct removed_nodes {
    struct tree *tree;
    const struct promises *promises;
    uint64_t now_ms;
    uint64_t used_ms_min; /* entries that were last used before this time have expired early */
    struct removed_node *by_key;
    struct removed_node *by_id;
    struct list small;
    struct list large; /* data of several chunks */
};

static bool is_large(const struct node_attr *attr)
{
    return attr->data_bytes > DATA_CHUNK_BYTES;
}

static struct list *list_of(struct removed_nodes *removed, const struct removed_node *entry)
{
    return is_large(&entry->attr) ? &removed->large : &removed->small;
}

static size_t bytes_of(const struct removed_node *entry)
{
    return sizeof *entry + (size_t)entry->attr.data_bytes;
}

static struct removed_node *entry_find(const struct removed_nodes *removed, struct key key)
{
    struct removed_node *entry = NULL;
    HASH_FIND(by_key, removed->by_key, &key, sizeof key, entry);
    return entry;
}

static void entry_free(struct removed_nodes *removed, struct removed_node *entry)
{
    if (entry == NULL) {
        return;
    }
    struct list *list = list_of(removed, entry);
    // NOLINTNEXTLINE(clang-analyzer-core.NullDereference): uthash
    HASH_DELETE(by_key, removed->by_key, entry);
    // NOLINTNEXTLINE(clang-analyzer-core.NullDereference): uthash
    HASH_DELETE(by_id, removed->by_id, entry);
    DL_DELETE(list->first, entry);
    list->bytes -= bytes_of(entry);
    free(entry);
}

static void entry_add(struct removed_nodes *removed, struct key key, const struct node_attr *attr,
                      const uint8_t *inline_data)
{
    size_t len = inline_data != NULL ? (size_t)attr->data_bytes : 0;
    struct removed_node *entry = xmalloc(sizeof *entry + len);
    *entry = (struct removed_node){.key = key,
                                   .id = node_data_id(attr),
                                   .used_ms = removed->now_ms,
                                   .attr = *attr,
                                   .is_inline = inline_data != NULL};
    if (len > 0) {
        memcpy(entry->data, inline_data, len);
    }
    HASH_ADD(by_key, removed->by_key, key, sizeof entry->key, entry);
    HASH_ADD(by_id, removed->by_id, id, sizeof entry->id, entry);
    struct list *list = list_of(removed, entry);
    DL_APPEND(list->first, entry);
    list->bytes += bytes_of(entry);
}

/* The node or its data can be in the table already, if an earlier transaction gave it up and then failed. Discards such
 * outdated entries. */
static void forget_rolled_back(struct removed_nodes *removed, const struct node_attr *attr)
{
    uint64_t id = node_data_id(attr);
    struct removed_node *entry = NULL;
    HASH_FIND(by_id, removed->by_id, &id, sizeof id, entry);
    entry_free(removed, entry);
    entry_free(removed, entry_find(removed, (struct key){.ino = attr->ino}));
}

static bool take(void *context, const struct node_attr *attr, const uint8_t *small_data)
{
    struct removed_nodes *removed = context;
    forget_rolled_back(removed, attr);
    if (!is_large(attr) && !promise_exists(removed->promises, attr->ino)) {
        return false;
    }
    entry_add(removed, (struct key){.ino = attr->ino}, attr, small_data);
    return true;
}

static bool take_replaced(void *context, const struct node_attr *attr)
{
    struct removed_nodes *removed = context;
    forget_rolled_back(removed, attr);
    entry_add(removed, (struct key){.ino = attr->ino, .mzxid = attr->mzxid}, attr, NULL);
    return true;
}

struct removed_nodes *removed_nodes_new(struct tree *tree, const struct promises *promises)
{
    struct removed_nodes *removed = xcalloc(1, sizeof *removed);
    const struct tree_removal_hook hook = {
        .context = removed, .take = take, .take_replaced = take_replaced};
    removed->tree = tree;
    removed->promises = promises;
    tree_set_removal_hook(tree, &hook);
    return removed;
}

void removed_nodes_free(struct removed_nodes *removed)
{
    while (removed != NULL && removed->by_key != NULL) {
        entry_free(removed, removed->by_key);
    }
    free(removed);
}

const struct node_attr *removed_nodes_find(const struct removed_nodes *removed, uint64_t ino,
                                           uint64_t mzxid)
{
    const struct removed_node *entry =
        entry_find(removed, (struct key){.ino = ino, .mzxid = mzxid});
    bool is_kept =
        entry != NULL && (entry->is_inline || tree_removed_has(removed->tree, entry->id));
    return is_kept ? &entry->attr : NULL;
}

enum err removed_nodes_read(struct removed_nodes *removed, const struct node_attr *attr,
                            uint64_t offset, size_t len, struct buffer *out)
{
    uint64_t id = node_data_id(attr);
    struct removed_node *entry = NULL;
    HASH_FIND(by_id, removed->by_id, &id, sizeof id, entry);
    CHECK(entry != NULL && offset + len <= entry->attr.data_bytes);
    if (is_large(attr)) {
        entry->used_ms = removed->now_ms;
        DL_DELETE(removed->large.first, entry);
        DL_APPEND(removed->large.first, entry);
    }
    if (!entry->is_inline) {
        return tree_removed_read(removed->tree, &entry->attr, offset, len, out);
    }
    buffer_append(out, entry->data + offset, len);
    return ERR_OK;
}

/* Drops the entries that have expired, and the oldest entries beyond bytes_max that are at least ms_min old. */
static void drop_oldest(struct removed_nodes *removed, struct list *list, uint64_t bytes_max,
                        uint64_t ms_min)
{
    if (tree_waits(removed->tree)) {
        /* Drop nothing while a log entry is half applied. The nodes that this log entry removes are already in our
         * table, but they still exist in the tree. So the tree cannot free their data yet. */
        return;
    }
    for (unsigned i = 0; i < DROPPED_MAX && list->first != NULL; i++) {
        struct removed_node *oldest = list->first;
        uint64_t keep_ms = list->bytes > bytes_max ? ms_min : REMOVED_NODES_KEEP_MS;
        if (removed->now_ms - oldest->used_ms < keep_ms &&
            oldest->used_ms >= removed->used_ms_min) {
            return;
        }
        if (!oldest->is_inline) {
            tree_removed_drop(removed->tree, oldest->id);
        }
        entry_free(removed, oldest);
    }
}

void removed_nodes_expire(struct removed_nodes *removed, uint64_t now_ms)
{
    removed->now_ms = now_ms;
    drop_oldest(removed, &removed->small, REMOVED_NODES_BYTES_MAX, 0);
    drop_oldest(removed, &removed->large, KEPT_DATA_BYTES_MAX, KEPT_DATA_MS_MIN);
}

void removed_nodes_expire_idle(struct removed_nodes *removed)
{
    removed->used_ms_min = removed->now_ms - MIN(removed->now_ms, KEPT_DATA_MS_MIN);
}

void removed_nodes_make_room(struct removed_nodes *removed)
{
    drop_oldest(removed, &removed->small, 0, 0);
    drop_oldest(removed, &removed->large, 0, KEPT_DATA_MS_MIN);
}

void removed_nodes_fit_disk(struct removed_nodes *removed, uint64_t disk_bytes, uint64_t bytes_max)
{
    drop_oldest(removed, &removed->small, bytes_max, 0);
    drop_oldest(removed, &removed->large, bytes_max - MIN(bytes_max, removed->small.bytes), 0);
    if (disk_bytes != 0) {
        drop_oldest(removed, &removed->large, disk_bytes / DISK_PART, KEPT_DATA_MS_MIN);
    }
}

size_t removed_nodes_bytes(const struct removed_nodes *removed)
{
    return removed->small.bytes + removed->large.bytes;
}
