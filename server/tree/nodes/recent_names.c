/* SPDX-License-Identifier: Apache-2.0
 *
 * See recent_names.h. A search never becomes wrong, because rows of a journal only expire, together with their versions.
 *
 * Invariant: last_zxid rises only once all rows up to it are read. A damaged row can end a scan at any point (rows/guard.h).
 */
#include "server/tree/nodes/recent_names.h"

#include <string.h>

#include "server/tree/nodes/history_journal_row.h"

/* Maximum number of journal rows in one search, which runs on the event loop. */
#define PARTS_MAX 512u
/* Older searches are dropped above this size. A full search has a few MiB. */
#define KEPT_BYTES_MAX (32u * MIB)

/* Moves the search for this version to the front, or starts one there. Returns NULL without memory. */
static struct recent_search *use_search(struct recent_names *names, uint64_t history,
                                        uint64_t past_zxid)
{
    struct recent_search *searches = names->searches;
    size_t at = 0;

    while (at < names->count &&
           (searches[at].history != history || searches[at].past_zxid != past_zxid)) {
        at++;
    }
    if (at == names->count) {
        struct omap *keys = omap_new();
        if (keys == NULL) {
            return NULL;
        }
        if (names->count == RECENT_SEARCHES_MAX) {
            omap_free(searches[--names->count].keys);
        }
        at = names->count++;
        searches[at] = (struct recent_search){
            .history = history, .past_zxid = past_zxid, .last_zxid = past_zxid, .keys = keys};
    }
    const struct recent_search used = searches[at];
    memmove(&searches[1], &searches[0], at * sizeof used);
    searches[0] = used;
    return &searches[0];
}

/* Always keeps the first search. */
static void drop_old_searches(struct recent_names *names)
{
    size_t bytes = 0;
    size_t kept = 0;

    while (kept < names->count && bytes < KEPT_BYTES_MAX) {
        bytes += omap_bytes(names->searches[kept++].keys);
    }
    while (names->count > kept) {
        omap_free(names->searches[--names->count].keys);
    }
}

struct scan {
    struct recent_search *search;
    uint64_t last_zxid; /* the goal; lowered if the search becomes too long */
};

static bool gather_part(void *arg, const struct row *row)
{
    struct scan *scan = arg;
    struct journal_part part = journal_part_of(row->key, row->value, row->value_len);
    struct row_key key;

    if (part.zxid > scan->last_zxid) {
        return false;
    }
    if (++scan->search->parts > PARTS_MAX) {
        scan->last_zxid = part.zxid - 1;
        return false;
    }
    while (journal_next_key(&part, &key)) {
        uint8_t bytes[PAST_KEY_BYTES_MAX];
        const size_t len = key.len + key.name.len;
        CHECK_OP(len, <=, sizeof bytes);
        memcpy(bytes, key.bytes, key.len);
        if (key.name.len != 0) {
            memcpy(bytes + key.len, key.name.bytes, key.name.len);
        }
        if (len > 2 && bytes[0] == 'H' && bytes[1] == CHILD_ROW) {
            CHECK(omap_put(scan->search->keys, bytes, len, "", 0) == ERR_OK);
        }
    }
    return true;
}

const struct omap *recent_names_find(struct tree *tree, uint64_t history, uint64_t past_zxid,
                                     uint64_t last_zxid)
{
    struct recent_search *search = use_search(&tree->recent_names, history, past_zxid);

    if (search == NULL) {
        return NULL;
    }
    if (search->last_zxid < last_zxid && search->parts <= PARTS_MAX) {
        struct scan scan = {.search = search, .last_zxid = last_zxid};
        row_scan(tree, journal_key(history, search->last_zxid + 1, 0), JOURNAL_PREFIX_BYTES,
                 gather_part, &scan);
        search->last_zxid = scan.last_zxid;
        drop_old_searches(&tree->recent_names);
    }
    return search->last_zxid >= last_zxid ? search->keys : NULL;
}

void recent_names_done(struct recent_names *names)
{
    while (names->count > 0) {
        omap_free(names->searches[--names->count].keys);
    }
}
