/* SPDX-License-Identifier: Apache-2.0
 *
 * The watched paths of a deploy: which of them have changed, and which hosts belong to each. See fleet.h.
 */
#include <stdlib.h>

#include "common/node/path.h"
#include "fs/ctl/deploy/machine/fleet.h"

/* A host has joined the path, or has left a vacancy there. */
struct turnover {
    uint64_t key;
    uint64_t zxid;
    struct fleet_host *leaver; /* NULL if a host has joined */
};

bool fleet_next_group(const struct fleet *fleet, struct fleet_group *group)
{
    struct fleet_host *end = fleet->hosts + fleet->host_count;

    group->hosts = group->hosts != NULL ? group->hosts + group->count : fleet->hosts;
    group->count = 0;
    while (group->hosts + group->count < end &&
           group->hosts[group->count].row == group->hosts[0].row) {
        group->count++;
    }
    group->row = group->count != 0 ? fleet->table->rows[group->hosts[0].row] : NULL;
    return group->count != 0;
}

bool fleet_is_above(const struct fleet *fleet, const Wire__Rollout *row)
{
    return row->path.len != 0 && row->path.len < fleet->path.len &&
           path_is_within(fleet->path.data, fleet->path.len, row->path.data, row->path.len);
}

bool fleet_is_changed(const struct fleet *fleet, const Wire__Rollout *row)
{
    const struct omap *paths = fleet->change.paths;
    /* The first stage is chosen from a table that is older than the change. */
    bool shows_change = fleet->reach.zxid != 0;

    if (paths == NULL || (shows_change && row->zxid < fleet->change.zxid)) {
        return false;
    }
    for (size_t len = 1; len < row->path.len; len++) {
        const struct omap_entry *above =
            row->path.data[len] == '/' ? omap_get(paths, row->path.data, len) : NULL;
        if (above != NULL && above->value_len != 0) {
            return true;
        }
    }
    return fleet_is_above(fleet, row) || omap_get(paths, row->path.data, row->path.len) != NULL;
}

bool fleet_is_concerned(const struct fleet *fleet, const Wire__Rollout *row)
{
    return fleet->change.paths == NULL || fleet->change.switches_link ||
           fleet_is_changed(fleet, row);
}

/* ---- replaced hosts ---- */

static int by_key_newest_first(const void *a, const void *b)
{
    const struct turnover *left = a;
    const struct turnover *right = b;

    if (left->key != right->key) {
        return left->key < right->key ? -1 : 1;
    }
    return (left->zxid < right->zxid) - (left->zxid > right->zxid);
}

/* Returns the number of elements, which is 0 if no host has left. */
static size_t list_turnover(struct fleet_host *hosts, size_t count, struct turnover *out)
{
    size_t len = 0;

    for (struct fleet_host *host = hosts; host < hosts + count; host++) {
        if (host->standing == STANDING_ABSENT && host->report->left_in_order) {
            out[len++] = (struct turnover){host->report->key, host->report->vacant_zxid, host};
        }
    }
    for (const struct fleet_host *host = hosts; len != 0 && host < hosts + count; host++) {
        if (host->standing != STANDING_IGNORED && host->report->joined_zxid != 0) {
            out[len++] = (struct turnover){host->report->key, host->report->joined_zxid, NULL};
        }
    }
    return len;
}

void fleet_ignore_replaced(struct fleet_host *hosts, size_t count)
{
    AUTO_FREE struct turnover *list = xcalloc(2 * count, sizeof *list);
    size_t len = list_turnover(hosts, count, list);
    size_t newcomers = 0;

    qsort(list, len, sizeof *list, by_key_newest_first);
    for (size_t i = 0; i < len; i++) {
        if (i != 0 && list[i].key != list[i - 1].key) {
            newcomers = 0;
        }
        if (list[i].leaver == NULL) {
            newcomers++;
        } else if (newcomers != 0) {
            newcomers--;
            list[i].leaver->standing = STANDING_IGNORED;
        }
    }
}
