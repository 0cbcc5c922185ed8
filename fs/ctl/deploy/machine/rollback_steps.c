/* SPDX-License-Identifier: Apache-2.0
 *
 * See rollback_steps.h.
 *
 * Invariant: each step admits only hosts that the one before has admitted.
 */
#include "fs/ctl/deploy/machine/rollback_steps.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/plant.h"

typedef bool host_test(const struct rollback_steps *steps, const struct fleet_host *host);

/* ---- sets of ranks ---- */

static bool has_rank(const struct ranks *ranks, uint64_t rank)
{
    return ranks->count != 0 &&
           bsearch(&rank, ranks->items, ranks->count, sizeof rank, fleet_compare_ranks) != NULL;
}

/* True if the rollback may restart the host's service. */
static bool takes_part(const struct rollback_steps *steps, const struct fleet *fleet,
                       const struct fleet_host *host)
{
    return host->standing >= STANDING_OUTSIDE && !fleet_is_away(host->report) &&
           (host->is_canary ||
            fleet_reach_has(&steps->reaches[steps->failed_stage - 1], host->report->rank)) &&
           fleet_is_concerned(fleet, fleet->table->rows[host->row]);
}

/* Sets the empty `out` to the ranks of the hosts that take part and pass the test, apart from those in `except`. */
static void collect(const struct rollback_steps *steps, const struct fleet *fleet, host_test *test,
                    const struct ranks *except, struct ranks *out)
{
    for (const struct fleet_host *host = fleet->hosts; host < fleet->hosts + fleet->host_count;
         host++) {
        uint64_t rank = host->report->rank;
        if (takes_part(steps, fleet, host) && test(steps, host) &&
            (except == NULL || !has_rank(except, rank))) {
            ARRAY_APPEND(out, rank);
        }
    }
    if (out->count == 0) {
        return;
    }
    qsort(out->items, out->count, sizeof *out->items, fleet_compare_ranks);
    size_t count = 1;
    for (size_t i = 1; i < out->count; i++) {
        if (out->items[i] != out->items[count - 1]) {
            out->items[count++] = out->items[i];
        }
    }
    out->count = count;
}

/* ---- one host ---- */

static bool is_within(const struct rollback_steps *steps, uint32_t stage,
                      const struct fleet_host *host)
{
    return host->is_canary || fleet_reach_has(&steps->reaches[stage - 1], host->report->rank);
}

static bool is_kept(const struct rollback_steps *steps, const struct fleet_host *host)
{
    return steps->whole_stage != 0 ? is_within(steps, steps->whole_stage, host)
                                   : has_rank(&steps->kept, host->report->rank);
}

/* A host that has not answered a roll call yet is pending, but has the change. */
static bool may_wait(const struct rollback_steps *steps, const struct fleet_host *host)
{
    bool is_healthy = host->standing == STANDING_HEALTHY ||
                      (host->standing == STANDING_PENDING && host->has_tried);

    return is_healthy && is_kept(steps, host) && is_within(steps, steps->stage, host);
}

/* True if the change harms this agent's service, or is about to reach it. Its healthy namesakes then go back with it. */
static bool is_urgent(const struct rollback_steps *steps, const struct fleet_host *host)
{
    bool is_down = host->standing == STANDING_UNHEALTHY ||
                   host->report->health == WIRE__SERVICE_HEALTH__SERVICE_UNHEALTHY;
    (void)steps;

    return (is_down && host->was_healthy) ||
           (host->standing == STANDING_PENDING && !host->has_tried);
}

/* True if the host's stage has stopped waiting for it. */
static bool is_silent(const struct rollback_steps *steps, const struct fleet_host *host)
{
    (void)steps;
    return host->standing >= STANDING_SLOW;
}

/* The last report of a host that is restarting with the change names the previous version too. So only a result that has
 * come after the first step counts. */
static bool is_not_back(const struct rollback_steps *steps, const struct fleet_host *host)
{
    const Wire__HostReport *report = host->report;
    bool is_fresh = report->zxid >= steps->base_zxid && report->sent_zxid > steps->first_zxid &&
                    !report->is_busy;

    return !is_kept(steps, host) &&
           (host->has_read_change || !PLANT(STALE_REPORT_ENDS_STEP, true, is_fresh));
}

static uint32_t newest_kept_stage(const struct rollback_steps *steps, const struct fleet *fleet)
{
    uint32_t stage = 1;

    for (const struct fleet_host *host = fleet->hosts; host < fleet->hosts + fleet->host_count;
         host++) {
        while (stage < steps->stage && is_kept(steps, host) && !is_within(steps, stage, host)) {
            stage++;
        }
    }
    return stage;
}

/* ---- the interface ---- */

void rollback_steps_begin(struct rollback_steps *steps, const struct fleet *fleet,
                          uint32_t failed_stage, uint64_t base_zxid)
{
    steps->failed_stage = steps->stage = steps->whole_stage = failed_stage;
    steps->base_zxid = base_zxid;
    collect(steps, fleet, is_silent, /* except */ NULL, &steps->overdue);
}

bool rollback_steps_narrow(struct rollback_steps *steps, const struct fleet *fleet)
{
    struct ranks urgent = {0};
    struct ranks kept = {0};

    collect(steps, fleet, is_urgent, /* except */ NULL, &urgent);
    collect(steps, fleet, may_wait, &urgent, &kept);
    ARRAY_DONE(&urgent);
    uint32_t whole_stage = kept.count > steps->ranks_max ? steps->stage : 0;
    CHECK_OP(whole_stage, <=, steps->whole_stage);
    for (size_t i = 0; steps->whole_stage == 0 && i < kept.count; i++) {
        CHECK(has_rank(&steps->kept, kept.items[i]));
    }
    bool has_changed =
        whole_stage != steps->whole_stage || (whole_stage == 0 && kept.count != steps->kept.count);
    ARRAY_DONE(&steps->kept);
    steps->kept = kept;
    steps->whole_stage = whole_stage;
    if (whole_stage == 0) {
        steps->stage = newest_kept_stage(steps, fleet);
    }
    return has_changed;
}

bool rollback_steps_keep_any(const struct rollback_steps *steps)
{
    return steps->kept.count != 0;
}

void rollback_steps_describe(struct rollback_steps *steps, Wire__Stage *out)
{
    if (steps->whole_stage != 0) {
        struct fleet_reach *reach = &steps->reaches[steps->whole_stage - 1];
        out->rank = reach->rank;
        out->extra_ranks = reach->extra_ranks;
        out->n_extra_ranks = reach->extra_rank_count;
        return;
    }
    out->extra_ranks = steps->kept.items;
    out->n_extra_ranks = MIN(steps->kept.count, STAGE_EXTRA_RANKS_MAX);
    out->more_ranks = steps->kept.items + out->n_extra_ranks;
    out->n_more_ranks = steps->kept.count - out->n_extra_ranks;
}

struct rollback_counts rollback_steps_count(const struct rollback_steps *steps,
                                            const struct fleet *fleet)
{
    struct rollback_counts counts = {.kept = 0};

    for (const struct fleet_host *host = fleet->hosts; host < fleet->hosts + fleet->host_count;
         host++) {
        if (!takes_part(steps, fleet, host)) {
            continue;
        }
        bool is_returning =
            is_not_back(steps, host) && !has_rank(&steps->overdue, host->report->rank);
        counts.kept += is_kept(steps, host);
        counts.returning += is_returning;
        counts.applying += is_returning && !host->has_tried;
    }
    return counts;
}

void rollback_steps_give_up(struct rollback_steps *steps, const struct fleet *fleet)
{
    steps->overdue.count = 0;
    collect(steps, fleet, is_not_back, /* except */ NULL, &steps->overdue);
}

void rollback_steps_done(struct rollback_steps *steps)
{
    ARRAY_DONE(&steps->kept);
    ARRAY_DONE(&steps->overdue);
}
