/* SPDX-License-Identifier: Apache-2.0
 *
 * The state machine of a deploy. See machine.h.
 *
 * Invariants, which machine_check and end_stage assert:
 *   1. Each transaction, and each release of hosts, names lock_zxid and state_zxid. So the replicas refuse it if another
 *      deploy has taken over, or if somebody else has changed the path, however late the request arrives.
 *   2. While is_untested is set, the pin stays at the last good version. The replicas close it when the session ends, so
 *      the machine may exit at any point.
 *   3. Only the session that has watched a stage widens, narrows or commits it. After that session, the hosts have rolled back.
 *   4. The action depends only on the state, so the machine can repeat it after an outage.
 *   5. A bake or a pause ends with a roll call. A host passes it only with a report on a state that it has read since.
 *   6. With batches, the pin advances only if no host but those of the first batch is ahead of it, or in the last batch.
 */
#include "fs/ctl/deploy/machine/machine.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/plant.h"
#include "fs/ctl/deploy/machine/bake.h"
#include "fs/ctl/deploy/machine/machine_action.h"

/* The wait for hosts that are at work on an earlier change ends if none has finished for this time. */
#define SETTLE_MS 3000u
/* If the leader answers this late, reports might not have reached it either. An election takes less. */
#define OUTAGE_MS 3000u
#define RETRY_MS  500u
/* Attempts to roll back an unfinished deploy while others keep changing the path. */
#define CLEARS_MAX 10u

static const enum deploy_action actions[] = {
    [MACHINE_LOCKING] = DO_PIN,       [MACHINE_SURVEYING] = DO_POLL,
    [MACHINE_CLEARING] = DO_CLEAR,    [MACHINE_REBASING] = DO_PIN,
    [MACHINE_SETTLING] = DO_POLL,     [MACHINE_CHANGING] = DO_CHANGE,
    [MACHINE_UPDATING_PIN] = DO_PIN,  [MACHINE_WATCHING] = DO_POLL,
    [MACHINE_COMMITTING] = DO_PIN,    [MACHINE_ROLLING_BACK] = DO_ROLL_BACK,
    [MACHINE_RETURNING] = DO_POLL,    [MACHINE_UNPINNING] = DO_PIN,
    [MACHINE_RESUMING] = DO_PIN,      [MACHINE_INQUIRING] = DO_POLL,
    [MACHINE_NARROWING] = DO_PIN,     [MACHINE_STEPPING_BACK] = DO_POLL,
    [MACHINE_DRAINING] = DO_POLL,     [MACHINE_STOPPING] = DO_PIN,
    [MACHINE_SHOWING_PAUSE] = DO_PIN, [MACHINE_ENDED] = DO_EXIT,
};

static void tell(const struct machine *machine, enum machine_news news)
{
    machine->tell(machine->arg, news);
}

static bool has_failed(const struct machine *machine)
{
    return machine->result > DEPLOY_PARTIAL;
}

/* True if no change of this deploy is to come. */
static bool is_ending(const struct machine *machine)
{
    return has_failed(machine) || machine->policy->aborts;
}

static bool is_outage(enum err err)
{
    return err == ERR_TIMEOUT || err == ERR_NO_LEADER || err == ERR_NOT_LEADER;
}

/* True if the number of hosts that the deploy waits for has not fallen for this time. */
static bool has_stalled(struct machine *machine, uint64_t awaited, uint64_t for_ms)
{
    if (awaited < machine->fewest_awaited) {
        machine->fewest_awaited = awaited;
        machine->grace_ms = machine->now_ms;
    }
    return machine->now_ms >= machine->grace_ms + for_ms;
}

/* ---- failures ---- */

static enum deploy_result result_of(enum err err)
{
    if (err == ERR_SUPERSEDED || err == ERR_LOCK_LOST) {
        return DEPLOY_SUPERSEDED;
    }
    return err == ERR_CANCELED ? DEPLOY_INTERRUPTED : DEPLOY_FAILED;
}

static enum machine_state leave(const struct machine *machine)
{
    return machine->is_untested ? MACHINE_ENDED : MACHINE_UNPINNING;
}

/* The first failure is the result of the deploy. */
static void note_failure(struct machine *machine, enum deploy_result result)
{
    if (!has_failed(machine)) {
        machine->result = result;
    }
    machine->stage = 0;
    machine->calls_roll = false;
}

/* True if the hosts are to keep what they run. Only a failure on the hosts of the first batch is rolled back. */
static bool stops_in_place(const struct machine *machine, enum deploy_result result)
{
    uint32_t batch_number = machine->fleet.batches.number;
    bool has_failed_on_hosts = result == DEPLOY_REFUSED || result == DEPLOY_INCOMPLETE;

    return machine->is_untested && (machine->leftover == LEFTOVER_HOSTS_AHEAD ||
                                    PLANT(LATER_BATCH_ROLLS_BACK, false, batch_number > 1) ||
                                    (batch_number != 0 && !has_failed_on_hosts));
}

static enum machine_state fail(struct machine *machine, enum deploy_result result)
{
    note_failure(machine, result);
    if (stops_in_place(machine, result)) {
        return MACHINE_STOPPING;
    }
    return machine->change_zxid != 0 ? MACHINE_ROLLING_BACK : leave(machine);
}

/* How long a step of a rollback waits for the next answer. */
static uint64_t step_limit_ms(const struct machine *machine)
{
    uint64_t limit_ms = machine->slowest_ms + FLEET_GRACE_MS;

    return machine->policy->has_limit ? MIN(limit_ms, machine->policy->wait_ms) : limit_ms;
}

/* True if the step of the rollback goes on. A hung host delays only one step. */
static bool awaits_step(struct machine *machine)
{
    const struct rollback_counts counts = rollback_steps_count(&machine->steps, &machine->fleet);

    if (PLANT(STAGES_RETURN_TOGETHER, true, counts.returning == 0)) {
        return false;
    }
    /* A host that is still applying the change owes two results, and gets the time for each. */
    if (!has_stalled(machine, counts.returning + counts.applying, step_limit_ms(machine))) {
        return true;
    }
    tell(machine, NEWS_STEP_OVERDUE);
    rollback_steps_give_up(&machine->steps, &machine->fleet);
    return false;
}

/* The last hosts need no step of their own, because they go back when the tree does. */
static enum machine_state step_back(struct machine *machine)
{
    struct rollback_steps *steps = &machine->steps;

    for (; steps->stage != 0; steps->stage--) {
        bool has_changed = rollback_steps_narrow(steps, &machine->fleet);
        if (!rollback_steps_keep_any(steps)) {
            break;
        }
        if (has_changed) {
            return MACHINE_NARROWING;
        }
        if (awaits_step(machine)) {
            tell(machine, NEWS_PROGRESS);
            return MACHINE_STEPPING_BACK;
        }
    }
    return MACHINE_ROLLING_BACK;
}

static enum machine_state fail_in_steps(struct machine *machine, enum deploy_result result)
{
    if (!machine_is_stage_live(machine) || machine->stage == 1 || machine->change_zxid == 0 ||
        machine->fleet.batches.size != 0) {
        return fail(machine, result);
    }
    rollback_steps_begin(&machine->steps, &machine->fleet, machine->stage, machine->base_zxid);
    note_failure(machine, result);
    return step_back(machine);
}

/* The rollback that follows succeeds only if the other writer has restored the path. */
static enum machine_state give_way(struct machine *machine, enum deploy_result result)
{
    tell(machine, NEWS_SUPERSEDED);
    /* All hosts may have the other writer's change by now, and the pin would take it from them. */
    if (PLANT(WRITER_RELEASES_STAGE, true, machine_admits_all(machine))) {
        machine->is_untested = false;
    }
    return fail(machine, result);
}

static enum machine_state resume(struct machine *machine, enum machine_state next)
{
    machine->resumed = next;
    return MACHINE_RESUMING;
}

static enum machine_state after_lost_session(struct machine *machine)
{
    if (machine->state == MACHINE_RESUMING || machine->state == MACHINE_INQUIRING) {
        return machine->state;
    }
    if (machine->state == MACHINE_CHANGING) {
        /* Only the history knows whether the transaction was applied. */
        note_failure(machine, DEPLOY_CUT_OFF);
        machine->is_untested = true;
        return resume(machine, MACHINE_CLEARING);
    }
    bool has_closed = machine_is_stage_live(machine) || machine_is_stepping_back(machine);
    return resume(machine, has_closed ? fail(machine, DEPLOY_CUT_OFF) : machine->state);
}

/* After an error that no further attempt can fix. */
static enum machine_state give_up(struct machine *machine)
{
    enum machine_state state = machine->state;
    enum deploy_result result = result_of(machine->err);

    if (result == DEPLOY_FAILED) {
        tell(machine, NEWS_ERROR);
    }
    if (state == MACHINE_ROLLING_BACK) {
        tell(machine, NEWS_NOT_ROLLED_BACK);
    } else if (state == MACHINE_RETURNING) {
        machine->rollback_result = result;
        tell(machine, NEWS_RETURNED);
    }
    if (is_outage(machine->err) || state == MACHINE_UNPINNING || state == MACHINE_INQUIRING) {
        note_failure(machine, result);
        return MACHINE_ENDED;
    }
    if (machine_is_stepping_back(machine)) {
        machine->is_hurried = result == DEPLOY_INTERRUPTED;
        return MACHINE_ROLLING_BACK;
    }
    if (has_failed(machine)) {
        return leave(machine);
    }
    if (state == MACHINE_SURVEYING) {
        note_failure(machine, result);
        return state; /* Only the table tells whether the pin may go. */
    }
    if (result == DEPLOY_INTERRUPTED) {
        return fail_in_steps(machine, result);
    }
    return result == DEPLOY_SUPERSEDED ? give_way(machine, result) : fail(machine, result);
}

static enum machine_state after_error(struct machine *machine, enum err err)
{
    enum machine_state state = machine->state;

    machine->err = err;
    if (is_outage(err) &&
        machine->now_ms < machine->contact_ms + PLANT(OUTAGE_ENDS_DEPLOY, 0, MACHINE_CONTACT_MS)) {
        return state == MACHINE_CHANGING ? after_lost_session(machine) : state;
    }
    if (err == ERR_SESSION_EXPIRED ||
        (err == ERR_LOCK_LOST &&
         (machine_is_stage_live(machine) || machine_is_stepping_back(machine)))) {
        return after_lost_session(machine);
    }
    if (err == ERR_LOCK_LOST) {
        machine->lock_zxid = 0;
        return MACHINE_INQUIRING;
    }
    /* The answer to RESUMING gives the next attempt a newer condition. */
    if (state == MACHINE_CLEARING && err == ERR_SUPERSEDED && ++machine->clear_count < CLEARS_MAX) {
        return resume(machine, state);
    }
    /* Without the version to restore, the hosts stay pinned until their stages. */
    if (state == MACHINE_CLEARING && err == ERR_HISTORY_EXPIRED && !is_ending(machine)) {
        return MACHINE_REBASING;
    }
    return give_up(machine);
}

static enum machine_state after_resume(struct machine *machine, uint64_t zxid)
{
    machine->sent_result = DEPLOY_FAILED;
    if (machine->resumed == MACHINE_CLEARING) {
        machine->state_zxid = zxid;
    }
    return machine->resumed;
}

static enum deploy_result result_of_return(const uint64_t counts[static STANDINGS])
{
    if (counts[STANDING_REFUSED] + counts[STANDING_UNHEALTHY] != 0) {
        return DEPLOY_REFUSED;
    }
    uint64_t silent = counts[STANDING_SLOW] + counts[STANDING_SHALLOW] + counts[STANDING_HELD];
    return silent != 0 ? DEPLOY_INCOMPLETE : DEPLOY_DONE;
}

static enum machine_state after_commit(struct machine *machine)
{
    machine->lock_zxid = 0;
    if (machine->policy->aborts) {
        machine->rollback_result = result_of_return(machine->fleet.counts);
        tell(machine, NEWS_ROLLED_BACK);
        tell(machine, NEWS_RETURNED);
    }
    return MACHINE_ENDED;
}

static enum machine_state after_lost_lock(struct machine *machine,
                                          const struct machine_event *event)
{
    const struct rollout_table *table = event->table;
    const Wire__Rollout *row = rollout_table_find(table, machine->fleet.path);
    bool is_held_back = row != NULL && row->only_zxid != 0 && row->only_zxid < machine->state_zxid;

    machine->lock_zxid = 0;
    if (table->row_count != 0 && table->rows[0]->aborted_by.len != 0) {
        machine->aborted_by = table->rows[0]->aborted_by;
        machine->result = DEPLOY_ABORTED;
    } else if (machine->sent_result != DEPLOY_FAILED && !event->is_superseded && !is_held_back) {
        /* The deploy has removed the pin itself, and only the answer was lost. */
        machine->result = machine->sent_result;
        return after_commit(machine);
    } else if (machine->result == DEPLOY_CUT_OFF) {
        machine->result = DEPLOY_SUPERSEDED;
    }
    note_failure(machine, DEPLOY_SUPERSEDED);
    tell(machine, NEWS_LOCK_LOST);
    return MACHINE_ENDED;
}

/* ---- before the change ---- */

static enum machine_state settle(struct machine *machine)
{
    uint64_t behind = fleet_count_behind(&machine->fleet);

    if (behind != 0 && !has_stalled(machine, behind, SETTLE_MS)) {
        return MACHINE_SETTLING;
    }
    tell(machine, NEWS_BEGINS);
    return MACHINE_CHANGING;
}

/* Waits for the restarts of an earlier change, which would add to those of the first batch. At a left pin, they may belong to
 * a batch, so a pause follows them. */
static enum machine_state drain(struct machine *machine)
{
    const struct fleet *fleet = &machine->fleet;
    uint64_t restarting = fleet_count_restarting(fleet);
    bool is_awaited =
        restarting != 0 &&
        !has_stalled(machine, restarting, fleet->has_limit ? fleet->wait_ms : FLEET_RESTART_MS);

    if (is_awaited) {
        machine->pause_until_ms = 0;
    } else if (machine->follows_left_pin && machine->pause_until_ms == 0) {
        machine->pause_until_ms =
            machine->now_ms + PLANT(LEFT_PIN_SKIPS_PAUSE, 0, machine->policy->pause_ms);
    }
    bool is_pausing = machine->now_ms < machine->pause_until_ms;
    if (PLANT(LAST_BATCH_NOT_AWAITED, false, is_awaited || is_pausing)) {
        tell(machine, NEWS_PROGRESS);
        return MACHINE_DRAINING;
    }
    if (machine->leftover == LEFTOVER_NONE) {
        tell(machine, NEWS_BEGINS);
        return MACHINE_CHANGING;
    }
    if (!machine->policy->aborts && !fleet_has_host_ahead(fleet, machine->base_zxid)) {
        machine->leftover = LEFTOVER_PIN;
    }
    return MACHINE_CLEARING;
}

static enum machine_state await_earlier_change(const struct machine *machine)
{
    bool needs_drain = machine->fleet.batches.size != 0 && machine->leftover == LEFTOVER_NONE;

    return needs_drain ? MACHINE_DRAINING : MACHINE_SETTLING;
}

static enum machine_state after_survey(struct machine *machine, const Wire__Rollout *row)
{
    /* The pin is older than the lock if an earlier deploy has left it. */
    machine->base_zxid = row->only_zxid;
    machine->is_untested = row->only_zxid != machine->lock_zxid;
    machine->follows_left_pin = machine->is_untested;
    machine->fleet.needs_proof =
        fleet_count_online(&machine->fleet) != 0 && !machine->policy->aborts;
    machine->fleet.batches.size = policy_batch(machine->policy, &machine->fleet);
    if (machine->fleet.batches.size == 0) {
        machine->fleet.batches.size = PLANT(BATCH_NOT_INHERITED, 0, row->batch);
    }
    if (has_failed(machine)) {
        return leave(machine);
    }
    machine->result = policy_check_hosts(machine->policy, &machine->fleet);
    if (has_failed(machine)) {
        tell(machine, NEWS_HOSTS_MISSING);
        return leave(machine);
    }
    if (machine->policy->pause_ms != 0 && machine->fleet.batches.size == 0) {
        tell(machine, NEWS_PAUSE_UNUSED);
    }
    if (machine->is_untested && row->batch != 0 &&
        !PLANT(ABORT_MOVES_PIN, machine->policy->aborts, false)) {
        machine->leftover = LEFTOVER_HOSTS_AHEAD;
        machine->began_ms = machine->now_ms;
        return machine->policy->pause_ms != 0 ? MACHINE_SHOWING_PAUSE : MACHINE_DRAINING;
    }
    if (machine->is_untested || machine->policy->aborts) {
        return MACHINE_CLEARING;
    }
    return machine->fleet.batches.size != 0 ? MACHINE_DRAINING : settle(machine);
}

/* ---- stages ---- */

static void begin_wait(struct machine *machine)
{
    machine->is_baking = false;
    machine->pause_until_ms = 0;
    machine->calls_roll = false;
    machine->began_ms = machine->now_ms;
    machine->until_ms = machine->policy->has_limit ? machine->now_ms + machine->policy->wait_ms : 0;
}

static enum machine_state begin_stage(struct machine *machine, uint32_t stage)
{
    if (machine->stage == 0 && machine->leftover == LEFTOVER_HOSTS_AHEAD) {
        machine->fleet.batches.goal_zxid = machine->state_zxid;
    }
    machine->fleet.additions.count = 0;
    policy_widen(machine->policy, stage, &machine->fleet);
    machine->stage = stage;
    machine->steps.reaches[stage - 1] = machine->fleet.reach;
    begin_wait(machine);
    tell(machine, NEWS_STAGE_BEGINS);
    return MACHINE_UPDATING_PIN;
}

static enum machine_state after_release(struct machine *machine, uint64_t zxid)
{
    if (machine->calls_roll) {
        machine->fleet.roll_call_zxid = zxid;
    }
    machine->fleet.reach.zxid = zxid;
    machine->fleet.reach.all_zxid = machine->state_zxid;
    if (machine->change_zxid == 0 && machine->fleet.retry_zxid == 0) {
        machine->fleet.retry_zxid = zxid;
    }
    if (machine->op.advances) {
        machine->is_untested = false;
    }
    return MACHINE_WATCHING;
}

/* Stops waiting for the silent hosts once the deploy has been able to do without them for a while. */
static void spare_silent_hosts(struct machine *machine)
{
    if (PLANT(HUNG_HOST_AWAITED, true, !machine->verdict.can_spare_pending)) {
        machine->grace_ms = 0;
    } else if (machine->grace_ms == 0) {
        machine->grace_ms = machine->now_ms;
    } else if (machine->now_ms >= machine->grace_ms + FLEET_GRACE_MS) {
        machine->fleet.overdue_ms = machine->grace_ms;
        machine->grace_ms = 0;
    }
}

/* A stage that does not pass counts only up to its last answer, because it may have waited hours for a hung host. */
static void time_stage(struct machine *machine)
{
    uint64_t pending = machine->fleet.counts[STANDING_PENDING];
    bool has_advanced =
        pending < machine->fewest_awaited || machine->verdict.outcome == STAGE_PASSES;

    if (has_advanced && !machine_is_resting(machine)) {
        machine->fewest_awaited = pending;
        machine->slowest_ms = MAX(machine->slowest_ms, machine->now_ms - machine->began_ms);
    }
}

static enum machine_state end_stage(struct machine *machine)
{
    const struct fleet_verdict *verdict = &machine->verdict;

    if (verdict->outcome != STAGE_PASSES) {
        machine->result = verdict->has_fault ? DEPLOY_REFUSED : DEPLOY_INCOMPLETE;
    } else if (machine_admits_all(machine) && verdict->is_partial) {
        machine->result = DEPLOY_PARTIAL;
    }
    tell(machine, NEWS_STAGE_ENDED);
    if (has_failed(machine)) {
        return fail_in_steps(machine, machine->result);
    }
    CHECK(PLANT_IS_ACTIVE || machine->policy->bake_ms == 0 || machine->calls_roll); /* 5 */
    if (!machine_admits_all(machine)) {
        return begin_stage(machine, machine->stage + 1);
    }
    machine->sent_result = machine->result;
    return MACHINE_COMMITTING;
}

static enum machine_state watch(struct machine *machine, const struct machine_event *event)
{
    if (event->is_superseded) {
        return give_way(machine, event->is_rolled_back ? DEPLOY_REFUSED : DEPLOY_SUPERSEDED);
    }
    time_stage(machine);
    spare_silent_hosts(machine);
    switch (bake_step(machine, event->synced_ms)) {
    case BAKE_WATCH:
        tell(machine, NEWS_PROGRESS);
        return MACHINE_WATCHING;
    case BAKE_UPDATE_PIN:
        return MACHINE_UPDATING_PIN;
    case BAKE_GROW:
        return begin_stage(machine, machine->stage); /* Each such round gains a host. */
    case BAKE_END_STAGE:
        break;
    }
    return end_stage(machine);
}

/* Time in which no report could arrive proves nothing, neither for the change nor against a silent host. */
static void discount_outage(struct machine *machine)
{
    if (machine->stage != 0 && machine->is_baking) {
        tell(machine, NEWS_BAKE_RESTARTS);
    }
    begin_wait(machine);
    fleet_restart_clocks(&machine->fleet);
    machine->fewest_awaited = UINT64_MAX;
    machine->grace_ms = 0;
}

/* ---- the rollback ---- */

static enum machine_state after_narrowing(struct machine *machine, uint64_t zxid)
{
    machine->sent_result = DEPLOY_FAILED;
    machine->fleet.roll_call_zxid = 0;
    if (machine->steps.first_zxid == 0) {
        machine->steps.first_zxid = zxid;
    }
    tell(machine, NEWS_STEP_BEGINS);
    return MACHINE_STEPPING_BACK;
}

static enum machine_state watch_step(struct machine *machine, const struct machine_event *event)
{
    if (event->is_superseded) {
        tell(machine, NEWS_SUPERSEDED);
    }
    if (event->is_superseded || event->is_base_expired) {
        return MACHINE_ROLLING_BACK;
    }
    return step_back(machine);
}

/* The pin stays where it is, so that each host goes straight from what it runs to the next version. */
static enum machine_state after_clearing_leftover(struct machine *machine)
{
    if (has_failed(machine)) {
        return MACHINE_STOPPING;
    }
    if (machine->policy->aborts) {
        return begin_stage(machine, 1);
    }
    machine->is_cleared = true;
    if (machine->rollback_zxid != 0) {
        tell(machine, NEWS_CLEARED);
    }
    if (machine->leftover == LEFTOVER_PIN) {
        machine->base_zxid = machine->state_zxid;
    }
    return MACHINE_SETTLING;
}

static enum machine_state after_restore(struct machine *machine)
{
    if (machine->state == MACHINE_CLEARING && machine->leftover != LEFTOVER_NONE) {
        return after_clearing_leftover(machine);
    }
    machine->is_untested = false;
    machine->sent_result = DEPLOY_FAILED;
    if (is_ending(machine)) {
        tell(machine, NEWS_ROLLED_BACK);
    } else if (machine->rollback_zxid != 0) {
        tell(machine, NEWS_CLEARED);
    }
    machine->restored_zxid = machine->base_zxid;
    machine->base_zxid = machine->state_zxid;
    return MACHINE_REBASING;
}

static enum machine_state begin_return(struct machine *machine, uint64_t mark_zxid)
{
    if (machine->is_hurried) {
        machine->rollback_result = DEPLOY_INTERRUPTED;
        tell(machine, NEWS_RETURNED);
        return MACHINE_UNPINNING;
    }
    begin_wait(machine);
    machine->fleet.mark_zxid = mark_zxid;
    machine->fleet.roll_call_zxid = 0;
    machine->fleet.reach.is_all = true;
    machine->fleet.reach.all_zxid = machine->state_zxid;
    fleet_restart_clocks(&machine->fleet);
    fleet_forget_crashes(&machine->fleet);
    return MACHINE_RETURNING;
}

/* A hung host must not keep the lock from the deploy that brings the fix. */
static enum machine_state await_return(struct machine *machine)
{
    uint64_t pending = machine->fleet.counts[STANDING_PENDING];

    if (pending != 0) {
        if (has_stalled(machine, pending, step_limit_ms(machine))) {
            machine->fleet.overdue_ms = machine->now_ms;
            /* Only a rollback without steps waits for all of -w. */
            machine->fleet.has_limit &= machine->steps.failed_stage == 0;
        }
        tell(machine, NEWS_PROGRESS);
        return MACHINE_RETURNING;
    }
    machine->rollback_result = result_of_return(machine->fleet.counts);
    if (!has_failed(machine) && machine->rollback_result != DEPLOY_DONE) {
        machine->result = DEPLOY_PARTIAL;
    }
    tell(machine, NEWS_RETURNED);
    return MACHINE_UNPINNING;
}

/* ---- events ---- */

static enum machine_state after_poll(struct machine *machine, const struct machine_event *event)
{
    struct fleet *fleet = &machine->fleet;
    const Wire__Rollout *row = rollout_table_find(event->table, fleet->path);
    bool is_before = machine_is_before_change(machine);

    if (row == NULL || row->lock_zxid != machine->lock_zxid || machine->lock_zxid == 0) {
        return after_lost_lock(machine, event);
    }
    if (row->is_abandoned) {
        return after_lost_session(machine);
    }
    enum err err = is_before ? fleet_survey(fleet, event->table)
                             : fleet_look(fleet, event->table, machine->now_ms);
    if (err != ERR_OK) {
        return after_error(machine, err);
    }
    machine->poll_count++;
    machine->verdict = fleet_judge(fleet, policy_is_canary_stage(machine->policy, machine->stage));
    machine->unproven_line = machine->stage == 1 && !machine_admits_all(machine)
                                 ? fleet_check_lines(fleet, &machine->verdict)
                                 : NULL;
    if (machine->state == MACHINE_DRAINING) {
        return drain(machine);
    }
    if (is_before) {
        return machine->state == MACHINE_SURVEYING ? after_survey(machine, row) : settle(machine);
    }
    if (machine->state == MACHINE_STEPPING_BACK) {
        return watch_step(machine, event);
    }
    return machine->state == MACHINE_WATCHING ? watch(machine, event) : await_return(machine);
}

static enum machine_state after_success(struct machine *machine, const struct machine_event *event)
{
    switch (machine->state) {
    case MACHINE_LOCKING:
        machine->lock_zxid = machine->fleet.lock_zxid = machine->state_zxid = event->zxid;
        machine->is_untested = true;
        return MACHINE_SURVEYING;
    case MACHINE_SURVEYING:
    case MACHINE_SETTLING:
    case MACHINE_DRAINING:
    case MACHINE_WATCHING:
    case MACHINE_STEPPING_BACK:
    case MACHINE_RETURNING:
    case MACHINE_INQUIRING:
        return after_poll(machine, event);
    case MACHINE_SHOWING_PAUSE:
        tell(machine, NEWS_PAUSE_BEGINS);
        return MACHINE_DRAINING;
    case MACHINE_CLEARING:
    case MACHINE_ROLLING_BACK:
        return after_restore(machine);
    case MACHINE_REBASING:
        return is_ending(machine) ? begin_return(machine, event->zxid)
                                  : await_earlier_change(machine);
    case MACHINE_CHANGING:
        /* If nothing is new, no host needs to be held back. */
        return begin_stage(machine, machine->is_untested ? 1 : policy_stage_count(machine->policy));
    case MACHINE_UPDATING_PIN:
        return after_release(machine, event->zxid);
    case MACHINE_NARROWING:
        return after_narrowing(machine, event->zxid);
    case MACHINE_RESUMING:
        return after_resume(machine, event->zxid);
    case MACHINE_COMMITTING:
        return after_commit(machine);
    case MACHINE_UNPINNING:
        machine->lock_zxid = 0;
        break;
    case MACHINE_STOPPING:
        machine->sent_result = DEPLOY_FAILED;
        break;
    case MACHINE_ENDED:
        break;
    }
    return MACHINE_ENDED;
}

static void note_transaction(struct machine *machine, uint64_t zxid)
{
    enum deploy_action action = actions[machine->state];

    if (action == DO_CHANGE) {
        machine->change_zxid = machine->state_zxid = zxid;
        machine->rollback_zxid = 0;
        machine->is_untested = true;
    } else if (action == DO_ROLL_BACK || action == DO_CLEAR) {
        machine->rollback_zxid = machine->state_zxid = zxid;
    }
}

static void note_contact(struct machine *machine, const struct machine_event *event)
{
    uint64_t answered_ms = event->table != NULL ? event->synced_ms : event->now_ms;
    bool is_late = answered_ms > machine->contact_ms + machine_poll_pause_ms(machine) + OUTAGE_MS;

    if (PLANT(OUTAGE_BAKES, false, is_late)) {
        discount_outage(machine);
    }
    machine->contact_ms = event->now_ms;
}

void machine_init(struct machine *machine, ProtobufCBinaryData path)
{
    const struct deploy_policy *policy = machine->policy;

    machine->sent_result = DEPLOY_FAILED;
    machine->steps.ranks_max = STAGE_RANKS_MAX;
    machine->fleet =
        (struct fleet){.path = path,
                       .canaries = wire_bytes(policy->canaries.data, policy->canaries.len),
                       .tolerance = policy->tolerance,
                       .has_limit = policy->has_limit,
                       .wait_ms = policy->wait_ms};
}

void machine_done(struct machine *machine)
{
    fleet_done(&machine->fleet);
    rollback_steps_done(&machine->steps);
}

struct machine_action machine_step(struct machine *machine, const struct machine_event *event)
{
    machine->now_ms = event->now_ms;
    if (event->zxid != 0) {
        note_transaction(machine, event->zxid);
    }
    if (!is_outage(event->err) && event->err != ERR_CANCELED && event->err != ERR_SESSION_EXPIRED) {
        note_contact(machine, event);
    }
    enum machine_state next =
        event->err == ERR_OK ? after_success(machine, event) : after_error(machine, event->err);
    if (next != machine->state) {
        machine->state = next;
        machine->poll_count = 0;
        machine->fewest_awaited = UINT64_MAX;
        machine->grace_ms = 0;
    }
    const struct machine_action action = {
        .action = actions[next],
        .pause_ms = is_outage(event->err) ? RETRY_MS : machine_poll_pause_ms(machine),
        .op = actions[next] == DO_PIN ? machine_pin_op(machine) : NULL};
    machine_check(machine, &action);
    return action;
}
