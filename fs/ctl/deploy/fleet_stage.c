/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the hosts of a stage, and decides whether the stage passes. See fleet.h.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "common/node/path.h"
#include "fs/ctl/deploy/fleet.h"

/* The hosts of one row, which follow each other in fleet->hosts. */
struct group {
    const Wire__Rollout *row;
    struct fleet_host *hosts;
    size_t count;
};

/* ---- paths ---- */

/* Sets *group to the next group. It must start zeroed. */
static bool next_group(const struct fleet *fleet, struct group *group)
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

static bool is_within(ProtobufCBinaryData path, ProtobufCBinaryData top)
{
    return path_is_within(path.data, path.len, top.data, top.len);
}

/* True if the deploy has changed something at or below the row's path. */
static bool is_changed(const struct fleet *fleet, const Wire__Rollout *row)
{
    const struct omap *paths = fleet->change.paths;

    if (paths == NULL || row->zxid < fleet->change.zxid) {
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

/* True if the row's hosts can tell something about the deploy. */
static bool is_concerned(const struct fleet *fleet, const Wire__Rollout *row)
{
    return fleet->change.paths == NULL || fleet->change.switches_link || is_changed(fleet, row);
}

/* ---- widening ---- */

static bool is_present_inside(const struct fleet_host *host)
{
    return host->standing >= STANDING_PENDING && !fleet_is_away(host->report);
}

static bool is_witness(const struct fleet *fleet, const struct fleet_host *host)
{
    return host->was_well && is_concerned(fleet, fleet->table->rows[host->row]);
}

static bool has_witness_outside(const struct fleet *fleet)
{
    for (size_t i = 0; i < fleet->host_count; i++) {
        if (fleet->hosts[i].standing == STANDING_OUTSIDE && is_witness(fleet, &fleet->hosts[i])) {
            return true;
        }
    }
    return false;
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

static enum err raise_rank(struct fleet *fleet, struct share share)
{
    struct fleet_host **outside = calloc(fleet->host_count + 1, sizeof(struct fleet_host *));
    bool needs_witness = has_witness_outside(fleet);
    uint64_t inside = 0;
    size_t count = 0;

    if (outside == NULL) {
        return ERR_MEMORY;
    }
    for (size_t i = 0; i < fleet->host_count; i++) {
        inside += is_present_inside(&fleet->hosts[i]);
        if (fleet->hosts[i].standing == STANDING_OUTSIDE) {
            outside[count++] = &fleet->hosts[i];
        }
    }
    qsort((void *)outside, count, sizeof(struct fleet_host *), by_rank);
    uint64_t wanted = share_rounded_up(share, inside + count);
    for (size_t i = 0; i < count && (i == 0 || inside + i < wanted || needs_witness); i++) {
        fleet->reach.rank = outside[i]->report->rank;
        needs_witness = needs_witness && !is_witness(fleet, outside[i]);
    }
    free((void *)outside);
    admit(fleet, 0, fleet->reach.rank);
    return ERR_OK;
}

/* Returns the host that is to try a path for which the stage has no good one, or NULL. To raise the rank until it includes
 * that host could release most hosts of the other paths. */
static const struct fleet_host *choose_scout(const struct group *group)
{
    const struct fleet_host *best = NULL;
    bool has_host = false;

    for (const struct fleet_host *host = group->hosts; host < group->hosts + group->count; host++) {
        if (is_present_inside(host) && host->was_well) {
            return NULL;
        }
        has_host = has_host || is_present_inside(host);
        if (host->standing == STANDING_OUTSIDE &&
            (best == NULL || host->was_well > best->was_well ||
             (host->was_well == best->was_well && host->report->rank < best->report->rank))) {
            best = host;
        }
    }
    return best != NULL && (best->was_well || !has_host) ? best : NULL;
}

enum err fleet_widen(struct fleet *fleet, struct share share)
{
    struct fleet_reach *reach = &fleet->reach;
    enum err err = raise_rank(fleet, share);

    for (struct group group = {0}; err == ERR_OK && next_group(fleet, &group);) {
        bool needs_host = is_concerned(fleet, group.row) && !fleet_is_above(fleet, group.row);
        const struct fleet_host *scout = needs_host ? choose_scout(&group) : NULL;
        if (scout != NULL && reach->scout_count < STAGE_SCOUTS_MAX) {
            reach->scouts[reach->scout_count++] = scout->report->rank;
            admit(fleet, scout->report->rank, scout->report->rank);
        }
    }
    return err;
}

/* ---- proof ---- */

static bool is_fault(enum standing standing)
{
    return standing == STANDING_REFUSED || standing == STANDING_UNHEALTHY;
}

static bool has_standing(const struct group *group, enum standing standing)
{
    for (size_t i = 0; i < group->count; i++) {
        if (group->hosts[i].standing == standing) {
            return true;
        }
    }
    return false;
}

static bool has_hosts(const struct group *group)
{
    for (size_t i = 0; i < group->count; i++) {
        if (group->hosts[i].standing != STANDING_IGNORED) {
            return true;
        }
    }
    return false;
}

static bool has_tried(const struct group *group)
{
    for (size_t i = 0; i < group->count; i++) {
        if (group->hosts[i].has_tried && group->hosts[i].standing > STANDING_PENDING) {
            return true;
        }
    }
    return false;
}

/* True if a host has tried the change of the group's path. That host may watch a path above or below it. */
static bool is_tried(const struct fleet *fleet, const struct group *group)
{
    if (has_tried(group)) {
        return true;
    }
    for (struct group other = {0}; next_group(fleet, &other);) {
        if ((is_within(group->row->path, other.row->path) ||
             is_within(other.row->path, group->row->path)) &&
            is_changed(fleet, other.row) && has_tried(&other)) {
            return true;
        }
    }
    return false;
}

/* What the hosts that the change concerns have shown. */
struct proof {
    bool is_watched;
    bool has_well;
    bool has_stopped;
    bool has_fault;
    uint64_t well_ms;
};

static void add_proof(const struct group *group, struct proof *proof)
{
    proof->is_watched = true;
    for (const struct fleet_host *host = group->hosts; host < group->hosts + group->count; host++) {
        proof->has_well = proof->has_well || host->standing == STANDING_WELL;
        proof->has_stopped = proof->has_stopped || host->standing == STANDING_STOPPED;
        proof->has_fault = proof->has_fault || is_fault(host->standing);
        proof->well_ms = MAX(proof->well_ms, host->well_ms);
    }
}

static void check_proof(const struct fleet *fleet, bool is_canary_stage,
                        struct fleet_verdict *verdict)
{
    struct proof proof = {.is_watched = false};

    for (struct group group = {0}; next_group(fleet, &group);) {
        if (!is_concerned(fleet, group.row) || !has_hosts(&group)) {
            continue;
        }
        add_proof(&group, &proof);
        /* A stage has a limited number of scouts, so a path might have to wait for a later one. */
        bool comes_later = !is_canary_stage && has_standing(&group, STANDING_OUTSIDE);
        if (verdict->untried == NULL && is_changed(fleet, group.row) &&
            !fleet_is_above(fleet, group.row) && !comes_later && !is_tried(fleet, &group)) {
            verdict->untried = group.row;
        }
    }
    bool is_unharmed = !is_canary_stage && verdict->harmed == 0;
    bool may_grow = is_unharmed && has_witness_outside(fleet);
    /* If no service runs, the checks of the stopped hosts are all the proof that there can be. */
    bool is_checked = is_unharmed && !may_grow && proof.has_stopped && !proof.has_fault;
    if (verdict->untried != NULL || (proof.is_watched && !proof.has_well && !is_checked)) {
        verdict->outcome = STAGE_UNPROVEN;
        verdict->has_fault = proof.has_fault && !proof.has_well;
        verdict->may_grow = may_grow && verdict->untried == NULL;
    } else if (proof.has_well) {
        verdict->proven_ms = proof.well_ms;
    }
}

/* ---- the verdict ---- */

static bool fails_as_canary(const struct fleet *fleet, const struct fleet_host *host,
                            bool is_canary_stage)
{
    bool gives_no_proof =
        host->standing == STANDING_STOPPED || (host->standing == STANDING_LEFT && !host->has_tried);

    return host->is_canary &&
           (host->standing >= STANDING_REFUSED || (is_canary_stage && gives_no_proof)) &&
           is_concerned(fleet, fleet->table->rows[host->row]);
}

struct fleet_verdict fleet_judge(const struct fleet *fleet, bool is_canary_stage)
{
    struct fleet_verdict verdict = {.outcome = STAGE_PASSES, .proven_ms = UINT64_MAX};

    for (const struct fleet_host *host = fleet->hosts; host < fleet->hosts + fleet->host_count;
         host++) {
        bool is_not_well = host->standing >= STANDING_REFUSED;
        bool is_harmed = is_not_well && host->was_well;
        bool fails = fails_as_canary(fleet, host, is_canary_stage);
        verdict.reached += host->standing >= STANDING_PENDING;
        verdict.harmed += is_harmed;
        verdict.lacking += is_harmed || (is_not_well && host->standing != STANDING_LOST);
        verdict.has_fault = verdict.has_fault || ((is_harmed || fails) && is_fault(host->standing));
        verdict.has_failed_canary = verdict.has_failed_canary || fails;
    }
    verdict.tolerated = share_rounded_down(fleet->tolerance, verdict.reached);
    if (verdict.has_failed_canary || verdict.harmed > verdict.tolerated) {
        verdict.outcome = STAGE_HARMS;
    } else if (fleet->counts[STANDING_PENDING] != 0) {
        verdict.outcome = STAGE_WAITS;
    } else if (fleet->needs_proof) {
        check_proof(fleet, is_canary_stage, &verdict);
    }
    return verdict;
}
