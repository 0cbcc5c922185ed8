/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of removed nodes that clients may still read.
 *
 * Invariant: the list is in order of arrival, which is also the order of the deadlines.
 */
#include "server/native/kept.h"

#include <stdlib.h>
#include <string.h>

#include "common/check.h"
#include "common/limits.h"
#include "common/table.h"

/* Nodes dropped per call, so that the loop does not stall. */
#define DROPPED_MAX 1000u

struct kept_entry {
    UT_hash_handle hh; /* also keeps the order of arrival */
    uint64_t ino;
    uint64_t until_ms;
    struct node_attr attr;
    bool is_small;  /* the data is in `data`; otherwise the tree holds it */
    uint8_t data[]; /* attr.data_bytes if is_small, else empty */
};

struct kept {
    struct tree *tree;
    const struct watches *watches;
    uint64_t now_ms;
    struct kept_entry *entries;
    size_t bytes; /* of all entries, including their data in the tree */
};

static size_t bytes_of(const struct kept_entry *entry)
{
    return sizeof *entry + (size_t)entry->attr.data_bytes;
}

static struct kept_entry *entry_find(const struct kept *kept, uint64_t ino)
{
    struct kept_entry *entry = NULL;
    HASH_FIND(hh, kept->entries, &ino, sizeof ino, entry);
    return entry;
}

static void entry_free(struct kept *kept, struct kept_entry *entry)
{
    HASH_DEL(kept->entries, entry);
    kept->bytes -= bytes_of(entry);
    free(entry);
}

/* The tree calls this for a node that it removes. True: the node is kept. */
static bool take(void *context, const struct node_attr *attr, const uint8_t *small_data)
{
    struct kept *kept = context;
    size_t len = small_data != NULL ? (size_t)attr->data_bytes : 0;
    struct kept_entry *entry = entry_find(kept, attr->ino);
    if (entry != NULL) {
        entry_free(kept,
                   entry); /* Left over from a transaction that removed the node and then failed. */
    }
    if (!watch_is_promised(kept->watches, attr->ino)) {
        return false;
    }
    entry = malloc(sizeof *entry + len);
    if (entry == NULL) {
        return false;
    }
    *entry = (struct kept_entry){.ino = attr->ino,
                                 .until_ms = kept->now_ms + KEPT_MS,
                                 .attr = *attr,
                                 .is_small = small_data != NULL};
    if (len > 0) {
        memcpy(entry->data, small_data, len);
    }
    HASH_ADD(hh, kept->entries, ino, sizeof entry->ino, entry);
    if (entry->hh.tbl == NULL) {
        free(entry);
        return false;
    }
    kept->bytes += bytes_of(entry);
    return true;
}

struct kept *kept_new(struct tree *tree, const struct watches *watches)
{
    struct kept *kept = calloc(1, sizeof *kept);
    if (kept != NULL) {
        const struct tree_keeper keeper = {.context = kept, .take = take};
        kept->tree = tree;
        kept->watches = watches;
        tree_set_keeper(tree, &keeper);
    }
    return kept;
}

void kept_free(struct kept *kept)
{
    while (kept != NULL && kept->entries != NULL) {
        entry_free(kept, kept->entries);
    }
    free(kept);
}

const struct node_attr *kept_find(const struct kept *kept, uint64_t ino)
{
    const struct kept_entry *entry = entry_find(kept, ino);
    return entry != NULL ? &entry->attr : NULL;
}

enum err kept_read(const struct kept *kept, uint64_t ino, uint64_t offset, size_t len,
                   struct buffer *out)
{
    const struct kept_entry *entry = entry_find(kept, ino);
    CHECK(entry != NULL && offset + len <= entry->attr.data_bytes);
    return entry->is_small ? buffer_append(out, entry->data + offset, len)
                           : tree_removed_read(kept->tree, &entry->attr, offset, len, out);
}

void kept_time(struct kept *kept, uint64_t now_ms)
{
    kept->now_ms = now_ms;
    if (tree_waits(kept->tree)) {
        return; /* An entry is half applied: the nodes it removes still exist, so a drop would not free them. */
    }
    for (unsigned i = 0; i < DROPPED_MAX && kept->entries != NULL; i++) {
        struct kept_entry *oldest = kept->entries;
        if (oldest->until_ms > now_ms && kept->bytes <= KEPT_BYTES_MAX) {
            return;
        }
        if (!oldest->is_small) {
            tree_removed_drop(kept->tree, oldest->ino);
        }
        entry_free(kept, oldest);
    }
}
