/* SPDX-License-Identifier: Apache-2.0
 *
 * See bake.h.
 */
#include "fs/ctl/deploy/machine/bake.h"

#include <sys/param.h>

#include "common/base/plant.h"

/* The steps that must happen before the deploy goes on. */
struct needs {
    bool grows; /* the next hosts belong to the same stage */
    bool bakes;
    bool pauses;
};

/* A deploy that brings nothing new only makes the hosts try again that have refused the version. */
static bool may_have_restarted(const struct machine *machine)
{
    const struct fleet *fleet = &machine->fleet;

    if (machine->is_untested) {
        return true;
    }
    for (size_t i = 0; i < fleet->host_count; i++) {
        if (fleet->hosts[i].standing >= STANDING_PENDING && !fleet->hosts[i].was_healthy) {
            return true;
        }
    }
    return false;
}

static struct needs needs_of(const struct machine *machine)
{
    const struct fleet *fleet = &machine->fleet;
    bool passes = machine->verdict.outcome == STAGE_PASSES;
    bool grows = machine->verdict.may_grow || (passes && fleet->batches.has_next);
    bool has_next_batch = fleet->batches.size != 0 && fleet->counts[STANDING_OUTSIDE] != 0 &&
                          (grows || PLANT(STAGE_SKIPS_PAUSE, false, passes));

    return (struct needs){
        .grows = grows,
        .bakes = passes && !grows && PLANT(BAKE_SKIPPED, false, machine->policy->bake_ms != 0),
        .pauses = has_next_batch && PLANT(PAUSE_SKIPPED, false, machine->policy->pause_ms != 0) &&
                  may_have_restarted(machine)};
}

/* A host that has joined since the survey has only started, and does not count. */
static size_t count_tried(const struct fleet *fleet)
{
    size_t count = 0;

    for (size_t i = 0; i < fleet->host_count; i++) {
        count += fleet->hosts[i].has_tried && fleet->hosts[i].number != 0;
    }
    return count;
}

/* Returns true if a bake or a pause has begun. A pause begins again after a late host has restarted. */
static bool begin(struct machine *machine, struct needs needs)
{
    bool begins_bake = needs.bakes && !machine->is_baking;
    size_t tried = count_tried(&machine->fleet);
    bool begins_pause =
        machine->pause_until_ms == 0 ? needs.pauses : tried > machine->tried_before_pause;

    if (begins_bake) {
        machine->is_baking = true;
        machine->until_ms = machine->now_ms + machine->policy->bake_ms;
        machine->tell(machine->arg, NEWS_BAKE_BEGINS);
    }
    if (begins_pause) {
        machine->tried_before_pause = tried;
        machine->pause_until_ms = machine->now_ms + machine->policy->pause_ms;
        machine->tell(machine->arg, NEWS_PAUSE_BEGINS);
    }
    return begins_bake || begins_pause;
}

enum bake_step bake_step(struct machine *machine, uint64_t synced_ms)
{
    const struct needs needs = needs_of(machine);
    uint64_t bake_ms = machine->policy->bake_ms;

    if (begin(machine, needs)) {
        machine->calls_roll = false;
        return BAKE_UPDATE_PIN;
    }
    /* A host that has come late proves nothing until it has baked too. */
    bool is_baked = synced_ms >= machine->until_ms && machine->verdict.proven_ms >= bake_ms;
    if (needs.bakes && !is_baked && synced_ms >= machine->until_ms + bake_ms + FLEET_GRACE_MS) {
        /* One host after the other fails, so the proof would never come. */
        machine->verdict.outcome = STAGE_UNPROVEN;
        return BAKE_END_STAGE;
    }
    if ((needs.bakes && !is_baked) || (needs.pauses && synced_ms < machine->pause_until_ms)) {
        machine->calls_roll = false;
        return BAKE_WATCH;
    }
    if (machine->verdict.outcome == STAGE_WAITS) {
        return BAKE_WATCH;
    }
    bool needs_roll_call = PLANT(SILENCE_PASSES_BAKE, false, needs.bakes) ||
                           PLANT(SILENCE_PASSES_PAUSE, false, needs.pauses);
    if (needs_roll_call && !machine->calls_roll) {
        machine->calls_roll = true;
        return BAKE_UPDATE_PIN;
    }
    return needs.grows ? BAKE_GROW : BAKE_END_STAGE;
}
