/* SPDX-License-Identifier: Apache-2.0
 *
 * See recent_names.h. A search never becomes wrong, because rows of a journal only expire, together with their versions.
 *
 * Invariant: all rows before the next one are read. A damaged row can end a scan at any point (rows/guard.h).
 */
#include "server/tree/nodes/recent_names.h"

#include <string.h>

#include "server/tree/nodes/history_journal_row.h"

#define STEP_PARTS_MAX 512u        /* journal rows that one call reads, on the event loop */
#define PARTS_MAX      4096u       /* those of a whole search, which then has up to 30 MiB */
#define KEPT_BYTES_MAX (32u * MIB) /* older searches are dropped above this size */

/* Moves the search for this version to the front, or starts one there. */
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
        if (names->count == RECENT_SEARCHES_MAX) {
            omap_free(searches[--names->count].keys);
        }
        at = names->count++;
        searches[at] = (struct recent_search){
            .history = history, .past_zxid = past_zxid, .next_zxid = past_zxid + 1, .keys = keys};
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
    uint64_t last_zxid;
    size_t parts_max;
};

static bool gather_part(void *arg, const struct row *row)
{
    struct scan *scan = arg;
    struct journal_part part = journal_part_of(row->key, row->value, row->value_len);
    struct row_key key;

    scan->search->next_zxid = part.zxid;
    scan->search->next_number = part.number;
    if (part.zxid > scan->last_zxid || scan->search->parts >= scan->parts_max) {
        return false;
    }
    scan->search->parts++;
    while (journal_next_key(&part, &key)) {
        uint8_t bytes[PAST_KEY_BYTES_MAX];
        const size_t len = key.len + key.name.len;
        CHECK_OP(len, <=, sizeof bytes);
        memcpy(bytes, key.bytes, key.len);
        if (key.name.len != 0) {
            memcpy(bytes + key.len, key.name.bytes, key.name.len);
        }
        if (len > 2 && bytes[0] == 'H' && bytes[1] == CHILD_ROW) {
            omap_put(scan->search->keys, bytes, len, "", 0);
        }
    }
    return true;
}

const struct omap *recent_names_find(struct tree *tree, uint64_t history, uint64_t past_zxid,
                                     uint64_t last_zxid)
{
    struct recent_search *search = use_search(&tree->recent_names, history, past_zxid);

    if (search->next_zxid <= last_zxid && search->parts < PARTS_MAX) {
        struct scan scan = {
            .search = search, .last_zxid = last_zxid, .parts_max = search->parts + STEP_PARTS_MAX};
        if (row_scan(tree, journal_key(history, search->next_zxid, search->next_number),
                     JOURNAL_PREFIX_BYTES, gather_part, &scan)) {
            search->next_zxid = last_zxid + 1;
            search->next_number = 0;
        }
        drop_old_searches(&tree->recent_names);
    }
    return search->next_zxid > last_zxid ? search->keys : NULL;
}

void recent_names_done(struct recent_names *names)
{
    while (names->count > 0) {
        omap_free(names->searches[--names->count].keys);
    }
}
