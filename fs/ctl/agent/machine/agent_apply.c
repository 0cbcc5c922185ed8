/* SPDX-License-Identifier: Apache-2.0
 *
 * The state machine from FETCHING to COMMITTING, the last state first. agent.c has the invariants.
 */
#include <sys/param.h>

#include "common/base/plant.h"
#include "fs/ctl/agent/machine/agent_step.h"

/* The pause after a failed fallback doubles, because each try restarts the service twice. */
#define FALLBACK_PAUSE_MS_MIN 30000u
#define FALLBACK_PAUSE_MS_MAX 480000u

/* ---- failures ---- */

/* The next round finds the host held again. It ends the refusal, and runs `exec` if the agent has no rollback of its own. */
static void pause_fallbacks(struct agent *agent)
{
    struct agent_host *host = &agent->host;
    bool has_killed = agent->health.verdict == VERDICT_DEAD && host->before != VERDICT_DEAD;
    uint64_t pause_ms = MAX(2 * host->fallback_pause_ms, FALLBACK_PAUSE_MS_MIN);

    /* A service that fails its health check may still do a part of its work, which a dead one does not. */
    host->fallback_pause_ms =
        has_killed ? FALLBACK_PAUSE_MS_MAX : MIN(pause_ms, FALLBACK_PAUSE_MS_MAX);
    host->fallback_ms =
        PLANT(FALLBACK_TRIED_ONCE, NEVER_MS, agent->event.now_ms + host->fallback_pause_ms);
    schedule_change(&agent->schedule, agent->schedule.changed_zxid, agent->event.now_ms);
}

static struct agent_action refuse(struct agent *agent, int status, bool is_remembered)
{
    if (step_is_fallback(agent)) {
        pause_fallbacks(agent);
        is_remembered = false;
    }
    agent->notes |= AGENT_NOTE_REFUSED;
    agent->report.is_refused = true;
    agent->report.failed_state = agent->round.reload_status != 0 ? AGENT_RELOADING : agent->state;
    agent->report.exit_status = status;
    agent->host.awaits_room = agent->round.has_lacked_room && agent->state < AGENT_RELOADING;
    agent->host.refused_id = is_remembered ? agent->round.version.id : 0;
    agent->host.refused_content = agent->round.version.content;
    agent->host.retry_after_zxid = agent->state < AGENT_RELOADING ? agent->round.version.zxid : 0;
    return step_finish_as(agent,
                          agent->event.is_stopping ? AGENT_OUTCOME_SILENT : AGENT_OUTCOME_REPORT);
}

/* The host's values may be the reason why a rollback fails. A refusal would leave the host on the harmful version. */
static bool may_try_earlier_values(const struct agent *agent)
{
    return agent->round.rollback != AGENT_ROLLBACK_NO && agent->event.has_earlier_values &&
           !agent->event.is_stopping;
}

/* An outage of a dependency must not take a rotated secret back, so a failed command blames only unproven values. */
static bool suspects_values(const struct agent *agent)
{
    return may_try_earlier_values(agent) && agent->event.has_unproven_values;
}

/* An open transaction stays open, so the service does not load the harmful version in between. */
static struct agent_action try_earlier_values(struct agent *agent)
{
    agent->notes |= AGENT_NOTE_EARLIER_VALUES;
    agent->round.outcome = AGENT_OUTCOME_REPEAT;
    return agent->host.owes_reload ? step_release(agent) : step_finish(agent);
}

static struct agent_action refuse_for_check(struct agent *agent, int status)
{
    const struct agent_version *version = &agent->round.version;

    if (suspects_values(agent)) {
        return try_earlier_values(agent);
    }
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
    if (agent->event.result == AGENT_FAILED && may_try_earlier_values(agent)) {
        return try_earlier_values(agent);
    }
    if (agent->event.result == AGENT_FAILED) {
        return refuse(agent, agent->event.status, /* is_remembered */ true);
    }
    if (agent->event.result == AGENT_TRANSIENT) {
        step_plan_back_off(agent);
        return step_finish(agent);
    }
    if (agent->state != AGENT_FETCHING) {
        agent->canceled_checks++;
    }
    return step_finish_as(agent, AGENT_OUTCOME_REPEAT);
}

/* ---- the reload and the commit ---- */

static struct agent_action adopt(struct agent *agent, bool is_unproven)
{
    const struct agent_version *version = &agent->round.version;

    agent->notes |= AGENT_NOTE_ADOPTED;
    agent->report = (struct agent_report){.zxid = agent->report.zxid,
                                          .running_zxid = version->zxid,
                                          .is_unproven = is_unproven,
                                          .is_outdated = agent->report.is_outdated};
    agent->host.running_content = version->content;
    agent->host.installed_content = version->content;
    agent->host.refused_id = 0;
    agent->host.awaits_room = false;
    agent->host.has_adopted = true;
    agent->exit_status = is_unproven && verdict_is_unhealthy(agent->health.verdict) ? 1 : 0;
    if (agent->again == AGENT_AGAIN_HEALTHY) {
        agent->again = AGENT_AGAIN_NEVER;
    }
    return step_finish(agent);
}

struct agent_action step_after_committing(struct agent *agent)
{
    struct agent_host *host = &agent->host;

    if (agent->event.result == AGENT_TRANSIENT) {
        return step_back_off(agent);
    }
    if (agent->event.result != AGENT_OK) {
        return fail(agent);
    }
    /* A return to the version that a rollback has taken back is a change like any other. */
    if (host->commits.last != agent->round.version.content) {
        bool is_rollback = agent->round.rollback != AGENT_ROLLBACK_NO;
        host->commits = (struct agent_commits){.last = agent->round.version.content,
                                               .previous = is_rollback ? 0 : host->commits.last};
        host->fallback_ms = 0;
        host->fallback_pause_ms = 0;
    }
    host->owes_check = false;
    if (agent->round.reload_status != 0) {
        host->installed_content = agent->round.version.content;
        return refuse(agent, agent->round.reload_status, agent->round.version.has_history);
    }
    host->owes_reload = false;
    bool was_stopped = agent->health.verdict == VERDICT_STOPPED &&
                       agent->round.unit == PROBE_STOPPED && !agent->round.is_unchanged;
    return adopt(agent, was_stopped || verdict_is_unhealthy(agent->health.verdict));
}

/* The bad version may have broken the process, which a reload does not replace. So a rollback may need a restart. That is
 * safe only with files that the host has run. The round has waited for its splay already. */
static bool may_restart(const struct agent *agent)
{
    const struct agent_round *round = &agent->round;

    return PLANT(ROLLBACK_NEVER_RESTARTS, false, round->rollback != AGENT_ROLLBACK_NO) &&
           round->version.content == agent->host.commits.previous && !round->has_restarted &&
           agent->config.has_unit && agent->config.installs && !agent->event.is_stopping;
}

static struct agent_action restart(struct agent *agent)
{
    agent->notes |= AGENT_NOTE_RESTARTING;
    agent->round.has_restarted = true;
    return step_enter(agent, AGENT_RELOADING, AGENT_DO_RESTART);
}

/* A guessed rollback that has killed the unit is refused, because the guess may be wrong. */
static bool keeps_rollback(const struct agent *agent, bool is_dead)
{
    bool has_killed = is_dead && agent->host.before != VERDICT_DEAD;

    return agent->round.rollback == AGENT_ROLLBACK_MARKED ||
           (agent->round.rollback == AGENT_ROLLBACK_GUESSED && !has_killed);
}

static struct agent_action commit(struct agent *agent, unsigned notes)
{
    agent->notes |= notes;
    return step_enter(agent, AGENT_COMMITTING, AGENT_DO_COMMIT);
}

struct agent_action step_after_proving(struct agent *agent)
{
    enum verdict before = agent->host.before;
    bool is_dead = agent->health.verdict == VERDICT_DEAD;

    if (agent->round.proof != SERIES_PATIENT || step_has_probe_passed(agent)) {
        return commit(agent, 0);
    }
    if (suspects_values(agent)) {
        return try_earlier_values(agent);
    }
    if (agent->event.probe == PROBE_DEAD && may_restart(agent)) {
        return restart(agent);
    }
    if (PLANT(FAILED_FALLBACK_STAYS, false, step_is_fallback(agent))) {
        return refuse_for_service(agent);
    }
    if (keeps_rollback(agent, is_dead)) {
        return commit(agent, AGENT_NOTE_KEPT_ROLLBACK);
    }
    if (before == VERDICT_DEAD || (before == VERDICT_FAILING && !is_dead)) {
        return commit(agent, AGENT_NOTE_KEPT_UNHEALTHY);
    }
    return refuse_for_service(agent);
}

/* Without a unit, `exec` may be a signal that finds no process. The supervisor of a dead service needs time to start it
 * with the new files. */
static uint64_t reload_retry_ms(const struct agent *agent)
{
    const struct agent_config *config = &agent->config;
    bool may_be_down = !config->has_unit && verdict_is_unhealthy(agent->host.before);

    return !config->has_retry && config->installs && may_be_down ? PROOF_MS : config->retry_ms;
}

static struct agent_action after_failed_reload(struct agent *agent)
{
    if (agent->event.result == AGENT_TRANSIENT) {
        return step_back_off(agent);
    }
    if (agent->event.is_stopping) {
        return refuse_for_service(agent);
    }
    if (suspects_values(agent)) {
        return try_earlier_values(agent);
    }
    if (may_restart(agent)) {
        return restart(agent);
    }
    if (schedule_may_retry(&agent->schedule, agent->event.now_ms, reload_retry_ms(agent))) {
        return step_back_off(agent);
    }
    if (step_is_fallback(agent)) {
        return refuse_for_service(agent);
    }
    if (agent->config.rolls_back && verdict_is_unhealthy(agent->host.before)) {
        agent->again = AGENT_AGAIN_HEALTHY;
    }
    if (keeps_rollback(agent, /* is_dead */ agent->round.has_restarted)) {
        agent->round.reload_status = MAX(agent->event.status, 1);
        return commit(agent, AGENT_NOTE_KEPT_ROLLBACK);
    }
    return refuse_for_service(agent);
}

struct agent_action step_after_reloading(struct agent *agent)
{
    agent->again = AGENT_AGAIN_NEVER;
    if (agent->event.result != AGENT_OK) {
        return after_failed_reload(agent);
    }
    step_note_skipped_exec(agent);
    agent->host.started_ms = agent->event.now_ms;
    if (agent->round.proof == SERIES_URGENT) {
        return step_probe(agent, AGENT_PROVING, SERIES_URGENT);
    }
    if (step_begin_proof(agent)) {
        return step_probe_when_settled(agent, AGENT_PROVING);
    }
    return step_after_proving(agent);
}

static struct agent_action reload(struct agent *agent)
{
    struct agent_round *round = &agent->round;
    bool has_files = round->is_unchanged && !agent->host.owes_reload;
    /* `exec` also runs for unchanged files after a start, a SIGHUP or the switch of a link, which clear running_content. */
    bool owes_exec = agent->config.has_exec && agent->host.running_content == 0;

    round->repeats_check = false;
    agent->host.awaits_room = false;
    if (has_files && !owes_exec && round->unit != PROBE_DEAD) {
        round->proof = SERIES_URGENT;
        return step_probe(agent, AGENT_PROVING, SERIES_URGENT);
    }
    /* Bad health at a start is not the fault of files that were in place before. */
    round->proof = has_files && !agent->host.has_adopted ? SERIES_URGENT : SERIES_PATIENT;
    agent->host.owes_reload = true;
    agent->host.running_content = 0;
    return step_use_unit(agent, AGENT_RELOADING);
}

/* ---- the check and the installation ---- */

struct agent_action step_after_reinstalling(struct agent *agent)
{
    if (agent->event.result != AGENT_OK) {
        return fail(agent);
    }
    agent->round.is_unchanged = agent->event.is_unchanged;
    return reload(agent);
}

struct agent_action step_after_rechecking(struct agent *agent)
{
    if (agent->event.result != AGENT_OK) {
        return fail(agent);
    }
    /* A first run that failed may have stopped before it had rendered all files. */
    if (agent->round.check_status != 0) {
        return step_enter(agent, AGENT_REINSTALLING, AGENT_DO_REINSTALL);
    }
    return reload(agent);
}

struct agent_action step_after_installing(struct agent *agent)
{
    struct agent_round *round = &agent->round;

    if (agent->event.result != AGENT_OK) {
        return fail(agent);
    }
    round->is_unchanged = agent->event.is_unchanged;
    /* Without `installs`, only the last commit can spare the unit a restart. */
    if (agent->config.restarts && !agent->config.installs && round->version.content != 0) {
        round->is_unchanged = round->version.content == agent->host.commits.last;
    }
    if (round->view != AGENT_VIEW_NEW && (!round->is_unchanged || round->check_status != 0)) {
        return step_run_check(agent, AGENT_RECHECKING, AGENT_DO_CHECK_IN_PLACE);
    }
    return reload(agent);
}

static enum agent_exit exit_before_round(const struct agent *agent)
{
    if (agent->event.probe != PROBE_EXITED) {
        return AGENT_EXIT_NO;
    }
    bool is_change = agent->round.version.content != agent->host.commits.last;
    return is_change ? AGENT_EXIT_BEFORE_CHANGE : MAX(agent->host.exit, AGENT_EXIT_FOUND);
}

struct agent_action step_after_awaiting_unit(struct agent *agent)
{
    if (agent->event.is_stopping) {
        return step_finish_as(agent, AGENT_OUTCOME_REPEAT);
    }
    if (agent->event.result != AGENT_OK) {
        return fail(agent);
    }
    if (agent->round.rollback == AGENT_ROLLBACK_NO) {
        agent->host.exit = exit_before_round(agent);
    }
    agent->round.unit = step_judge_probe(agent);
    if (agent->event.is_healthy) {
        agent->host.healthy_ms = agent->event.now_ms;
    }
    /* A service that was only slow to start must not excuse a bad version. */
    if (agent->event.is_healthy && agent->host.before == VERDICT_FAILING) {
        agent->host.before = VERDICT_HEALTHY;
    }
    return step_enter(agent, AGENT_INSTALLING, AGENT_DO_INSTALL);
}

/* A starting service must not read a mix of two versions. */
static struct agent_action await_unit(struct agent *agent)
{
    return step_use_unit(agent, AGENT_AWAITING_UNIT);
}

struct agent_action step_after_comparing(struct agent *agent)
{
    if (!step_has_check_ended(agent)) {
        return fail(agent);
    }
    agent->host.owes_check = false;
    if (agent->event.result == AGENT_OK) {
        return refuse_for_check(agent, agent->round.check_status);
    }
    return await_unit(agent);
}

struct agent_action step_after_checking(struct agent *agent)
{
    if (!step_has_check_ended(agent)) {
        return fail(agent);
    }
    if (agent->event.result == AGENT_OK) {
        return await_unit(agent);
    }
    agent->round.check_status = agent->event.status;
    if (agent->round.view == AGENT_VIEW_OLD) {
        return step_run_check(agent, AGENT_COMPARING, AGENT_DO_CHECK_CURRENT);
    }
    return refuse_for_check(agent, agent->event.status);
}

struct agent_action step_after_preparing(struct agent *agent)
{
    if (agent->event.result != AGENT_OK) {
        return fail(agent);
    }
    agent->notes |= AGENT_NOTE_APPLYING;
    if (!agent->config.has_check) {
        return await_unit(agent);
    }
    agent->round.view = agent->event.view;
    return step_run_check(agent, AGENT_CHECKING, AGENT_DO_CHECK);
}

/* ---- the start of a round ---- */

static struct agent_action prepare(struct agent *agent)
{
    return step_enter(agent, AGENT_PREPARING, AGENT_DO_PREPARE);
}

struct agent_action step_after_assessing(struct agent *agent)
{
    agent->host.before = agent->health.verdict;
    return prepare(agent);
}

struct agent_action step_after_resetting(struct agent *agent)
{
    if (!step_take_restored(agent)) {
        return step_back_off(agent);
    }
    return prepare(agent);
}

/* A retry keeps host.before, because the first try may have broken the service. */
static struct agent_action apply(struct agent *agent)
{
    if (agent->event.has_transaction) {
        return step_enter(agent, AGENT_RESETTING, AGENT_DO_RESTORE);
    }
    if (agent->schedule.retry_until_ms != 0) {
        return prepare(agent);
    }
    /* A service without a rollback may read the mount, and then has the new version already. */
    if (step_has_probes(agent) && agent->config.rolls_back) {
        return step_probe(agent, AGENT_ASSESSING, SERIES_URGENT);
    }
    return step_after_assessing(agent);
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
    agent->host.awaits_room = false;
    agent->report.is_refused = false;
    agent->report.exit_status = 0;
    return step_finish(agent);
}

struct agent_action step_after_confirming(struct agent *agent)
{
    if (agent->event.probe == PROBE_UNDECIDED) {
        return step_finish_as(agent, AGENT_OUTCOME_REPEAT);
    }
    if (agent->event.probe == PROBE_DEAD) {
        step_plan_probe(agent);
    }
    return adopt(agent, agent->report.is_unproven);
}

/* Only the routine probe may take a crash out of the report. A pinned host takes part in no bake. */
static struct agent_action confirm(struct agent *agent)
{
    if (PLANT(BAKE_ENDS_UNPROBED, false, step_has_probes(agent)) &&
        agent->health.verdict != VERDICT_DEAD && !agent->round.version.is_pinned) {
        return step_probe(agent, AGENT_CONFIRMING, SERIES_URGENT);
    }
    return adopt(agent, agent->report.is_unproven);
}

/* A pin's rollback does not concern a host that lags behind it, because that host never had the bad version. */
static enum agent_rollback rollback_of(const struct agent *agent)
{
    const struct agent_version *version = &agent->round.version;
    const struct agent_commits *commits = &agent->host.commits;
    bool has_change =
        PLANT(ANY_PIN_IS_ROLLBACK, true, agent->report.running_zxid > version->rollback_zxid);

    if (PLANT(HOST_REJECTS_ROLLBACK, true, !agent->config.rolls_back) || version->content == 0 ||
        version->content == commits->last) {
        return AGENT_ROLLBACK_NO;
    }
    if (version->rollback_zxid != 0 && has_change) {
        return version->is_fallback ? AGENT_ROLLBACK_GUESSED : AGENT_ROLLBACK_MARKED;
    }
    return version->content == commits->previous ? AGENT_ROLLBACK_GUESSED : AGENT_ROLLBACK_NO;
}

/* A rollback writes the same content again under a new id, which is no reason for another try. But the host may have read
 * and refused a rollback just before the pin has marked it. And a check may have failed only because something that it
 * needs was down, so each deploy gets it another try, which cannot harm the service. */
static bool is_refused(const struct agent *agent)
{
    const struct agent_version *version = &agent->round.version;
    const struct agent_host *host = &agent->host;
    bool is_rewritten = PLANT(ROLLBACK_RETRIES_REFUSED, false, version->is_pinned) &&
                        version->content != 0 && version->content == host->refused_content;
    bool is_asked = PLANT(FAILED_CHECK_STAYS, false, host->retry_after_zxid != 0) &&
                    version->deploy_zxid > host->retry_after_zxid;

    return host->refused_id != 0 && !is_asked && agent->round.rollback != AGENT_ROLLBACK_MARKED &&
           (version->id == host->refused_id || is_rewritten);
}

static struct agent_action take_version(struct agent *agent)
{
    const struct agent_version *version = &agent->round.version;
    struct agent_host *host = &agent->host;

    schedule_has_read(&agent->schedule, version->zxid);
    /* A pinned version can still change, because it includes the nodes that have no history. */
    if (version->is_pinned && !version->is_awaited && !agent->round.repeats_check &&
        !step_is_fallback(agent) && version->zxid == agent->report.zxid &&
        version->id == host->seen_id) {
        return step_finish_as(agent, AGENT_OUTCOME_SILENT);
    }
    host->seen_id = UINT64_MAX;
    /* The switch of a link runs the commands, even if both targets have the same content. A held host has not switched. */
    if (version->has_moved && !version->is_held) {
        host->running_content = 0;
    }
    agent->round.rollback = rollback_of(agent);
    if (is_refused(agent) && !agent->round.repeats_check) {
        host->refused_id = version->id;
        return step_finish(agent);
    }
    if (version->has_history && version->content != 0 &&
        version->content == host->running_content) {
        return confirm(agent);
    }
    return apply(agent);
}

struct agent_action step_after_fetching(struct agent *agent)
{
    agent->host.is_held = agent->event.version.is_held;
    if (agent->event.result == AGENT_MISSING || agent->event.result == AGENT_EXPIRED) {
        return keep_current(agent);
    }
    if (agent->event.result != AGENT_OK) {
        return fail(agent);
    }
    agent->round.version = agent->event.version;
    return take_version(agent);
}
