/* SPDX-License-Identifier: Apache-2.0
 *
 * See agent.h. A function after_X takes the result of the state X. The file goes from the end of a round to its start.
 *
 * Invariants:
 *   1. The transaction stays open until the service has been told about the files that are in place. So after a crash
 *      the agent knows that it owes a reload.
 *   2. running_content is cleared before a reload, because a failure may leave the service with half of the new version.
 *      The next version is then applied, even if it equals the last one that worked.
 *   3. Neither an error of the host nor a signal makes the agent report a refusal.
 *   4. Every new version is reported, even if no command ran, because a deploy waits for that report.
 *   5. A failed probe never brings back a version with which the service was just as unhealthy.
 */
#include "fs/ctl/agent/agent.h"

#include <sys/param.h>

#include "common/base/check.h"

/* Most reloads are only a signal. A probe right after it would meet the service with its old configuration. */
#define SETTLE_MS      1000u
#define PROBE_AGAIN_MS 500u
#define PROOF_MS       10000u /* without retry_ms, a reloaded service has this long to be healthy */
#define DEAD_MS_MIN    3000u  /* a crash stays in the report this long, so that a deploy sees it */
#define BOOT_AGAIN_MS  2000u  /* the first pause of plan_boot_try; it doubles */
#define BOOT_TRIES     8u
/* Another version ends a check only after this time. It doubles, so that frequent changes cannot starve a slow check. */
#define CHECK_GRACE_MS      2000u
#define CHECK_DOUBLINGS_MAX 12u

static struct agent_action enter_at(struct agent *agent, enum agent_state state, enum agent_do kind,
                                    uint64_t at_ms)
{
    agent->state = state;
    return (struct agent_action){.kind = kind, .at_ms = at_ms};
}

static struct agent_action enter(struct agent *agent, enum agent_state state, enum agent_do kind)
{
    return enter_at(agent, state, kind, agent->event.now_ms);
}

static struct agent_action run_check(struct agent *agent, enum agent_state state,
                                     enum agent_do kind)
{
    uint64_t grace_ms = (uint64_t)CHECK_GRACE_MS
                        << MIN(agent->canceled_checks, CHECK_DOUBLINGS_MAX);

    agent->host.owes_check = agent->config.installs;
    return enter_at(agent, state, kind, agent->event.now_ms + grace_ms);
}

/* ---- probes ---- */

static bool has_probes(const struct agent *agent)
{
    return agent->config.has_unit || agent->config.has_health_check;
}

static bool has_probe_passed(const struct agent *agent)
{
    return agent->event.probe == PROBE_HEALTHY || agent->event.probe == PROBE_STOPPED;
}

static struct agent_action probe(struct agent *agent, enum agent_state state, enum series series)
{
    agent->health.series = series;
    agent->health.until_ms = NEVER_MS;
    return enter(agent, state, AGENT_DO_PROBE);
}

/* Call this after a reload. Returns false if its event has the result already. */
static bool begin_proof(struct agent *agent, uint64_t limit_ms)
{
    agent->health.series = SERIES_PATIENT;
    agent->health.until_ms = agent->event.now_ms + limit_ms;
    if (agent->event.probe == PROBE_DEAD) {
        return health_take(&agent->health, PROBE_DEAD, agent->event.now_ms);
    }
    return has_probes(agent);
}

static struct agent_action probe_when_settled(struct agent *agent, enum agent_state state)
{
    const struct agent_config *config = &agent->config;
    uint64_t settle_ms = config->has_unit ? SETTLE_MS : MIN(SETTLE_MS, config->health_interval_ms);

    return enter_at(agent, state, AGENT_DO_PROBE, agent->event.now_ms + settle_ms);
}

/* Returns true if the series needs another probe. */
static bool take_probe(struct agent *agent)
{
    /* In a shutdown, the service ends at the same time as the agent. */
    if (agent->event.is_stopping && agent->event.probe != PROBE_HEALTHY) {
        agent->event.probe = PROBE_UNDECIDED;
        return false;
    }
    if (agent->event.probe == PROBE_HEALTHY) {
        agent->report.is_unproven = false;
    }
    return health_take(&agent->health, agent->event.probe, agent->event.now_ms);
}

/* ---- the end of a round ---- */

static struct agent_action release(struct agent *agent)
{
    return enter(agent, AGENT_RELEASING, AGENT_DO_RELEASE);
}

static struct agent_action report(struct agent *agent)
{
    if (agent->round.outcome != AGENT_OUTCOME_REPORT) {
        return release(agent);
    }
    agent->report.zxid = agent->round.version.zxid;
    agent->host.seen_id = agent->round.version.id;
    return enter(agent, AGENT_REPORTING, AGENT_DO_REPORT);
}

static void plan_back_off(struct agent *agent)
{
    agent->notes |= AGENT_NOTE_WAITING;
    agent->host.refused_id = 0;
    if (agent->round.outcome != AGENT_OUTCOME_RECOVERY) {
        agent->round.outcome = AGENT_OUTCOME_BACK_OFF;
    }
}

/* Leaves the host as it is until the next try. */
static struct agent_action back_off(struct agent *agent)
{
    plan_back_off(agent);
    return release(agent);
}

/* ---- the rollback ---- */

static struct agent_action close_rollback(struct agent *agent)
{
    bool is_left_open = agent->host.owes_reload && agent->event.is_stopping; /* invariant 1 */

    if (agent->event.has_transaction && !is_left_open) {
        return enter(agent, AGENT_ABORTING, AGENT_DO_ABORT);
    }
    return report(agent);
}

static struct agent_action after_proving_back(struct agent *agent)
{
    struct agent_round *round = &agent->round;

    round->has_rolled_back = has_probe_passed(agent);
    if (round->has_rolled_back) {
        return close_rollback(agent);
    }
    agent->notes |= AGENT_NOTE_STILL_UNHEALTHY;
    /* The refused version was healthy here before, and the other one fails too. So an outage has begun during the
     * rollback of a deploy. The next try starts unhealthy, and therefore stays. */
    if (round->version.content != 0 && round->version.content == agent->host.healthy_content) {
        agent->host.healthy_content = 0;
        agent->again_ms = 0;
    }
    return close_rollback(agent);
}

static void note_skipped_exec(struct agent *agent)
{
    if (agent->config.has_exec && agent->event.probe == PROBE_STOPPED) {
        agent->again = AGENT_AGAIN_STARTED;
    }
}

static struct agent_action after_reloading_back(struct agent *agent)
{
    uint64_t retry_ms = agent->config.retry_ms;

    if (agent->event.result != AGENT_OK) {
        agent->notes |= AGENT_NOTE_ROLLBACK_FAILED;
        return close_rollback(agent);
    }
    note_skipped_exec(agent);
    agent->host.owes_reload = false;
    agent->host.running_content = agent->round.previous_content;
    if (begin_proof(agent, retry_ms != 0 ? MIN(retry_ms, PROOF_MS) : PROOF_MS)) {
        return probe_when_settled(agent, AGENT_PROVING_BACK);
    }
    return after_proving_back(agent);
}

static struct agent_action reload_back(struct agent *agent, uint64_t content)
{
    agent->notes |= AGENT_NOTE_ROLLING_BACK;
    agent->round.previous_content = content;
    return enter(agent, AGENT_RELOADING_BACK, AGENT_DO_RELOAD);
}

static struct agent_action after_preparing_back(struct agent *agent)
{
    if (agent->config.installs) {
        return reload_back(agent, agent->host.installed_content);
    }
    if (agent->event.result == AGENT_OK) {
        return reload_back(agent, agent->event.version.content);
    }
    if (agent->event.result == AGENT_TRANSIENT) {
        return back_off(agent);
    }
    agent->notes |= AGENT_NOTE_NO_PREVIOUS;
    return report(agent);
}

static struct agent_action roll_back_service(struct agent *agent)
{
    if (agent->round.reloads_previous) {
        return enter(agent, AGENT_PREPARING_BACK, AGENT_DO_PREPARE_PREVIOUS);
    }
    return close_rollback(agent);
}

static bool has_check_ended(const struct agent *agent)
{
    return agent->event.result == AGENT_OK || agent->event.result == AGENT_FAILED;
}

static struct agent_action after_cleaning(struct agent *agent)
{
    agent->host.owes_check = !has_check_ended(agent);
    return roll_back_service(agent);
}

static struct agent_action clean(struct agent *agent)
{
    bool can_wait = agent->round.outcome == AGENT_OUTCOME_REPEAT && !agent->round.reloads_previous;

    if (agent->host.owes_check && !can_wait) {
        return run_check(agent, AGENT_CLEANING, AGENT_DO_CHECK_CURRENT);
    }
    return roll_back_service(agent);
}

/* Returns false if the files must be restored later. After a permanent error, the next version starts from the files as
 * they are, because that version may be the fix. */
static bool take_restored(struct agent *agent)
{
    if (agent->event.result == AGENT_FAILED) {
        agent->host.installed_content = 0;
        agent->host.running_content = 0;
    }
    return agent->event.result != AGENT_TRANSIENT;
}

static struct agent_action after_restoring(struct agent *agent)
{
    if (!take_restored(agent)) {
        return back_off(agent);
    }
    return clean(agent);
}

/* Ends the round, after rolling back all that this or an earlier round has not committed. */
static struct agent_action finish(struct agent *agent)
{
    if (!agent->event.has_transaction) {
        return clean(agent);
    }
    agent->round.reloads_previous = agent->host.owes_reload;
    return enter(agent, AGENT_RESTORING, AGENT_DO_RESTORE);
}

static struct agent_action finish_as(struct agent *agent, enum agent_outcome outcome)
{
    agent->round.outcome = outcome;
    return finish(agent);
}

/* ---- failures ---- */

static struct agent_action refuse(struct agent *agent, int status, bool is_remembered)
{
    agent->notes |= AGENT_NOTE_REFUSED;
    agent->report.is_refused = true;
    agent->report.exit_status = status;
    agent->host.refused_id = is_remembered ? agent->round.version.id : 0;
    return finish_as(agent, agent->event.is_stopping ? AGENT_OUTCOME_SILENT : AGENT_OUTCOME_REPORT);
}

static struct agent_action refuse_for_check(struct agent *agent, int status)
{
    const struct agent_version *version = &agent->round.version;

    return refuse(agent, status, version->has_history || !version->is_directory);
}

static struct agent_action refuse_for_service(struct agent *agent)
{
    agent->exit_status = agent->event.status;
    agent->round.reloads_previous = agent->config.rolls_back;
    return refuse(agent, agent->event.status, agent->round.version.has_history);
}

/* Handles any result but AGENT_OK. */
static struct agent_action fail(struct agent *agent)
{
    if (agent->event.result == AGENT_FAILED) {
        return refuse(agent, agent->event.status, /* is_remembered */ true);
    }
    if (agent->event.result == AGENT_TRANSIENT) {
        plan_back_off(agent);
        return finish(agent);
    }
    return finish_as(agent, AGENT_OUTCOME_REPEAT);
}

/* ---- the reload and the commit ---- */

static struct agent_action adopt(struct agent *agent, bool is_unproven)
{
    const struct agent_version *version = &agent->round.version;

    agent->notes |= AGENT_NOTE_ADOPTED;
    agent->report = (struct agent_report){
        .zxid = agent->report.zxid, .running_zxid = version->zxid, .is_unproven = is_unproven};
    agent->host.running_content = version->content;
    agent->host.installed_content = version->content;
    agent->host.refused_id = 0;
    agent->host.has_adopted = true;
    agent->exit_status = is_unproven ? 1 : 0;
    if (agent->again == AGENT_AGAIN_HEALTHY) {
        agent->again = AGENT_AGAIN_NEVER;
    }
    return finish(agent);
}

static struct agent_action after_committing(struct agent *agent)
{
    struct agent_host *host = &agent->host;

    if (agent->event.result == AGENT_TRANSIENT) {
        return back_off(agent);
    }
    if (agent->event.result != AGENT_OK) {
        return fail(agent);
    }
    if (host->installed_content != agent->round.version.content) {
        host->healthy_content = host->before == VERDICT_HEALTHY ? host->installed_content : 0;
    }
    host->owes_reload = false;
    host->owes_check = false;
    return adopt(agent, verdict_is_unhealthy(agent->health.verdict));
}

static struct agent_action after_proving(struct agent *agent)
{
    enum verdict before = agent->host.before;
    bool is_no_worse = before == VERDICT_DEAD ||
                       (before == VERDICT_FAILING && agent->health.verdict != VERDICT_DEAD);

    if (agent->round.proof == SERIES_PATIENT && !has_probe_passed(agent)) {
        if (!is_no_worse) {
            return refuse_for_service(agent);
        }
        agent->notes |= AGENT_NOTE_KEPT_UNHEALTHY;
    }
    return enter(agent, AGENT_COMMITTING, AGENT_DO_COMMIT);
}

static struct agent_action after_failed_reload(struct agent *agent)
{
    if (agent->event.result == AGENT_TRANSIENT ||
        (!agent->event.is_stopping && schedule_may_retry(&agent->schedule, agent->event.now_ms))) {
        return back_off(agent);
    }
    if (agent->config.rolls_back && verdict_is_unhealthy(agent->host.before)) {
        agent->again = AGENT_AGAIN_HEALTHY;
    }
    return refuse_for_service(agent);
}

static struct agent_action after_reloading(struct agent *agent)
{
    agent->again = AGENT_AGAIN_NEVER;
    if (agent->event.result != AGENT_OK) {
        return after_failed_reload(agent);
    }
    note_skipped_exec(agent);
    if (agent->round.proof == SERIES_URGENT) {
        return probe(agent, AGENT_PROVING, SERIES_URGENT);
    }
    if (begin_proof(agent, agent->config.retry_ms != 0 ? agent->config.retry_ms : PROOF_MS)) {
        return probe_when_settled(agent, AGENT_PROVING);
    }
    return after_proving(agent);
}

static struct agent_action reload(struct agent *agent)
{
    struct agent_round *round = &agent->round;
    bool has_files = round->is_unchanged && !agent->host.owes_reload;

    if (has_files && !agent->config.has_exec && round->unit != PROBE_DEAD) {
        round->proof = SERIES_URGENT;
        return probe(agent, AGENT_PROVING, SERIES_URGENT);
    }
    /* Bad health at a start is not the fault of files that were in place before. */
    round->proof = has_files && !agent->host.has_adopted ? SERIES_URGENT : SERIES_PATIENT;
    agent->host.owes_reload = true;
    agent->host.running_content = 0;
    return enter(agent, AGENT_RELOADING, AGENT_DO_RELOAD);
}

/* ---- the check and the installation ---- */

static void count_check(struct agent *agent)
{
    agent->canceled_checks = agent->event.result == AGENT_CANCELED ? agent->canceled_checks + 1 : 0;
}

static struct agent_action after_reinstalling(struct agent *agent)
{
    if (agent->event.result != AGENT_OK) {
        return fail(agent);
    }
    agent->round.is_unchanged = agent->event.is_unchanged;
    return reload(agent);
}

static struct agent_action after_rechecking(struct agent *agent)
{
    count_check(agent);
    if (agent->event.result != AGENT_OK) {
        return fail(agent);
    }
    /* A first run that failed may have stopped before it had rendered all files. */
    if (agent->round.check_status != 0) {
        return enter(agent, AGENT_REINSTALLING, AGENT_DO_REINSTALL);
    }
    return reload(agent);
}

static struct agent_action after_installing(struct agent *agent)
{
    struct agent_round *round = &agent->round;

    if (agent->event.result != AGENT_OK) {
        return fail(agent);
    }
    round->is_unchanged = agent->event.is_unchanged;
    if (round->view != AGENT_VIEW_NEW && (!round->is_unchanged || round->check_status != 0)) {
        return run_check(agent, AGENT_RECHECKING, AGENT_DO_CHECK_IN_PLACE);
    }
    return reload(agent);
}

static struct agent_action after_awaiting_unit(struct agent *agent)
{
    if (agent->event.is_stopping) {
        return finish_as(agent, AGENT_OUTCOME_REPEAT);
    }
    if (agent->event.result != AGENT_OK) {
        return fail(agent);
    }
    agent->round.unit = agent->event.probe;
    return enter(agent, AGENT_INSTALLING, AGENT_DO_INSTALL);
}

/* A starting service must not read a mix of two versions. */
static struct agent_action await_unit(struct agent *agent)
{
    return enter(agent, AGENT_AWAITING_UNIT, AGENT_DO_AWAIT_UNIT);
}

static struct agent_action after_comparing(struct agent *agent)
{
    if (!has_check_ended(agent)) {
        return fail(agent);
    }
    agent->host.owes_check = false;
    if (agent->event.result == AGENT_OK) {
        return refuse_for_check(agent, agent->round.check_status);
    }
    return await_unit(agent);
}

static struct agent_action after_checking(struct agent *agent)
{
    if (agent->round.view == AGENT_VIEW_NEW || agent->event.result != AGENT_OK) {
        count_check(agent);
    }
    if (!has_check_ended(agent)) {
        return fail(agent);
    }
    if (agent->event.result == AGENT_OK) {
        return await_unit(agent);
    }
    agent->round.check_status = agent->event.status;
    if (agent->round.view == AGENT_VIEW_OLD) {
        return run_check(agent, AGENT_COMPARING, AGENT_DO_CHECK_CURRENT);
    }
    return refuse_for_check(agent, agent->event.status);
}

static struct agent_action after_preparing(struct agent *agent)
{
    if (agent->event.result != AGENT_OK) {
        return fail(agent);
    }
    agent->notes |= AGENT_NOTE_APPLYING;
    if (!agent->config.has_check) {
        return await_unit(agent);
    }
    agent->round.view = agent->event.view;
    return run_check(agent, AGENT_CHECKING, AGENT_DO_CHECK);
}

/* ---- the start of a round ---- */

static struct agent_action prepare(struct agent *agent)
{
    return enter(agent, AGENT_PREPARING, AGENT_DO_PREPARE);
}

static struct agent_action after_assessing(struct agent *agent)
{
    agent->host.before = agent->health.verdict;
    return prepare(agent);
}

static struct agent_action after_resetting(struct agent *agent)
{
    if (!take_restored(agent)) {
        return back_off(agent);
    }
    return prepare(agent);
}

/* A retry keeps host.before, because the first try may have harmed the service. */
static struct agent_action apply(struct agent *agent)
{
    if (agent->event.has_transaction) {
        return enter(agent, AGENT_RESETTING, AGENT_DO_RESTORE);
    }
    if (agent->schedule.retry_until_ms != 0) {
        return prepare(agent);
    }
    /* A service without a rollback may read the mount, and then has the new version already. */
    if (has_probes(agent) && agent->config.rolls_back) {
        return probe(agent, AGENT_ASSESSING, SERIES_URGENT);
    }
    return after_assessing(agent);
}

/* The host continues to run its version. It refuses the removal of a node that it has run. */
static struct agent_action keep_current(struct agent *agent)
{
    bool is_missing = agent->event.result == AGENT_MISSING;
    uint64_t running_zxid = agent->report.running_zxid;

    agent->round.version =
        (struct agent_version){.zxid = is_missing ? agent->event.version.zxid : running_zxid};
    if (is_missing && running_zxid != 0) {
        return refuse(agent, 0, /* is_remembered */ false);
    }
    agent->host.refused_id = 0;
    agent->report.is_refused = false;
    agent->report.exit_status = 0;
    return finish(agent);
}

static struct agent_action take_version(struct agent *agent)
{
    const struct agent_version *version = &agent->round.version;
    struct agent_host *host = &agent->host;

    schedule_has_read(&agent->schedule, version->zxid);
    /* A pinned version can still change, because it includes the nodes that have no history. */
    if (version->is_pinned && version->zxid == agent->report.zxid && version->id == host->seen_id) {
        return finish_as(agent, AGENT_OUTCOME_SILENT);
    }
    host->seen_id = UINT64_MAX;
    /* The switch of a link runs the commands, even if both targets have the same content. */
    if (version->has_moved) {
        host->running_content = 0;
    }
    if (version->id != 0 && version->id == host->refused_id) {
        return finish(agent);
    }
    if (version->has_history && version->content != 0 &&
        version->content == host->running_content) {
        return adopt(agent, agent->report.is_unproven);
    }
    return apply(agent);
}

static struct agent_action after_fetching(struct agent *agent)
{
    if (agent->event.result == AGENT_MISSING || agent->event.result == AGENT_EXPIRED) {
        return keep_current(agent);
    }
    if (agent->event.result != AGENT_OK) {
        return fail(agent);
    }
    agent->round.version = agent->event.version;
    return take_version(agent);
}

/* ---- between rounds ---- */

static struct agent_action recover(struct agent *agent)
{
    agent->round = (struct agent_round){.outcome = AGENT_OUTCOME_RECOVERY};
    return finish(agent);
}

/* Ends the agent, after one attempt to roll back. */
static struct agent_action stop(struct agent *agent)
{
    if ((agent->event.has_transaction || agent->host.owes_check) &&
        agent->round.outcome != AGENT_OUTCOME_RECOVERY) {
        return recover(agent);
    }
    return enter(agent, AGENT_ENDED, AGENT_DO_EXIT);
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
    uint64_t due_ms = schedule_due_ms(&agent->schedule);
    /* A probe and a round take turns if both are due. */
    if (now_ms >= agent->probe_ms && (now_ms < due_ms || agent->state == AGENT_RELEASING)) {
        return probe(agent, AGENT_MONITORING, SERIES_ROUTINE);
    }
    if (now_ms < due_ms) {
        return enter_at(agent, AGENT_IDLE, AGENT_DO_WAIT,
                        MIN(due_ms, MIN(agent->probe_ms, agent->again_ms)));
    }
    schedule_begin(&agent->schedule);
    agent->round = (struct agent_round){.outcome = AGENT_OUTCOME_REPORT};
    agent->exit_status = 1;
    return enter(agent, AGENT_FETCHING, AGENT_DO_FETCH);
}

static struct agent_action after_monitoring(struct agent *agent)
{
    enum probe result = agent->event.probe;

    if ((agent->again == AGENT_AGAIN_STARTED && agent->health.verdict != VERDICT_STOPPED) ||
        (agent->again == AGENT_AGAIN_STARTED && result == PROBE_FAILED) ||
        (agent->again == AGENT_AGAIN_HEALTHY && result == PROBE_HEALTHY)) {
        force_round(agent);
    }
    agent->probe_ms = agent->event.now_ms +
                      MAX(agent->config.health_interval_ms, result == PROBE_DEAD ? DEAD_MS_MIN : 0);
    return enter(agent, AGENT_IDLE, AGENT_DO_REPORT_HEALTH);
}

/* At a boot, the commands may need something that is not up yet. So an agent that has never applied a version repeats a
 * refused one a few times, unless the previous version has shown that the host is ready. */
static void plan_boot_try(struct agent *agent)
{
    bool is_ready =
        agent->round.has_rolled_back && (agent->boot_tries != 0 || agent->config.installs);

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
        schedule_complete(&agent->schedule, random_splay_ms(agent));
        plan_boot_try(agent);
        is_complete = true;
        break;
    }
    if (agent->config.is_once && agent->event.is_stopping) {
        return stop(agent);
    }
    if (agent->config.is_once && is_complete) {
        return enter(agent, AGENT_ENDED, AGENT_DO_EXIT);
    }
    return idle(agent);
}

static struct agent_action start(struct agent *agent)
{
    if (agent->config.installs || has_probes(agent)) {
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

/* ---- the interface ---- */

static const struct {
    struct agent_action (*next)(struct agent *agent);
    bool is_probing; /* `next` runs at the end of a series of probes */
} states[AGENT_ENDED] = {
    [AGENT_STARTING] = {.next = start},
    [AGENT_IDLE] = {.next = idle},
    [AGENT_MONITORING] = {.next = after_monitoring, .is_probing = true},
    [AGENT_FETCHING] = {.next = after_fetching},
    [AGENT_RESETTING] = {.next = after_resetting},
    [AGENT_ASSESSING] = {.next = after_assessing, .is_probing = true},
    [AGENT_PREPARING] = {.next = after_preparing},
    [AGENT_CHECKING] = {.next = after_checking},
    [AGENT_COMPARING] = {.next = after_comparing},
    [AGENT_AWAITING_UNIT] = {.next = after_awaiting_unit},
    [AGENT_INSTALLING] = {.next = after_installing},
    [AGENT_RECHECKING] = {.next = after_rechecking},
    [AGENT_REINSTALLING] = {.next = after_reinstalling},
    [AGENT_RELOADING] = {.next = after_reloading},
    [AGENT_PROVING] = {.next = after_proving, .is_probing = true},
    [AGENT_COMMITTING] = {.next = after_committing},
    [AGENT_RESTORING] = {.next = after_restoring},
    [AGENT_CLEANING] = {.next = after_cleaning},
    [AGENT_PREPARING_BACK] = {.next = after_preparing_back},
    [AGENT_RELOADING_BACK] = {.next = after_reloading_back},
    [AGENT_PROVING_BACK] = {.next = after_proving_back, .is_probing = true},
    [AGENT_ABORTING] = {.next = report},
    [AGENT_REPORTING] = {.next = release},
    [AGENT_RELEASING] = {.next = after_releasing},
};

void agent_init(struct agent *agent, const struct agent_config *config)
{
    *agent = (struct agent){
        .config = *config,
        .schedule = {.debounce_ms = config->debounce_ms, .retry_ms = config->retry_ms},
        .again_ms = NEVER_MS,
        .probe_ms = NEVER_MS};
}

struct agent_action agent_step(struct agent *agent, const struct agent_event *event)
{
    CHECK(agent->state < AGENT_ENDED);
    agent->event = *event;
    agent->notes = 0;
    if (states[agent->state].is_probing && take_probe(agent)) {
        return enter_at(agent, agent->state, AGENT_DO_PROBE, event->now_ms + PROBE_AGAIN_MS);
    }
    struct agent_action action = states[agent->state].next(agent);
    action.notes = agent->notes;
    return action;
}

void agent_on_change(struct agent *agent, uint64_t zxid, uint64_t now_ms)
{
    schedule_change(&agent->schedule, zxid, now_ms);
}

void agent_on_hangup(struct agent *agent)
{
    agent->again_ms = 0;
}

void agent_on_own_report(struct agent *agent, uint64_t newest_zxid, uint64_t running_zxid)
{
    /* A zxid from the future shows that the ensemble was restored from an older copy. */
    if (agent->report.running_zxid == 0 || agent->report.running_zxid > newest_zxid) {
        agent->report.running_zxid = running_zxid;
    }
}

void agent_on_new_history(struct agent *agent, uint64_t zxid)
{
    struct agent_report *last = &agent->report;

    if (last->running_zxid == last->zxid) {
        last->running_zxid = MAX(zxid, last->zxid);
    }
    last->zxid = MAX(zxid, last->zxid);
}

/* The report names a version that the host runs, and no refusal. */
struct agent_report agent_waiting_report(const struct agent *agent)
{
    const struct agent_report *last = &agent->report;

    return (struct agent_report){.zxid = last->is_refused ? MIN(last->zxid, last->running_zxid)
                                                          : last->zxid,
                                 .running_zxid = last->running_zxid,
                                 .is_unproven = last->is_unproven};
}
