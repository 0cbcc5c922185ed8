/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of removed nodes that clients can still read.
 *
 * Invariant: the list is in order of arrival, which is also the order of the deadlines.
 */
#include "server/native/removed_nodes.h"

#include <stdlib.h>
#include <string.h>

#include "common/check.h"
#include "common/limits.h"
#include "common/table.h"

/* Limit on the nodes dropped per call, so that the loop does not stall. */
#define DROPPED_MAX 1000u

struct removed_node {
    UT_hash_handle hh; /* also keeps the order of arrival */
    uint64_t ino;
    uint64_t until_ms;
    struct node_attr attr;
    bool is_small;  /* true if the data is in `data`, false if it is still in the tree */
    uint8_t data[]; /* attr.data_bytes if is_small, else empty */
};

struct removed_nodes {
    struct tree *tree;
    const struct watches *watches;
    uint64_t now_ms;
    struct removed_node *entries;
    size_t bytes; /* size of all entries, including their data in the tree */
};

static size_t bytes_of(const struct removed_node *entry)
{
    return sizeof *entry + (size_t)entry->attr.data_bytes;
}

static struct removed_node *entry_find(const struct removed_nodes *removed, uint64_t ino)
{
    struct removed_node *entry = NULL;
    HASH_FIND(hh, removed->entries, &ino, sizeof ino, entry);
    return entry;
}

static void entry_free(struct removed_nodes *removed, struct removed_node *entry)
{
    HASH_DEL(removed->entries, entry);
    removed->bytes -= bytes_of(entry);
    free(entry);
}

/* The tree calls this for each node that it removes. Returns true if the node is kept. */
static bool take(void *context, const struct node_attr *attr, const uint8_t *small_data)
{
    struct removed_nodes *removed = context;
    size_t len = small_data != NULL ? (size_t)attr->data_bytes : 0;
    struct removed_node *entry = entry_find(removed, attr->ino);
    if (entry != NULL) {
        /* The node can be in the table already. That happens if an earlier transaction removed the node and then
         * failed. Discard that outdated copy. */
        entry_free(removed, entry);
    }
    if (!watch_is_promised(removed->watches, attr->ino)) {
        return false;
    }
    entry = malloc(sizeof *entry + len);
    if (entry == NULL) {
        return false;
    }
    *entry = (struct removed_node){.ino = attr->ino,
                                   .until_ms = removed->now_ms + REMOVED_NODES_KEEP_MS,
                                   .attr = *attr,
                                   .is_small = small_data != NULL};
    if (len > 0) {
        memcpy(entry->data, small_data, len);
    }
    HASH_ADD(hh, removed->entries, ino, sizeof entry->ino, entry);
    if (entry->hh.tbl == NULL) {
        free(entry);
        return false;
    }
    removed->bytes += bytes_of(entry);
    return true;
}

struct removed_nodes *removed_nodes_new(struct tree *tree, const struct watches *watches)
{
    struct removed_nodes *removed = calloc(1, sizeof *removed);
    if (removed != NULL) {
        const struct tree_removal_hook hook = {.context = removed, .take = take};
        removed->tree = tree;
        removed->watches = watches;
        tree_set_removal_hook(tree, &hook);
    }
    return removed;
}

void removed_nodes_free(struct removed_nodes *removed)
{
    while (removed != NULL && removed->entries != NULL) {
        entry_free(removed, removed->entries);
    }
    free(removed);
}

const struct node_attr *removed_nodes_find(const struct removed_nodes *removed, uint64_t ino)
{
    const struct removed_node *entry = entry_find(removed, ino);
    return entry != NULL ? &entry->attr : NULL;
}

enum err removed_nodes_read(const struct removed_nodes *removed, uint64_t ino, uint64_t offset,
                            size_t len, struct buffer *out)
{
    const struct removed_node *entry = entry_find(removed, ino);
    CHECK(entry != NULL && offset + len <= entry->attr.data_bytes);
    return entry->is_small ? buffer_append(out, entry->data + offset, len)
                           : tree_removed_read(removed->tree, &entry->attr, offset, len, out);
}

/* Drops the nodes that have expired, and the oldest nodes beyond bytes_max. */
static void drop_oldest(struct removed_nodes *removed, size_t bytes_max)
{
    if (tree_waits(removed->tree)) {
        /* Drop nothing while a log entry is half applied. The nodes that this log entry removes are already in our
         * table, but they still exist in the tree. So the tree cannot free their data yet. */
        return;
    }
    for (unsigned i = 0; i < DROPPED_MAX && removed->entries != NULL; i++) {
        struct removed_node *oldest = removed->entries;
        if (oldest->until_ms > removed->now_ms && removed->bytes <= bytes_max) {
            return;
        }
        if (!oldest->is_small) {
            tree_removed_drop(removed->tree, node_data_id(&oldest->attr));
        }
        entry_free(removed, oldest);
    }
}

void removed_nodes_expire(struct removed_nodes *removed, uint64_t now_ms)
{
    removed->now_ms = now_ms;
    drop_oldest(removed, REMOVED_NODES_BYTES_MAX);
}

void removed_nodes_make_room(struct removed_nodes *removed)
{
    drop_oldest(removed, 0);
}

size_t removed_nodes_bytes(const struct removed_nodes *removed)
{
    return removed->bytes;
}
