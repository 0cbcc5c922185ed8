/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether a stage passes. See fleet.h.
 *
 * A stage needs two things: few enough hosts have failed, and some host proves that the change works. Both must hold for
 * the fleet and for each changed path, because a large service must not hide the loss of a small one.
 */
#include <sys/param.h>

#include "common/base/plant.h"
#include "common/node/path.h"
#include "fs/ctl/deploy/machine/fleet.h"

/* The meaning of each standing for a stage. */
static const struct {
    bool takes_part;      /* the host is online, or was when its stage began */
    bool is_reached;      /* its stage has begun */
    bool has_result;      /* the stage no longer waits for it */
    bool may_be_repaired; /* it is healthy, or has no result yet */
    bool has_failed;
    bool is_fault; /* a command or the service has failed, not only a connection */
} meanings[STANDINGS] = {
    /* clang-format off */
    /*                      takes  is       has     may be    has     is
     *                      part   reached  result  repaired  failed  fault */
    [STANDING_IGNORED]   = {false, false,   false,  false,    false,  false},
    [STANDING_ABSENT]    = {false, false,   false,  false,    false,  false},
    [STANDING_OUTSIDE]   = {true,  false,   false,  true,     false,  false},
    [STANDING_PENDING]   = {true,  true,    false,  true,     false,  false},
    [STANDING_HEALTHY]   = {true,  true,    true,   true,     false,  false},
    [STANDING_STOPPED]   = {true,  true,    true,   false,    false,  false},
    [STANDING_LEFT]      = {true,  true,    true,   false,    false,  false},
    [STANDING_REFUSED]   = {true,  true,    true,   false,    true,   true},
    [STANDING_UNHEALTHY] = {true,  true,    true,   false,    true,   true},
    [STANDING_LOST]      = {true,  true,    true,   false,    true,   false},
    [STANDING_SLOW]      = {true,  true,    true,   false,    true,   false},
    [STANDING_SHALLOW]   = {true,  true,    true,   false,    true,   false},
    [STANDING_HELD]      = {true,  true,    true,   false,    true,   false},
    /* clang-format on */
};

/* The results of the hosts of one path. */
struct tally {
    uint64_t counts[STANDINGS];
    uint64_t reached;
    uint64_t faults;     /* of any host, however it was before */
    uint64_t excused;    /* these are no faults */
    uint64_t failed;     /* were healthy, and have failed */
    uint64_t lacking;    /* these, and the online hosts that have failed again */
    uint64_t lost_early; /* a part of `failed`: lost before they began to apply the change */
    uint64_t silent;     /* were healthy, and are pending */
    uint64_t services;   /* reached hosts whose service was not stopped before */
    uint64_t stops;      /* were healthy, and their service has stopped */
    uint64_t failing;    /* online hosts that were failing before */
    uint64_t repaired;   /* a part of `failing`: healthy now, or still to answer */
    uint64_t healthy_ms; /* the longest of any host */
    bool has_tried;
    bool has_fault; /* of a failed host */
    bool has_healthy_outside;
};

/* How the hosts are counted. */
struct terms {
    bool is_canary_stage;
    bool ignores_lost_early; /* the change repairs more hosts than were lost before they got it */
    bool fails_pending;      /* assume that no pending host answers */
};

/* ---- counting ---- */

static void tally_host(struct tally *tally, const struct fleet_host *host)
{
    enum standing standing = host->standing;
    bool is_reached = meanings[standing].is_reached;
    bool has_failed = meanings[standing].has_failed;

    tally->counts[standing]++;
    tally->reached += is_reached;
    tally->faults += meanings[standing].is_fault && !host->is_excused;
    tally->excused += host->is_excused;
    tally->services += is_reached && host->before != BEFORE_STOPPED;
    tally->lacking += has_failed && (host->was_healthy || standing != STANDING_LOST);
    tally->healthy_ms = MAX(tally->healthy_ms, host->healthy_ms);
    tally->has_tried = tally->has_tried || (host->has_tried && meanings[standing].has_result);
    if (host->was_healthy) {
        tally->failed += has_failed;
        tally->lost_early +=
            standing == STANDING_LOST && PLANT(KILLED_HOST_IGNORED, true, !host->has_begun);
        tally->silent += standing == STANDING_PENDING;
        tally->stops += standing == STANDING_STOPPED;
        tally->has_fault = tally->has_fault || meanings[standing].is_fault;
        tally->has_healthy_outside = tally->has_healthy_outside || standing == STANDING_OUTSIDE;
    } else if (host->before == BEFORE_FAILING && meanings[standing].takes_part) {
        tally->failing++;
        tally->repaired += meanings[standing].may_be_repaired;
    }
}

static struct tally tally_of(const struct fleet *fleet, const struct fleet_group *group)
{
    struct tally tally = {.reached = 0};

    for (size_t i = 0; i < group->count; i++) {
        tally_host(&tally, &group->hosts[i]);
    }
    /* An operator stops a few services. If most of them stop, the change has done that. */
    if (PLANT(STOPS_IGNORED, false, 2 * tally.stops > tally.services) &&
        fleet_is_concerned(fleet, group->row)) {
        tally.failed += tally.stops;
        tally.lacking += tally.stops;
        tally.has_fault = true;
    }
    return tally;
}

static struct fleet_score score_of(const struct fleet *fleet, const struct tally *tally,
                                   struct terms terms)
{
    struct fleet_score score = {.reached = tally->reached,
                                .tolerated = share_rounded_down(fleet->tolerance, tally->reached),
                                .failed = tally->failed,
                                .lacking = tally->lacking};
    uint64_t survivors = tally->counts[STANDING_HEALTHY];

    if (terms.ignores_lost_early) {
        score.failed -= tally->lost_early;
    }
    if (terms.fails_pending) {
        score.failed += tally->silent;
    } else {
        survivors += tally->counts[STANDING_PENDING];
    }
    if (survivors == 0) {
        score.tolerated = 0;
    }
    return score;
}

/* ---- failures ---- */

static const struct fleet_host *find_failed_canary(const struct fleet *fleet, struct terms terms)
{
    const struct fleet_host *found = NULL;

    for (const struct fleet_host *host = fleet->hosts; host < fleet->hosts + fleet->host_count;
         host++) {
        enum standing standing = host->standing;
        bool gives_no_proof =
            standing == STANDING_STOPPED || (standing == STANDING_LEFT && !host->has_tried);
        bool fails = (meanings[standing].has_failed && !host->is_excused) ||
                     (terms.is_canary_stage && gives_no_proof) ||
                     (terms.fails_pending && standing == STANDING_PENDING);
        if (host->is_canary && fails && (found == NULL || !meanings[found->standing].is_fault) &&
            fleet_is_concerned(fleet, fleet->table->rows[host->row])) {
            found = host;
        }
    }
    return found;
}

/* The switch of a link moves hosts to another path as they answer, so that path is complete only at the end. */
static bool is_judged_alone(const struct fleet *fleet, const Wire__Rollout *row,
                            const struct tally *tally)
{
    if (PLANT(PATHS_JUDGED_TOGETHER, true, false)) {
        return false;
    }
    if (fleet->change.switches_link) {
        return tally->has_tried && fleet->counts[STANDING_PENDING] == 0;
    }
    return fleet_is_changed(fleet, row);
}

static struct fleet_verdict judge_failures(const struct fleet *fleet, struct terms terms)
{
    struct fleet_verdict verdict = {.outcome = STAGE_PASSES, .proven_ms = UINT64_MAX};
    struct fleet_score *sum = &verdict.score;

    verdict.failed_canary = find_failed_canary(fleet, terms);
    verdict.has_fault =
        verdict.failed_canary != NULL && meanings[verdict.failed_canary->standing].is_fault;
    for (struct fleet_group group = {0}; fleet_next_group(fleet, &group);) {
        const struct tally tally = tally_of(fleet, &group);
        const struct fleet_score score = score_of(fleet, &tally, terms);
        bool is_alone = is_judged_alone(fleet, group.row, &tally);
        sum->reached += score.reached;
        sum->failed += score.failed;
        sum->lacking += score.lacking;
        verdict.has_fault = verdict.has_fault || tally.has_fault;
        verdict.is_partial = verdict.is_partial || (is_alone && score.lacking > score.tolerated);
        if (is_alone && score.failed > score.tolerated) {
            verdict.failed_path = group.row;
            verdict.path_score = score;
        }
    }
    sum->tolerated = share_rounded_down(fleet->tolerance, sum->reached);
    verdict.is_partial = verdict.is_partial || sum->lacking > sum->tolerated;
    if (verdict.failed_canary != NULL || verdict.failed_path != NULL ||
        sum->failed > sum->tolerated) {
        verdict.outcome = STAGE_FAILS;
    }
    return verdict;
}

/* ---- proof ---- */

static bool is_within(ProtobufCBinaryData path, ProtobufCBinaryData top)
{
    return path_is_within(path.data, path.len, top.data, top.len);
}

/* True if a host that watches a path above or below the row's has tried the change. */
static bool is_tried_nearby(const struct fleet *fleet, const Wire__Rollout *row)
{
    for (struct fleet_group other = {0}; fleet_next_group(fleet, &other);) {
        if ((is_within(row->path, other.row->path) || is_within(other.row->path, row->path)) &&
            fleet_is_changed(fleet, other.row) && tally_of(fleet, &other).has_tried) {
            return true;
        }
    }
    return false;
}

/* Requires a host for each changed path. That host must be healthy if another could be, or if a service of the path fails:
 * the health of other paths says nothing about this part of the change. */
static void check_paths(const struct fleet *fleet, bool is_canary_stage,
                        struct fleet_verdict *verdict)
{
    for (struct fleet_group group = {0}; fleet_next_group(fleet, &group);) {
        const struct tally tally = tally_of(fleet, &group);
        if (!fleet_is_changed(fleet, group.row) || fleet_is_above(fleet, group.row) ||
            tally.counts[STANDING_IGNORED] == group.count) {
            continue;
        }
        /* A stage has a limited number of extra ranks, so a path might have to wait for a later one. */
        bool comes_later = !is_canary_stage && tally.counts[STANDING_OUTSIDE] != 0;
        bool is_untried = !tally.has_tried && !comes_later && !is_tried_nearby(fleet, group.row);
        if (tally.counts[STANDING_HEALTHY] != 0) {
            verdict->proven_ms = MIN(verdict->proven_ms, tally.healthy_ms);
        } else if (is_untried || (tally.reached != 0 && tally.has_healthy_outside)) {
            verdict->outcome = STAGE_UNPROVEN;
            verdict->failed_path = group.row;
            verdict->may_grow = comes_later;
            return;
        } else if (verdict->outcome == STAGE_PASSES && tally.faults != 0) {
            verdict->outcome = STAGE_UNPROVEN;
            verdict->failed_path = group.row;
            verdict->has_fault = true;
            return;
        }
    }
}

/* `all` has the hosts that the change concerns. */
static void check_proof(const struct fleet *fleet, const struct tally *all, bool is_canary_stage,
                        struct fleet_verdict *verdict)
{
    bool is_watched =
        all->reached + all->counts[STANDING_OUTSIDE] + all->counts[STANDING_ABSENT] != 0;
    bool has_fault = all->faults != 0;
    bool has_no_failure = !is_canary_stage && verdict->score.failed == 0;
    /* A host that died before it tried the change used up a place in this stage. A wider stage may still reach one that
     * the change repairs. */
    bool wider_stage_may_prove =
        all->has_healthy_outside || (all->lost_early != 0 && all->repaired != 0 && !has_fault);
    /* If no service runs, the checks of the stopped hosts are all the proof that there can be. */
    bool is_checked = has_no_failure && !wider_stage_may_prove &&
                      all->counts[STANDING_STOPPED] != 0 && !has_fault;
    bool is_excused = all->excused != 0 && !has_fault;

    verdict->has_fault = has_fault && all->counts[STANDING_HEALTHY] == 0;
    if (all->counts[STANDING_HEALTHY] != 0) {
        verdict->proven_ms = all->healthy_ms;
    } else if (is_watched && !is_checked && !is_excused) {
        verdict->outcome = STAGE_UNPROVEN;
        verdict->may_grow = has_no_failure && wider_stage_may_prove;
    }
    check_paths(fleet, is_canary_stage, verdict);
}

/* ---- the verdict ---- */

struct fleet_verdict fleet_judge(const struct fleet *fleet, bool is_canary_stage)
{
    struct tally concerned = {.reached = 0};
    struct tally others = {.reached = 0};

    for (struct fleet_group group = {0}; fleet_next_group(fleet, &group);) {
        struct tally *tally = fleet_is_concerned(fleet, group.row) ? &concerned : &others;
        for (size_t i = 0; i < group.count; i++) {
            tally_host(tally, &group.hosts[i]);
        }
    }
    struct terms terms = {.is_canary_stage = is_canary_stage,
                          .ignores_lost_early =
                              PLANT(DEAD_HOST_STOPS_REPAIR, false,
                                    concerned.repaired > concerned.lost_early + others.lost_early)};
    struct fleet_verdict verdict = judge_failures(fleet, terms);
    verdict.is_partial = verdict.is_partial || concerned.excused != 0;
    verdict.is_repair = concerned.failing > 1;
    if (verdict.outcome == STAGE_PASSES && fleet->counts[STANDING_PENDING] != 0) {
        terms.fails_pending = true;
        verdict.outcome = STAGE_WAITS;
        verdict.can_spare_pending = judge_failures(fleet, terms).outcome == STAGE_PASSES;
    } else if (verdict.outcome == STAGE_PASSES && fleet->needs_proof) {
        check_proof(fleet, &concerned, is_canary_stage, &verdict);
    }
    return verdict;
}
