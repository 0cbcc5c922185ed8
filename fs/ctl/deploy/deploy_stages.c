/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes the change of a deploy through its stages. This file polls and waits; fleet.h decides.
 *
 * Invariants:
 *   1. A poll counts only if nobody else had changed the path when the table was read. So each poll reads the table first,
 *      and the history afterwards.
 *   2. A poll counts only if the session that has the turn has read the table. No other session sees the watches above the
 *      path.
 */
#include "common/base/clock.h"
#include "fs/ctl/deploy/deploy.h"

/* The wait for hosts that are at work on an earlier change ends if none has finished for this time. */
#define SETTLE_MS 3000u

/* The first polls of a stage come sooner, if the table is so small that they cost the replica little. */
#define QUICK_POLL_MS     20u
#define QUICK_POLLS_MAX   25u
#define QUICK_REPORTS_MAX 100u

/* ---- polls ---- */

/* Replaces deploy->table only on success, because deploy->fleet points into it. The caller then takes a new look. */
static enum err read_table(struct deploy *deploy)
{
    struct rollout_table table = {.row_count = 0};
    enum err err = rollout_read_hosts(deploy->ctl, deploy->state_zxid, &table);
    struct last_change last = {.is_listed = false};

    if (err == ERR_OK && deploy->fleet.change.zxid != 0) {
        err = moment_last_change(deploy->ctl, deploy_path(deploy), 0, &last);
    }
    if (err == ERR_OK && last.is_listed && last.zxid > deploy->state_zxid) {
        err = deploy_catch_up(deploy);
    }
    if (err == ERR_OK && deploy->turn != 0 && !deploy_has_kept_session(deploy)) {
        err = ERR_SESSION_EXPIRED;
    }
    if (err != ERR_OK) {
        rollout_table_done(&table);
        return err;
    }
    rollout_table_done(&deploy->table);
    deploy->table = table;
    return ERR_OK;
}

/* The turn outlasts a lost session, unless another deploy takes it. */
static enum err read_in_turn(struct deploy *deploy)
{
    for (;;) {
        enum err err = deploy->ctl->interrupted ? ERR_CANCELED : read_table(deploy);
        if (err != ERR_SESSION_EXPIRED) {
            return deploy_report(deploy, err);
        }
        if (deploy->turn != 0 && (err = deploy_renew_turn(deploy)) != ERR_OK) {
            return err;
        }
    }
}

static enum err poll_hosts(struct deploy *deploy)
{
    enum err err = read_in_turn(deploy);

    if (err == ERR_OK) {
        err =
            deploy_report(deploy, fleet_look(&deploy->fleet, &deploy->table, clock_monotonic_ms()));
    }
    if (err == ERR_OK) {
        deploy->verdict = fleet_judge(&deploy->fleet, deploy_is_canary_stage(deploy));
    }
    return err;
}

static void pause_polls(struct deploy *deploy)
{
    struct ctl *ctl = deploy->ctl;

    deploy_print_progress(deploy);
    if (deploy->quick_polls == QUICK_POLLS_MAX || deploy->table.report_count > QUICK_REPORTS_MAX ||
        deploy->table.pages.count > 1) {
        rollout_pause(ctl, &deploy->table);
        return;
    }
    deploy->quick_polls++;
    for (uint64_t until_ms = uv_now(&ctl->loop) + QUICK_POLL_MS; uv_now(&ctl->loop) < until_ms;) {
        ctl_wait(ctl, until_ms);
    }
}

/* ---- before the change ---- */

enum err deploy_take_stock(struct deploy *deploy)
{
    enum err err = read_in_turn(deploy);

    return err == ERR_OK ? deploy_report(deploy, fleet_take_stock(&deploy->fleet, &deploy->table))
                         : err;
}

enum err deploy_settle(struct deploy *deploy)
{
    enum err err = deploy->state_zxid != deploy->turn ? deploy_take_stock(deploy) : ERR_OK;
    uint64_t fewest = UINT64_MAX;
    uint64_t until_ms = 0;

    while (err == ERR_OK) {
        uint64_t behind = fleet_count_behind(&deploy->fleet);
        if (behind < fewest) {
            fewest = behind;
            until_ms = clock_monotonic_ms() + SETTLE_MS;
        }
        if (behind == 0 || clock_monotonic_ms() >= until_ms) {
            break;
        }
        rollout_pause(deploy->ctl, &deploy->table);
        err = deploy_take_stock(deploy);
    }
    return err;
}

/* ---- one stage ---- */

static bool is_last_stage(const struct deploy *deploy)
{
    return deploy->stage == deploy_stage_count(deploy->options);
}

/* Only for a stage between the canaries and the rest. */
static struct share share_of_stage(const struct deploy *deploy)
{
    return deploy->options->shares[deploy->stage - 1 - (deploy->options->canaries.len != 0)];
}

void deploy_begin_stage(struct deploy *deploy, uint32_t number)
{
    deploy->stage = number;
    deploy->quick_polls = 0;
    deploy->is_baking = false;
    deploy->until_ms =
        deploy->options->has_limit ? clock_monotonic_ms() + deploy->options->wait_ms : 0;
    deploy->fleet.reach.is_all = number == 0 || is_last_stage(deploy);
}

/* Lets the hosts of the stage take the change. */
static enum err release(struct deploy *deploy, uint32_t number)
{
    /* The last look has shown how the new hosts were before. */
    deploy_begin_stage(deploy, number);
    if (is_last_stage(deploy)) {
        return deploy_advance_pin(deploy);
    }
    if (!deploy_is_canary_stage(deploy)) {
        enum err err = deploy_report(deploy, fleet_widen(&deploy->fleet, share_of_stage(deploy)));
        return err == ERR_OK ? deploy_send_stage(deploy) : err;
    }
    /* The canaries have had the change from the start, but only the pin tells those behind a link to answer. */
    enum err err = deploy->fleet.change.switches_link ? deploy_wake_hosts(deploy) : ERR_OK;
    return err == ERR_OK && deploy->has_stages ? deploy_send_stage(deploy) : err;
}

static enum err begin_bake(struct deploy *deploy)
{
    deploy->is_baking = true;
    deploy->until_ms = clock_monotonic_ms() + deploy->options->bake_ms;
    return deploy->has_stages ? deploy_send_stage(deploy) : ERR_OK;
}

/* A host that has come late proves nothing until it has baked too. */
static bool is_baked(const struct deploy *deploy, uint64_t polled_ms)
{
    uint64_t bake_ms = deploy->options->bake_ms;

    return bake_ms == 0 || (deploy->is_baking && polled_ms >= deploy->until_ms &&
                            deploy->verdict.proven_ms >= bake_ms);
}

/* Polls until deploy->verdict is the final one of the stage. */
static enum err watch_stage(struct deploy *deploy)
{
    const struct fleet_verdict *verdict = &deploy->verdict;

    for (;;) {
        uint64_t polled_ms = clock_monotonic_ms();
        enum err err = poll_hosts(deploy);
        if (err != ERR_OK || verdict->outcome == STAGE_HARMS ||
            verdict->outcome == STAGE_UNPROVEN ||
            (verdict->outcome == STAGE_PASSES && is_baked(deploy, polled_ms))) {
            return err;
        }
        if (verdict->outcome == STAGE_PASSES && !deploy->is_baking &&
            (err = begin_bake(deploy)) != ERR_OK) {
            return err;
        }
        pause_polls(deploy);
    }
}

static enum deploy_result result_of_stage(const struct deploy *deploy)
{
    const struct fleet_verdict *verdict = &deploy->verdict;

    if (verdict->outcome != STAGE_PASSES) {
        return verdict->has_fault ? DEPLOY_REFUSED : DEPLOY_INCOMPLETE;
    }
    return is_last_stage(deploy) && verdict->lacking > verdict->tolerated ? DEPLOY_PARTIAL
                                                                          : DEPLOY_DONE;
}

/* Each further round gains a host, so the loop ends. */
static enum deploy_result run_stage(struct deploy *deploy, uint32_t number)
{
    enum err err = ERR_OK;

    do {
        if ((err = release(deploy, number)) == ERR_OK) {
            err = watch_stage(deploy);
        }
    } while (err == ERR_OK && deploy->verdict.may_grow);
    ctl_progress_end();
    if (err != ERR_OK) {
        return deploy_result_of(deploy, err);
    }
    enum deploy_result result = result_of_stage(deploy);
    deploy_print_stage(deploy, result);
    return result;
}

/* ---- all stages ---- */

enum deploy_result deploy_run_stages(struct deploy *deploy)
{
    uint32_t count = deploy_stage_count(deploy->options);
    /* If nothing is new, no pin holds a host back. */
    bool is_new = deploy->change_zxid != 0 || deploy->is_untested;
    enum err err = deploy_note_change(deploy, deploy->change_zxid);
    enum deploy_result result = deploy_result_of(deploy, err);

    for (uint32_t number = is_new ? 1 : count; result == DEPLOY_DONE && number <= count; number++) {
        result = run_stage(deploy, number);
    }
    return result;
}

static enum deploy_result result_of_back(const uint64_t counts[static STANDINGS])
{
    if (counts[STANDING_REFUSED] + counts[STANDING_UNHEALTHY] != 0) {
        return DEPLOY_REFUSED;
    }
    return counts[STANDING_SLOW] + counts[STANDING_SHALLOW] + counts[STANDING_HELD] != 0
               ? DEPLOY_INCOMPLETE
               : DEPLOY_DONE;
}

void deploy_wait_back(struct deploy *deploy, uint64_t zxid)
{
    const uint64_t *counts = deploy->fleet.counts;
    enum err err = deploy_note_change(deploy, zxid);

    fleet_restart_waits(&deploy->fleet);
    while (err == ERR_OK && (err = poll_hosts(deploy)) == ERR_OK && counts[STANDING_PENDING] != 0) {
        pause_polls(deploy);
    }
    ctl_progress_end();
    deploy_print_back(deploy,
                      err == ERR_OK ? result_of_back(counts) : deploy_result_of(deploy, err));
}

enum err deploy_plan_stages(struct deploy *deploy)
{
    struct fleet *fleet = &deploy->fleet;
    enum err err = fleet_look(fleet, &deploy->table, clock_monotonic_ms());

    for (deploy->stage = 1; err == ERR_OK; deploy->stage++) {
        if (!is_last_stage(deploy) && !deploy_is_canary_stage(deploy)) {
            err = fleet_widen(fleet, share_of_stage(deploy));
        }
        for (struct fleet_host *host = fleet->hosts; host < fleet->hosts + fleet->host_count;
             host++) {
            bool is_inside =
                host->standing >= (is_last_stage(deploy) ? STANDING_OUTSIDE : STANDING_PENDING);
            if (is_inside && host->planned_stage == 0) {
                host->planned_stage = deploy->stage;
            }
        }
        if (is_last_stage(deploy)) {
            break;
        }
    }
    return deploy_report(deploy, err);
}
