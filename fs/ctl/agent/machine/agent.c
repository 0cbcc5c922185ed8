/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of states, and the states between rounds. See agent.h.
 *
 * Invariants:
 *   1. The transaction stays open until the service has been told about the files that are in place. So after a crash
 *      the agent knows that it owes a reload.
 *   2. running_content is cleared before a reload, because a failure may leave the service with half of the new version.
 *      The next version is then applied, even if it equals the last one that worked.
 *   3. Neither an error of the host nor a signal makes the agent report a refusal. A failed check does, even on a full disk.
 *   4. Every new version is reported, even if no command ran, because a deploy waits for that report.
 *   5. A failed probe never brings back a version with which the service was just as unhealthy, except after a fallback.
 *   6. A report on a version that the host runs follows a probe, or shows a crash, unless the host is pinned. A deploy ends its
 *      bake with that report.
 */
#include "fs/ctl/agent/machine/agent.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/plant.h"
#include "fs/ctl/agent/machine/agent_step.h"

#define BOOT_AGAIN_MS 2000u /* the first pause of plan_boot_try; it doubles */
#define BOOT_TRIES    8u
/* The longest splay in a step of a rollback. The step gives up on a host that is 30 s late. */
#define STEP_SPLAY_MS 10000u

/* ---- between rounds ---- */

static struct agent_action recover(struct agent *agent)
{
    agent->round = (struct agent_round){.outcome = AGENT_OUTCOME_RECOVERY};
    return step_finish(agent);
}

/* Ends the agent, after one attempt to roll back. */
static struct agent_action stop(struct agent *agent)
{
    if ((agent->event.has_transaction || agent->host.owes_check) &&
        agent->round.outcome != AGENT_OUTCOME_RECOVERY) {
        return recover(agent);
    }
    return step_enter(agent, AGENT_ENDED, AGENT_DO_EXIT);
}

static void force_round(struct agent *agent)
{
    agent->host.running_content = 0;
    agent->host.refused_id = 0;
    agent->host.seen_id = UINT64_MAX;
    agent->again = AGENT_AGAIN_NEVER;
    agent->again_ms = NEVER_MS;
    schedule_change(&agent->schedule, agent->schedule.changed_zxid, agent->event.now_ms);
}

static struct agent_action idle(struct agent *agent)
{
    uint64_t now_ms = agent->event.now_ms;

    if (agent->event.is_stopping) {
        agent->exit_status = 0;
        return stop(agent);
    }
    if (now_ms >= agent->again_ms) {
        force_round(agent);
    }
    if (agent->host.is_held && step_is_fallback_due(agent)) {
        agent->host.is_held = false;
        schedule_change(&agent->schedule, agent->schedule.changed_zxid, now_ms);
    }
    uint64_t due_ms = schedule_due_ms(&agent->schedule);
    /* A probe and a round take turns if both are due. */
    if (now_ms >= agent->probe_ms && (now_ms < due_ms || agent->state == AGENT_RELEASING)) {
        return step_probe(agent, AGENT_MONITORING, SERIES_ROUTINE);
    }
    if (now_ms < due_ms) {
        return step_enter_at(agent, AGENT_IDLE, AGENT_DO_WAIT,
                             MIN(due_ms, MIN(agent->probe_ms, agent->again_ms)));
    }
    agent->round = (struct agent_round){.outcome = AGENT_OUTCOME_REPORT,
                                        .repeats_check =
                                            agent->host.awaits_room && !agent->schedule.is_pending};
    schedule_begin(&agent->schedule);
    agent->exit_status = 1;
    return step_enter(agent, AGENT_FETCHING, AGENT_DO_FETCH);
}

static struct agent_action after_monitoring(struct agent *agent)
{
    enum probe result = agent->event.probe;
    bool has_started = result == PROBE_HEALTHY || result == PROBE_FAILED || result == PROBE_DEAD;

    if ((agent->again == AGENT_AGAIN_STARTED && has_started) ||
        (agent->again == AGENT_AGAIN_HEALTHY && result == PROBE_HEALTHY)) {
        force_round(agent);
    }
    step_plan_probe(agent);
    return step_enter(agent, AGENT_IDLE, AGENT_DO_REPORT_HEALTH);
}

/* True if the version has failed on a healthy service, and the reload works with the previous one. */
static bool has_harmed_service(const struct agent *agent)
{
    return agent->host.healthy_ms != 0 && agent->host.before == VERDICT_HEALTHY &&
           agent->round.reloads_previous && !agent->host.owes_reload;
}

/* At a boot, the commands may need something that is not up yet. So an agent that has never applied a version repeats a
 * refused one a few times, unless the previous version has shown that the host is ready. It must have been ready before the
 * failure too, because it may get ready between a failure and its rollback.
 *
 * A later round plans a try again, even if it only reads the refused version. Each batch causes such a round, and the try would
 * restart the service beside that batch. So batches use up the tries of a host that has booted. */
static void plan_boot_try(struct agent *agent)
{
    bool is_ready = agent->round.has_rolled_back && agent->was_ready;

    if (is_ready || has_harmed_service(agent)) {
        agent->has_booted = true;
    }
    if (agent->has_booted && agent->round.version.has_batches) {
        agent->boot_tries = BOOT_TRIES;
    }
    if (agent->again_ms == 0) {
        return;
    }
    agent->again_ms = NEVER_MS;
    if (agent->config.is_daemon && agent->report.is_refused && !agent->host.has_adopted &&
        !is_ready && agent->boot_tries < BOOT_TRIES) {
        agent->again_ms = agent->event.now_ms + (BOOT_AGAIN_MS << agent->boot_tries++);
    }
}

static uint64_t random_splay_ms(const struct agent *agent)
{
    return agent->event.random % (agent->config.splay_ms + 1);
}

static void complete_round(struct agent *agent)
{
    if (agent->host.awaits_room) {
        schedule_complete_and_back_off(&agent->schedule, random_splay_ms(agent),
                                       agent->event.now_ms);
    } else {
        schedule_complete(&agent->schedule, random_splay_ms(agent));
    }
}

static struct agent_action after_releasing(struct agent *agent)
{
    bool is_complete = false;

    if (agent->round.has_rolled_back && agent->again == AGENT_AGAIN_HEALTHY) {
        agent->again = AGENT_AGAIN_NEVER;
    }
    switch (agent->round.outcome) {
    case AGENT_OUTCOME_RECOVERY:
        break;
    case AGENT_OUTCOME_REPEAT:
        schedule_repeat(&agent->schedule, agent->event.now_ms);
        break;
    case AGENT_OUTCOME_BACK_OFF:
        schedule_back_off(&agent->schedule, agent->event.now_ms);
        break;
    case AGENT_OUTCOME_REPORT:
    case AGENT_OUTCOME_SILENT:
        complete_round(agent);
        plan_boot_try(agent);
        agent->canceled_checks = 0;
        is_complete = true;
        break;
    }
    if (agent->round.reloads_previous) {
        agent->was_ready = agent->round.has_rolled_back;
    }
    if (agent->config.is_once && agent->event.is_stopping) {
        return stop(agent);
    }
    if (agent->config.is_once && is_complete) {
        return step_enter(agent, AGENT_ENDED, AGENT_DO_EXIT);
    }
    return idle(agent);
}

static struct agent_action start(struct agent *agent)
{
    agent->host.started_ms = agent->event.now_ms;
    if (agent->config.installs || step_has_probes(agent)) {
        agent->probe_ms = agent->event.now_ms + agent->config.health_interval_ms;
    }
    /* The round at the start has no splay, because the host needs its configuration now. */
    if (agent->config.is_once) {
        schedule_complete(&agent->schedule, random_splay_ms(agent));
    } else {
        schedule_change(&agent->schedule, 0, agent->event.now_ms);
    }
    if (!agent->event.has_transaction) {
        return idle(agent);
    }
    agent->notes |= AGENT_NOTE_UNFINISHED;
    agent->host.owes_reload = true;
    agent->host.owes_check = agent->config.has_check;
    return recover(agent);
}

/* ---- the invariants, by their numbers ---- */

static void check_refusal(const struct agent *agent, enum agent_state from)
{
    enum verdict before = agent->host.before;

    CHECK(agent->event.result != AGENT_TRANSIENT);                                    /* 3 */
    CHECK(!agent->event.is_stopping || agent->round.outcome != AGENT_OUTCOME_REPORT); /* 3 */
    if (from == AGENT_PROVING && verdict_is_unhealthy(before) && !step_is_fallback(agent)) {
        CHECK(before == VERDICT_FAILING && agent->health.verdict == VERDICT_DEAD); /* 5 */
    }
}

/* `action` follows the state `from`. */
static void check_step(const struct agent *agent, enum agent_state from, struct agent_action action)
{
    const struct agent_host *host = &agent->host;

    if (action.kind == AGENT_DO_COMMIT) {
        CHECK(from == AGENT_RELOADING || from == AGENT_PROVING); /* 1 */
    } else if (action.kind == AGENT_DO_ABORT) {
        CHECK(!host->owes_reload || from == AGENT_RELOADING_BACK); /* 1 */
    } else if (agent->state == AGENT_RELOADING) {
        CHECK(host->owes_reload && host->running_content == 0); /* 2 */
    } else if (action.kind == AGENT_DO_RELEASE) {
        CHECK(agent->round.outcome != AGENT_OUTCOME_REPORT || from == AGENT_REPORTING); /* 4 */
    } else if (action.kind == AGENT_DO_WAIT) {
        CHECK_OP(action.at_ms, <=, schedule_due_ms(&agent->schedule)); /* that of schedule.c */
    }
    if ((action.notes & AGENT_NOTE_REFUSED) != 0) {
        check_refusal(agent, from);
    }
    if ((action.notes & AGENT_NOTE_ADOPTED) != 0 && from == AGENT_FETCHING) {
        CHECK(PLANT_IS_ACTIVE || !step_has_probes(agent) || agent->health.verdict == VERDICT_DEAD ||
              agent->round.version.is_pinned); /* 6 */
    }
}

/* ---- the interface ---- */

static const struct {
    struct agent_action (*next)(struct agent *agent);
    bool is_probing; /* `next` runs at the end of a series of probes */
} states[AGENT_ENDED] = {
    [AGENT_STARTING] = {.next = start},
    [AGENT_IDLE] = {.next = idle},
    [AGENT_MONITORING] = {.next = after_monitoring, .is_probing = true},
    [AGENT_FETCHING] = {.next = step_after_fetching},
    [AGENT_CONFIRMING] = {.next = step_after_confirming, .is_probing = true},
    [AGENT_RESETTING] = {.next = step_after_resetting},
    [AGENT_ASSESSING] = {.next = step_after_assessing, .is_probing = true},
    [AGENT_PREPARING] = {.next = step_after_preparing},
    [AGENT_CHECKING] = {.next = step_after_checking},
    [AGENT_COMPARING] = {.next = step_after_comparing},
    [AGENT_AWAITING_UNIT] = {.next = step_after_awaiting_unit},
    [AGENT_INSTALLING] = {.next = step_after_installing},
    [AGENT_RECHECKING] = {.next = step_after_rechecking},
    [AGENT_REINSTALLING] = {.next = step_after_reinstalling},
    [AGENT_RELOADING] = {.next = step_after_reloading},
    [AGENT_PROVING] = {.next = step_after_proving, .is_probing = true},
    [AGENT_COMMITTING] = {.next = step_after_committing},
    [AGENT_RESTORING] = {.next = step_after_restoring},
    [AGENT_CLEANING] = {.next = step_after_cleaning},
    [AGENT_PREPARING_BACK] = {.next = step_after_preparing_back},
    [AGENT_RELOADING_BACK] = {.next = step_after_reloading_back},
    [AGENT_PROVING_BACK] = {.next = step_after_proving_back, .is_probing = true},
    [AGENT_ABORTING] = {.next = step_report},
    [AGENT_REPORTING] = {.next = step_release},
    [AGENT_RELEASING] = {.next = after_releasing},
};

void agent_init(struct agent *agent, const struct agent_config *config)
{
    *agent = (struct agent){.config = *config,
                            .host.commits = config->commits,
                            .schedule = {.debounce_ms = config->debounce_ms},
                            .again_ms = NEVER_MS,
                            .probe_ms = NEVER_MS,
                            .was_ready = config->installs};
}

struct agent_action agent_step(struct agent *agent, const struct agent_event *event)
{
    CHECK(agent->state < AGENT_ENDED);
    agent->event = *event;
    agent->notes = 0;
    agent->round.has_lacked_room = agent->round.has_lacked_room || event->is_disk_full;
    if (event->result == AGENT_TOO_EARLY) {
        return step_await_young_unit(agent);
    }
    if (states[agent->state].is_probing && step_take_probe(agent)) {
        return step_enter_at(agent, agent->state, AGENT_DO_PROBE, event->now_ms + PROBE_AGAIN_MS);
    }
    enum agent_state from = agent->state;
    struct agent_action action = states[from].next(agent);
    action.notes = agent->notes;
    check_step(agent, from, action);
    return action;
}

void agent_on_change(struct agent *agent, uint64_t zxid, uint64_t now_ms)
{
    schedule_change(&agent->schedule, zxid, now_ms);
}

void agent_on_awaited(struct agent *agent, uint64_t pinned_zxid)
{
    /* The splay spreads restarts, and a host that has not taken the change needs none. */
    if (agent->report.running_zxid <= pinned_zxid) {
        agent->schedule.delay_ms = 0;
    } else {
        /* With a minimum, most hosts of the stage would restart at the same moment. */
        agent->schedule.delay_ms %= STEP_SPLAY_MS + 1;
    }
}

void agent_on_hangup(struct agent *agent)
{
    agent->again_ms = 0;
    agent->report.is_outdated = true;
}

void agent_on_own_report(struct agent *agent, uint64_t newest_zxid, uint64_t running_zxid)
{
    /* A zxid from the future shows that the ensemble was restored from an older copy. */
    if (agent->report.running_zxid == 0 || agent->report.running_zxid > newest_zxid) {
        agent->report.running_zxid = running_zxid;
    }
}

void agent_on_no_change(struct agent *agent, uint64_t zxid)
{
    struct agent_report *last = &agent->report;

    if (last->running_zxid == last->zxid) {
        last->running_zxid = MAX(zxid, last->zxid);
    }
    last->zxid = MAX(zxid, last->zxid);
}

uint64_t agent_choose_zxid(const struct agent *agent, uint64_t pinned_zxid)
{
    return step_is_fallback_due(agent) ? pinned_zxid : MAX(pinned_zxid, agent->report.running_zxid);
}

/* The report names a version that the host runs, and no refusal. */
struct agent_report agent_waiting_report(const struct agent *agent)
{
    const struct agent_report *last = &agent->report;
    uint64_t zxid = last->is_refused ? MIN(last->zxid, last->running_zxid) : last->zxid;

    return (struct agent_report){.zxid = zxid,
                                 .running_zxid = last->running_zxid,
                                 .is_unproven = last->is_unproven,
                                 .is_outdated = last->is_outdated};
}
