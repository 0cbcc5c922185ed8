/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges a table of rollouts: whether the hosts run a change (docs/reference/deploys.md, "Waiting"), and how far a rollback
 * may go back. No function here does I/O.
 */
#include "common/node/path.h"
#include "fs/ctl/deploy/rollout/rollout.h"

static bool is_within(ProtobufCBinaryData path, ProtobufCBinaryData top)
{
    return path_is_within(path.data, path.len, top.data, top.len);
}

/* ---- do the hosts run the change? ---- */

/* The rollback service reports like a host, but runs nothing. */
static uint64_t running_hosts(const Wire__Rollout *row)
{
    return row->applied - row->rollback_services;
}

static bool has_hosts(const Wire__Rollout *row)
{
    return running_hosts(row) + row->refused + row->waiting + row->pinned + row->away != 0;
}

void rollout_discount_unproven(struct rollout_table *table)
{
    for (size_t i = 0, at = 0; i < table->row_count; i++) {
        Wire__Rollout *row = table->rows[i];
        for (; at < table->report_count && ctl_is_equal(table->reports[at]->path, row->path);
             at++) {
            const Wire__HostReport *report = table->reports[at];
            if (report->state == WIRE__HOST_STATE__HOST_APPLIED && running_hosts(row) != 0 &&
                report->health == WIRE__SERVICE_HEALTH__SERVICE_UNHEALTHY && report->unproven) {
                row->applied--;
                row->waiting++;
                row->stuck++;
            }
        }
    }
}

struct rollout_counts rollout_count(const struct rollout_table *table)
{
    struct rollout_counts counts = {.applied = 0};

    for (size_t i = 0; i < table->row_count; i++) {
        const Wire__Rollout *row = table->rows[i];
        counts.applied += running_hosts(row);
        counts.refused += row->refused;
        counts.waiting += row->waiting;
        counts.stuck += row->stuck;
        counts.pinned += row->pinned;
    }
    return counts;
}

static uint64_t newest_zxid(const struct rollout_table *table)
{
    uint64_t zxid = 0;

    for (size_t i = 0; i < table->row_count; i++) {
        if (has_hosts(table->rows[i]) && table->rows[i]->zxid > zxid) {
            zxid = table->rows[i]->zxid;
        }
    }
    return zxid;
}

/* True if a host runs the row's change. That host may watch a path above or below the row's path. */
static bool is_served(const struct rollout_table *table, const Wire__Rollout *row)
{
    for (size_t i = 0; running_hosts(row) == 0 && i < table->row_count; i++) {
        const Wire__Rollout *other = table->rows[i];
        if (running_hosts(other) != 0 &&
            (is_within(row->path, other->path) ||
             (is_within(other->path, row->path) && other->zxid == row->zxid))) {
            return true;
        }
    }
    return running_hosts(row) != 0;
}

/* An older change needs no running host if a host applied it before going away. Otherwise a service that was switched
 * off would fail all later waits on its parent. */
const Wire__Rollout *rollout_unserved(const struct rollout_table *table)
{
    for (size_t i = 0; i < table->row_count; i++) {
        const Wire__Rollout *row = table->rows[i];
        if (has_hosts(row) && row->missed == row->away && !is_served(table, row)) {
            return row;
        }
    }
    uint64_t zxid = newest_zxid(table);
    const Wire__Rollout *newest = NULL;
    for (size_t i = 0; i < table->row_count; i++) {
        const Wire__Rollout *row = table->rows[i];
        if (has_hosts(row) && row->zxid == zxid) {
            if (is_served(table, row)) {
                return NULL;
            }
            newest = row;
        }
    }
    return newest;
}

static bool is_enough(const Wire__Rollout *row, const struct rollout_goal *goal)
{
    uint64_t running = running_hosts(row);

    if (goal->hosts != 0) {
        return row->waiting == 0 || running >= goal->hosts;
    }
    return running * 100 >= goal->percent * (running + row->waiting);
}

enum ctl_exit rollout_verdict(const struct rollout_table *table, const struct rollout_goal *goal)
{
    uint64_t zxid = newest_zxid(table);
    uint64_t applied = 0;
    bool is_done = zxid != 0;

    for (size_t i = 0; i < table->row_count; i++) {
        const Wire__Rollout *row = table->rows[i];
        if (row->refused != 0) {
            return CTL_REFUSED;
        }
        applied += row->zxid >= zxid ? running_hosts(row) : 0;
        is_done = is_done && is_enough(row, goal);
    }
    return is_done && applied >= goal->hosts && rollout_unserved(table) == NULL ? CTL_OK
                                                                                : CTL_INCOMPLETE;
}

/* ---- how far may a rollback go back? ---- */

bool rollout_has_witness(const struct rollout_table *table, const Wire__Rollout *row)
{
    for (size_t i = 0; row->refused != 0 && i < table->report_count; i++) {
        const Wire__HostReport *report = table->reports[i];
        if (report->state == WIRE__HOST_STATE__HOST_REFUSED && report->running_zxid != 0 &&
            !report->refused_earlier && ctl_is_equal(report->path, row->path)) {
            return true;
        }
    }
    return false;
}

bool rollout_has_new_majority(const struct rollout_table *all, const Wire__Rollout *row)
{
    uint64_t count = 0;

    for (size_t i = 0; i < all->report_count; i++) {
        const Wire__HostReport *report = all->reports[i];
        count += report->state == WIRE__HOST_STATE__HOST_APPLIED && report->running_zxid != 0 &&
                 report->earlier_zxid == 0 && ctl_is_equal(report->path, row->path);
    }
    return 2 * count > running_hosts(row) + row->refused + row->pinned;
}

/* The hosts of one path, and the change that is to be rolled back. */
struct vote {
    Wire__HostReport *const *reports;
    size_t count;
    uint64_t change_zxid;
    bool counts_all; /* hosts that are pinned or away vote too */
};

/* Counts the hosts whose last accepted state before the change is `zxid` or newer. */
static size_t count_since(const struct vote *vote, uint64_t zxid)
{
    size_t count = 0;

    for (size_t i = 0; i < vote->count; i++) {
        const Wire__HostReport *report = vote->reports[i];
        bool is_absent = report->state == WIRE__HOST_STATE__HOST_AWAY ||
                         report->state == WIRE__HOST_STATE__HOST_PINNED;
        uint64_t accepted =
            report->running_zxid < vote->change_zxid ? report->running_zxid : report->earlier_zxid;
        count += accepted >= zxid && (vote->counts_all || !is_absent);
    }
    return count;
}

/* Returns the newest state that at least half of the hosts had reached. Hosts that never ran a state have no vote. */
static uint64_t median_zxid(const struct vote *vote)
{
    size_t voters = count_since(vote, 1);
    uint64_t low = 0;
    uint64_t high = voters != 0 ? vote->change_zxid - 1 : 0;

    while (low < high) {
        uint64_t middle = high - (high - low) / 2;
        if (2 * count_since(vote, middle) >= voters) {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    return low;
}

/* The hosts vote twice. Those that take part in the rollout must not be outvoted by hosts that left long ago, and a
 * sick host must not decide alone while the others are pinned or away. */
uint64_t rollout_accepted_zxid(const struct rollout_table *all, const Wire__Rollout *row)
{
    uint64_t zxid = 0;

    for (size_t first = 0, end = 0; first < all->report_count; first = end) {
        ProtobufCBinaryData path = all->reports[first]->path;
        while (end < all->report_count && ctl_is_equal(all->reports[end]->path, path)) {
            end++;
        }
        for (size_t round = 0; round < 2 && is_within(path, row->path); round++) {
            uint64_t median = median_zxid(
                &(struct vote){all->reports + first, end - first, row->zxid, round == 1});
            zxid = median > zxid ? median : zxid;
        }
    }
    return zxid;
}
