/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps that applying a version and rolling it back have in common. See agent_step.h.
 */
#include "fs/ctl/agent/machine/agent_step.h"

#include <sys/param.h>

#include "common/base/plant.h"

/* Most reloads are only a signal. A probe right after it would meet the service with its old configuration. */
#define SETTLE_MS 1000u
/* Another version ends a check only after this time. It doubles, so that frequent changes cannot starve a slow check. */
#define CHECK_GRACE_MS      2000u
#define CHECK_DOUBLINGS_MAX 12u
/* A unit with Type=simple is active before it handles signals, so a reload can kill it. It gets this long to pass its
 * health check, or the shorter time if it has none. */
#define YOUNG_MS           10000u
#define YOUNG_UNCHECKED_MS 5000u
#define DEAD_MS_MIN        3000u /* a crash stays in the report this long, so that a deploy sees it */

struct agent_action step_enter_at(struct agent *agent, enum agent_state state, enum agent_do kind,
                                  uint64_t at_ms)
{
    agent->state = state;
    return (struct agent_action){.kind = kind, .at_ms = at_ms};
}

struct agent_action step_enter(struct agent *agent, enum agent_state state, enum agent_do kind)
{
    return step_enter_at(agent, state, kind, agent->event.now_ms);
}

struct agent_action step_run_check(struct agent *agent, enum agent_state state, enum agent_do kind)
{
    uint64_t grace_ms = (uint64_t)CHECK_GRACE_MS
                        << MIN(agent->canceled_checks, CHECK_DOUBLINGS_MAX);

    agent->host.owes_check = agent->config.installs;
    return step_enter_at(agent, state, kind, agent->event.now_ms + grace_ms);
}

bool step_has_check_ended(const struct agent *agent)
{
    return agent->event.result == AGENT_OK || agent->event.result == AGENT_FAILED;
}

void step_note_skipped_exec(struct agent *agent)
{
    enum probe unit = agent->event.probe;

    if (agent->config.has_exec && (unit == PROBE_STOPPED || unit == PROBE_EXITED)) {
        agent->again = AGENT_AGAIN_STARTED;
    }
}

/* ---- the unit ---- */

struct agent_action step_use_unit(struct agent *agent, enum agent_state state)
{
    const struct agent_round *round = &agent->round;
    bool is_rollback = state == AGENT_RELOADING_BACK || round->rollback != AGENT_ROLLBACK_NO;
    struct agent_action action = step_enter(
        agent, state, state == AGENT_AWAITING_UNIT ? AGENT_DO_AWAIT_UNIT : AGENT_DO_RELOAD);

    /* The wait ends, because this version may be the fix for a service that never gets healthy. */
    if (PLANT(YOUNG_UNIT_RELOADED, false, round->ready_ms == 0 || action.at_ms < round->ready_ms)) {
        action.young_ms = agent->config.has_health_check ? YOUNG_MS : YOUNG_UNCHECKED_MS;
    }
    /* An exit before the change is not the fault of that change. It may be an operator's stop, as with pg_ctl. */
    action.starts_exited = PLANT(EXITED_UNIT_STAYS_DOWN, false, is_rollback) &&
                           PLANT(ANY_ROLLBACK_STARTS_UNIT, true, agent->host.exit == AGENT_EXIT_NO);
    return action;
}

struct agent_action step_await_young_unit(struct agent *agent)
{
    if (agent->round.ready_ms == 0) {
        agent->round.ready_ms = agent->event.now_ms + YOUNG_MS - PROBE_AGAIN_MS;
    }
    struct agent_action action = step_use_unit(agent, agent->state);
    action.at_ms += PROBE_AGAIN_MS;
    return action;
}

/* ---- probes ---- */

bool step_has_probes(const struct agent *agent)
{
    return agent->config.has_unit || agent->config.has_health_check;
}

enum probe step_judge_probe(const struct agent *agent)
{
    bool is_stop =
        agent->event.probe == PROBE_EXITED &&
        PLANT(EXITED_UNIT_FAILS_DEPLOY, false, agent->host.exit == AGENT_EXIT_BEFORE_CHANGE);

    return is_stop ? PROBE_STOPPED : agent->event.probe;
}

bool step_has_probe_passed(const struct agent *agent)
{
    return agent->event.probe == PROBE_HEALTHY || step_judge_probe(agent) == PROBE_STOPPED;
}

struct agent_action step_probe(struct agent *agent, enum agent_state state, enum series series)
{
    agent->health.series = series;
    agent->health.until_ms = NEVER_MS;
    return step_enter(agent, state, AGENT_DO_PROBE);
}

/* The time that a service gets to become healthy. */
static uint64_t start_limit_ms(const struct agent *agent)
{
    return agent->config.retry_ms != 0 ? agent->config.retry_ms : PROOF_MS;
}

/* A service that still had time to start at the last probe does not count. */
static bool is_unhealthy(const struct agent *agent)
{
    const struct agent_host *host = &agent->host;
    bool is_starting = agent->health.verdict == VERDICT_FAILING &&
                       host->started_ms >= host->healthy_ms &&
                       host->probed_ms < host->started_ms + start_limit_ms(agent);

    return PLANT(UNHEALTHY_HOST_HELD, false, verdict_is_unhealthy(agent->health.verdict)) &&
           !PLANT(STARTING_HOST_RETURNS, false, is_starting);
}

bool step_is_fallback_due(const struct agent *agent)
{
    return is_unhealthy(agent) && agent->event.now_ms >= agent->host.fallback_ms;
}

bool step_is_fallback(const struct agent *agent)
{
    const struct agent_version *version = &agent->round.version;

    return version->is_fallback && version->zxid < agent->report.running_zxid;
}

bool step_begin_proof(struct agent *agent)
{
    agent->health.series = SERIES_PATIENT;
    agent->health.until_ms = agent->event.now_ms + start_limit_ms(agent);
    if (agent->event.probe == PROBE_DEAD || step_judge_probe(agent) == PROBE_EXITED) {
        return health_take(&agent->health, agent->event.probe, agent->event.now_ms);
    }
    return step_has_probes(agent);
}

struct agent_action step_probe_when_settled(struct agent *agent, enum agent_state state)
{
    const struct agent_config *config = &agent->config;
    uint64_t settle_ms = config->has_unit ? SETTLE_MS : MIN(SETTLE_MS, config->health_interval_ms);

    return step_enter_at(agent, state, AGENT_DO_PROBE, agent->event.now_ms + settle_ms);
}

void step_plan_probe(struct agent *agent)
{
    uint64_t least_ms = agent->event.probe == PROBE_DEAD ? DEAD_MS_MIN : 0;

    agent->probe_ms = agent->event.now_ms + MAX(agent->config.health_interval_ms, least_ms);
}

static void note_times(struct agent_host *host, const struct agent_event *event)
{
    host->probed_ms = event->now_ms;
    if (event->probe == PROBE_HEALTHY) {
        host->healthy_ms = event->now_ms;
        if (event->now_ms >= host->fallback_ms) {
            host->fallback_pause_ms = 0;
        }
    } else if (event->probe == PROBE_STOPPED || event->probe == PROBE_UNDECIDED) {
        host->started_ms = event->now_ms;
    } else {
        host->started_ms = MAX(host->started_ms, event->active_ms);
    }
}

bool step_take_probe(struct agent *agent)
{
    /* In a shutdown, the service ends at the same time as the agent. */
    if (agent->event.is_stopping && agent->event.probe != PROBE_HEALTHY) {
        agent->event.probe = PROBE_UNDECIDED;
        return false;
    }
    note_times(&agent->host, &agent->event);
    /* A service that stops only now must not look as if it was stopped before this version. */
    bool has_stopped =
        step_judge_probe(agent) == PROBE_STOPPED && agent->health.verdict != VERDICT_STOPPED;
    if (agent->event.probe == PROBE_HEALTHY || has_stopped) {
        agent->report.is_unproven = false;
    }
    if (agent->event.probe != PROBE_EXITED) {
        agent->host.exit = AGENT_EXIT_NO;
    }
    return health_take(&agent->health, step_judge_probe(agent), agent->event.now_ms);
}
