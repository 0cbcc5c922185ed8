/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the hosts of a stage. See fleet.h.
 */
#include <stdlib.h>

#include "fs/ctl/deploy/machine/fleet.h"

static bool is_present_inside(const struct fleet_host *host)
{
    return host->standing >= STANDING_PENDING && !fleet_is_away(host->report);
}

static int by_rank(const void *a, const void *b)
{
    uint64_t left = (*(struct fleet_host *const *)a)->report->rank;
    uint64_t right = (*(struct fleet_host *const *)b)->report->rank;

    return (left > right) - (left < right);
}

/* Admits the hosts with ranks from `low` to `high`. Namesakes have the same rank, and a pin cannot tell them apart. */
static void admit(struct fleet *fleet, uint64_t low, uint64_t high)
{
    for (size_t i = 0; i < fleet->host_count; i++) {
        struct fleet_host *host = &fleet->hosts[i];
        if (host->standing == STANDING_OUTSIDE && low <= host->report->rank &&
            host->report->rank <= high) {
            host->standing = STANDING_PENDING;
            fleet->counts[STANDING_OUTSIDE]--;
            fleet->counts[STANDING_PENDING]++;
        }
    }
}

void fleet_widen(struct fleet *fleet, struct share share)
{
    AUTO_FREE struct fleet_host **outside =
        xcalloc(fleet->host_count + 1, sizeof(struct fleet_host *));
    uint64_t inside = 0;
    size_t count = 0;

    for (size_t i = 0; i < fleet->host_count; i++) {
        inside += is_present_inside(&fleet->hosts[i]);
        if (fleet->hosts[i].standing == STANDING_OUTSIDE) {
            outside[count++] = &fleet->hosts[i];
        }
    }
    qsort((void *)outside, count, sizeof(struct fleet_host *), by_rank);
    uint64_t wanted = share_rounded_up(share, inside + count);
    for (size_t i = 0; i < count && (i == 0 || inside + i < wanted); i++) {
        if (i == fleet->batches.room) {
            fleet->batches.has_next = true;
            break;
        }
        fleet->reach.rank = outside[i]->report->rank;
    }
    admit(fleet, 0, fleet->reach.rank);
}

/* Returns the host that is to try a path for which the stage has no good one, or NULL. To raise the rank until it includes
 * that host could release most hosts of the other paths. */
static const struct fleet_host *choose_extra_rank(const struct fleet *fleet,
                                                  const struct fleet_group *group)
{
    const struct fleet_host *best = NULL;
    bool has_host = false;

    for (const struct fleet_host *host = group->hosts; host < group->hosts + group->count; host++) {
        /* A host that has refused the last version may still serve, so a batch waits for its result first. */
        if ((host->was_healthy || fleet->batches.size != 0) &&
            (host->standing == STANDING_PENDING || host->standing == STANDING_HEALTHY)) {
            return NULL;
        }
        has_host = has_host || is_present_inside(host);
        if (host->standing == STANDING_OUTSIDE &&
            (best == NULL || host->was_healthy > best->was_healthy ||
             (host->was_healthy == best->was_healthy && host->report->rank < best->report->rank))) {
            best = host;
        }
    }
    return best != NULL && (best->was_healthy || !has_host) ? best : NULL;
}

void fleet_cover_paths(struct fleet *fleet)
{
    for (struct fleet_group group = {0};
         fleet->batches.room != 0 && fleet_next_group(fleet, &group);) {
        bool needs_host = fleet_is_concerned(fleet, group.row) && !fleet_is_above(fleet, group.row);
        const struct fleet_host *host = needs_host ? choose_extra_rank(fleet, &group) : NULL;
        if (host != NULL) {
            (void)fleet_admit_host(fleet, host);
        }
    }
}

bool fleet_admit_host(struct fleet *fleet, const struct fleet_host *host)
{
    struct fleet_reach *reach = &fleet->reach;

    if (reach->extra_rank_count == STAGE_EXTRA_RANKS_MAX) {
        return false;
    }
    fleet->batches.room--;
    reach->extra_ranks[reach->extra_rank_count++] = host->report->rank;
    admit(fleet, host->report->rank, host->report->rank);
    return true;
}
