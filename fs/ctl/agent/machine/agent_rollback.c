/* SPDX-License-Identifier: Apache-2.0
 *
 * The state machine from RESTORING to RELEASING, the last state first. agent.c has the invariants.
 */
#include "fs/ctl/agent/machine/agent_step.h"

/* ---- the end of a round ---- */

struct agent_action step_release(struct agent *agent)
{
    return step_enter(agent, AGENT_RELEASING, AGENT_DO_RELEASE);
}

struct agent_action step_report(struct agent *agent)
{
    if (agent->round.outcome != AGENT_OUTCOME_REPORT) {
        return step_release(agent);
    }
    agent->report.zxid = agent->round.version.zxid;
    agent->report.is_outdated = agent->again_ms == 0;
    agent->host.seen_id = agent->round.version.id;
    return step_enter(agent, AGENT_REPORTING, AGENT_DO_REPORT);
}

void step_plan_back_off(struct agent *agent)
{
    agent->notes |= AGENT_NOTE_WAITING;
    if (!agent->round.repeats_check) {
        agent->host.refused_id = 0;
        agent->host.awaits_room = false;
    }
    if (agent->round.outcome != AGENT_OUTCOME_RECOVERY) {
        agent->round.outcome = AGENT_OUTCOME_BACK_OFF;
    }
}

struct agent_action step_back_off(struct agent *agent)
{
    step_plan_back_off(agent);
    return step_release(agent);
}

/* ---- the rollback ---- */

static struct agent_action close_rollback(struct agent *agent)
{
    bool is_left_open = agent->host.owes_reload && agent->event.is_stopping; /* invariant 1 */

    if (agent->event.has_transaction && !is_left_open) {
        return step_enter(agent, AGENT_ABORTING, AGENT_DO_ABORT);
    }
    return step_report(agent);
}

struct agent_action step_after_proving_back(struct agent *agent)
{
    struct agent_round *round = &agent->round;

    round->has_rolled_back = step_has_probe_passed(agent);
    if (round->has_rolled_back) {
        return close_rollback(agent);
    }
    agent->notes |= AGENT_NOTE_STILL_UNHEALTHY;
    /* The restored files may have a local edit that the service had never loaded. So the previous version must be
     * installed again when the tree returns to it. But after a fallback, all held hosts would do that together. */
    if (agent->config.installs && !round->version.is_fallback) {
        agent->host.running_content = 0;
    }
    return close_rollback(agent);
}

struct agent_action step_after_reloading_back(struct agent *agent)
{
    if (agent->event.result != AGENT_OK) {
        agent->notes |= AGENT_NOTE_ROLLBACK_FAILED;
        return close_rollback(agent);
    }
    step_note_skipped_exec(agent);
    agent->host.owes_reload = false;
    agent->host.running_content = agent->round.previous_content;
    if (step_begin_proof(agent)) {
        return step_probe_when_settled(agent, AGENT_PROVING_BACK);
    }
    return step_after_proving_back(agent);
}

static struct agent_action reload_back(struct agent *agent, uint64_t content)
{
    agent->notes |= AGENT_NOTE_ROLLING_BACK;
    agent->round.previous_content = content;
    return step_use_unit(agent, AGENT_RELOADING_BACK);
}

struct agent_action step_after_preparing_back(struct agent *agent)
{
    if (agent->config.installs) {
        return reload_back(agent, agent->host.installed_content);
    }
    if (agent->event.result == AGENT_OK) {
        return reload_back(agent, agent->event.version.content);
    }
    if (agent->event.result == AGENT_TRANSIENT) {
        return step_back_off(agent);
    }
    agent->notes |= AGENT_NOTE_NO_PREVIOUS;
    return step_report(agent);
}

static struct agent_action roll_back_service(struct agent *agent)
{
    if (agent->round.reloads_previous) {
        return step_enter(agent, AGENT_PREPARING_BACK, AGENT_DO_PREPARE_PREVIOUS);
    }
    return close_rollback(agent);
}

struct agent_action step_after_cleaning(struct agent *agent)
{
    agent->host.owes_check = !step_has_check_ended(agent);
    return roll_back_service(agent);
}

static struct agent_action clean(struct agent *agent)
{
    bool can_wait = agent->round.outcome == AGENT_OUTCOME_REPEAT && !agent->round.reloads_previous;

    if (agent->host.owes_check && !can_wait) {
        return step_run_check(agent, AGENT_CLEANING, AGENT_DO_CHECK_CURRENT);
    }
    return roll_back_service(agent);
}

/* After a permanent error, the next version starts from the files as they are, because it may be the fix. */
bool step_take_restored(struct agent *agent)
{
    if (agent->event.result == AGENT_FAILED) {
        agent->host.installed_content = 0;
        agent->host.running_content = 0;
    }
    return agent->event.result != AGENT_TRANSIENT;
}

struct agent_action step_after_restoring(struct agent *agent)
{
    if (!step_take_restored(agent)) {
        return step_back_off(agent);
    }
    return clean(agent);
}

struct agent_action step_finish(struct agent *agent)
{
    if (!agent->event.has_transaction) {
        return clean(agent);
    }
    agent->round.reloads_previous = agent->host.owes_reload;
    return step_enter(agent, AGENT_RESTORING, AGENT_DO_RESTORE);
}

struct agent_action step_finish_as(struct agent *agent, enum agent_outcome outcome)
{
    agent->round.outcome = outcome;
    return step_finish(agent);
}
