/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps of a deploy, which brings a state to all hosts or to none (docs/using/deploying.md).
 *
 *     take the turn -> change the tree -> canaries -> each share -> advance the pin -> all hosts -> remove the pin
 *                                             |            |                               |
 *                                             +------------+--> restore <------------------+
 *                                                               -> advance the pin -> wait for all -> remove the pin
 *
 * The pin of the path is also the deploy's lock (RolloutOp). It holds all hosts outside the stages at one exact state.
 *
 * Invariants:
 *   1. Each change of the path, and each release of hosts, names the turn and deploy->state_zxid. So the replicas refuse it
 *      if another deploy has taken over, or if somebody else has changed the path, however late the request arrives.
 *   2. While deploy->is_untested is set, the pin stays. So a kill or an error at any point releases nothing.
 *   3. After an undo, the pin is removed only after the wait for all hosts. A host reads the state first and its pin
 *      afterwards, so a slow host could otherwise still install the refused state.
 */
#include "fs/ctl/deploy/deploy.h"

#include <signal.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/version.h"
#include "fs/ctl/restore/restore_past.h"

/* The condition of invariant 1, for a transaction. */
#define CONDITION(deploy)                                                           \
    WIRE(CheckOp, check_op, .at = AT_TARGET((deploy)->ctl), .turn = (deploy)->turn, \
         .change_zxid = (deploy)->state_zxid)

/* ---- transactions ---- */

/* For plan_options.renew. After a change that is not excluded, the transaction fails. */
static uint64_t renew_condition(void *arg)
{
    struct deploy *deploy = arg;

    (void)deploy_catch_up(deploy);
    return deploy->state_zxid;
}

/* Completes the request and runs it. */
static enum err restore(struct deploy *deploy, struct restore_request *request)
{
    request->path = (const char *)deploy->ctl->path.data;
    request->condition = request->is_dry_run ? NULL : CONDITION(deploy);
    request->arg = deploy;
    enum ctl_exit code = restore_past_path(deploy->ctl, request);
    request->condition = NULL;
    if (code != CTL_OK) {
        return request->err != ERR_OK ? request->err : ERR_INTERNAL;
    }
    return ERR_OK;
}

/* Sets deploy->base_zxid to the state of the pin, which is older than the turn if an earlier deploy has left the pin. */
static enum err read_base(struct deploy *deploy)
{
    struct rollout_table table = {.row_count = 0};
    enum err err = rollout_read(deploy->ctl, 0, /* all_reports */ false, &table);
    const Wire__Rollout *row =
        err == ERR_OK ? rollout_table_find(&table, deploy_path(deploy)) : NULL;

    if (row != NULL && row->turn == deploy->turn) {
        deploy->base_zxid = row->only_zxid;
        deploy->is_untested = deploy->base_zxid != deploy->turn;
    } else if (err == ERR_OK) {
        err = ERR_LOCK_LOST;
    }
    rollout_table_done(&table);
    return deploy_report(deploy, err);
}

/* ---- going back ---- */

/* Gives the path the state of request->at_zxid, and lets all hosts take it. request->zxid is 0 if the path already has that
 * state. In that case, and only then, it succeeds even after the changes of others. */
static enum err go_back(struct deploy *deploy, struct restore_request *request)
{
    uint64_t seen_zxid = client_zxid_seen(deploy->ctl->client);

    request->options.program = ROLLOUT_UNDO_PROGRAM;
    request->may_remove = true;
    enum err err = restore(deploy, request);
    if (err != ERR_OK) {
        return err;
    }
    deploy->state_zxid = request->zxid != 0 ? request->zxid : seen_zxid;
    return deploy_advance_pin(deploy);
}

/* The history might have dropped the entry of the pin. Each state before the deploy's change is as good. */
static uint64_t state_before(const struct deploy *deploy)
{
    uint64_t oldest = rollout_oldest_zxid(deploy->ctl, deploy_path(deploy));
    bool is_as_good = deploy->base_zxid == deploy->own_base_zxid && oldest < deploy->change_zxid;

    return is_as_good ? MAX(deploy->base_zxid, oldest) : deploy->base_zxid;
}

static enum err undo_change(struct deploy *deploy, uint64_t *out_zxid)
{
    char note[64];
    struct restore_request request = {
        .at_zxid = state_before(deploy),
        .options = {.note = note, .renew = renew_condition, .arg = deploy},
        .excludes = deploy->options->excludes};
    unsigned tries = 1;

    (void)snprintf(note, sizeof note, "undoes the deploy of zxid %" PRIu64, deploy->change_zxid);
    enum err err = go_back(deploy, &request);
    if (err == ERR_SUPERSEDED || err == ERR_SESSION_EXPIRED) {
        /* The undo service, or our own request, might just have brought that state back. */
        do {
            err = go_back(deploy, &request);
        } while (deploy_may_retry(deploy, err, &tries));
    }
    *out_zxid = request.zxid;
    return err;
}

static void undo(struct deploy *deploy)
{
    uint64_t zxid = 0;

    deploy_begin_stage(deploy, 0);
    enum err err = undo_change(deploy, &zxid);
    if (err == ERR_OK) {
        deploy_print_undo(deploy, zxid);
        deploy_wait_back(deploy, zxid);
        return;
    }
    (void)deploy_result_of(deploy, err);
    deploy_say(deploy, "Not undone%s.",
               err == ERR_SUPERSEDED ? ", because that would undo the change of somebody else"
                                     : "");
    if (err != ERR_TIMEOUT && err != ERR_NO_LEADER && !deploy->ctl->interrupted) {
        deploy_print_status(deploy);
    }
}

/* Names the change of somebody else. Returns true if it is an undo. */
static bool note_other_change(struct deploy *deploy)
{
    struct last_change last;

    if (moment_last_change(deploy->ctl, deploy_path(deploy), 0, &last) != ERR_OK) {
        return false;
    }
    deploy_say(deploy, "%s was changed meanwhile, as zxid %" PRIu64 ", by %s.",
               ESCAPED(deploy->ctl->path), last.zxid, ctl_quote(last.writer));
    return rollout_is_undo(&last);
}

/* Ends a deploy that has its turn and has not succeeded. Another signal cuts the present step short. */
static enum deploy_result clean_up(struct deploy *deploy, enum deploy_result result)
{
    deploy->ctl->interrupted = false;
    bool was_undone = result == DEPLOY_SUPERSEDED && note_other_change(deploy);
    if (deploy->base_zxid == 0) {
        (void)deploy_result_of(deploy, read_base(deploy));
    } else if (deploy->change_zxid != 0) {
        undo(deploy);
        /* A deploy that has taken the turn undoes ours without any refusal. */
        result = was_undone && deploy->turn != 0 ? DEPLOY_REFUSED : result;
    }
    deploy->ctl->interrupted = false;
    if (deploy->turn != 0 && !deploy->is_untested) {
        (void)deploy_result_of(deploy, deploy_remove_pin(deploy, /* checks */ false));
    }
    return result;
}

/* ---- an earlier deploy ---- */

static enum err undo_earlier_deploy(struct deploy *deploy, bool has_own_key)
{
    struct omap *kept = omap_new();
    struct restore_request request = {
        .at_zxid = deploy->base_zxid, .options.note = "undoes an unfinished deploy", .kept = kept};
    enum err err = deploy_report(deploy, kept != NULL ? deploy_find_kept(deploy, has_own_key, kept)
                                                      : ERR_MEMORY);

    if (err == ERR_OK) {
        err = go_back(deploy, &request);
    }
    omap_free(kept);
    if (request.zxid != 0) {
        deploy_say(deploy, "Undid an unfinished deploy, as zxid %" PRIu64 ".", request.zxid);
    }
    if (err == ERR_OK) {
        deploy->base_zxid = deploy->state_zxid;
    }
    return err;
}

/* Returns the state of the pin if a deploy with our key has set that state, or else 0. A deploy that has only taken the
 * pin over has a newer turn. The table must be from before our own turn. */
static uint64_t own_pin_zxid(const struct deploy *deploy)
{
    const Wire__Rollout *row = rollout_table_find(&deploy->table, deploy_path(deploy));
    bool is_own =
        row != NULL && !ctl_is_equal(row->deployer, wire_text("-")) && row->turn <= row->only_zxid;

    return is_own ? row->only_zxid : 0;
}

/* Takes back what an earlier deploy has left untested, so that the canaries of neither see the other's folder. If the
 * history has lost the state to go back to, the hosts stay pinned until their stages. */
static enum err end_earlier_deploy(struct deploy *deploy, uint64_t own_zxid)
{
    unsigned tries = 1;
    enum err err = read_base(deploy);

    if (err != ERR_OK || !deploy->is_untested) {
        return err;
    }
    if (rollout_oldest_zxid(deploy->ctl, deploy_path(deploy)) > deploy->base_zxid) {
        return deploy_holds_back(deploy->options) ? deploy_send_stage(deploy) : ERR_OK;
    }
    do {
        err = undo_earlier_deploy(deploy, /* has_own_key */ own_zxid == deploy->base_zxid);
    } while (deploy_may_retry(deploy, err, &tries));
    return err;
}

/* ---- the change ---- */

static enum err try_change(struct deploy *deploy)
{
    const struct deploy_options *options = deploy->options;
    const struct plan_options how = {
        .program = DEPLOY_PROGRAM, .note = options->note, .renew = renew_condition, .arg = deploy};

    if (deploy->folder == NULL) {
        struct restore_request request = {.at_zxid = options->moment.zxid,
                                          .options = how,
                                          .excludes = options->excludes,
                                          .is_dry_run = options->is_dry_run,
                                          .guard = deploy_check_content,
                                          .done = deploy_print_changes};
        enum err err = restore(deploy, &request);
        deploy->change_zxid = request.zxid;
        return err;
    }
    enum err err = options->is_dry_run
                       ? put_send(deploy->folder, NULL, NULL, &deploy->change_zxid)
                       : put_send(deploy->folder, &how, CONDITION(deploy), &deploy->change_zxid);
    if (err == ERR_OK) {
        put_warn(deploy->folder);
        deploy_print_changes(deploy, put_plan(deploy->folder), deploy->change_zxid);
    }
    return err;
}

static enum err change_tree(struct deploy *deploy)
{
    enum err err = ERR_OK;
    unsigned tries = 1;

    deploy->own_base_zxid = deploy->is_untested ? 0 : deploy->base_zxid;
    do {
        err = try_change(deploy);
    } while (deploy_may_retry(deploy, err, &tries));
    bool might_have_changed =
        deploy->change_zxid != 0 || err == ERR_TIMEOUT || err == ERR_SESSION_EXPIRED;
    if (might_have_changed && deploy_holds_back(deploy->options)) {
        deploy->is_untested = true;
    }
    if (deploy->change_zxid != 0) {
        deploy->state_zxid = deploy->change_zxid;
    }
    return err;
}

/* ---- the whole deploy ---- */

/* The hosts are checked again, because the wait for the turn can be long. */
static enum deploy_result prepare(struct deploy *deploy)
{
    uint64_t own_zxid = own_pin_zxid(deploy);
    enum deploy_result result = deploy_check_hosts(deploy);

    if (result == DEPLOY_DONE) {
        result = deploy_result_of(deploy, end_earlier_deploy(deploy, own_zxid));
    }
    return result == DEPLOY_DONE ? deploy_result_of(deploy, deploy_settle(deploy)) : result;
}

static enum deploy_result roll_out(struct deploy *deploy)
{
    enum deploy_result result = prepare(deploy);

    if (result == DEPLOY_DONE) {
        result = deploy_result_of(deploy, change_tree(deploy));
    }
    if (result == DEPLOY_DONE) {
        result = deploy_run_stages(deploy);
    }
    if (result == DEPLOY_DONE || result == DEPLOY_PARTIAL) {
        enum err err = deploy_remove_pin(deploy, /* checks */ true);
        if (err == ERR_OK) {
            return result;
        }
        result = deploy_result_of(deploy, err);
    }
    return deploy->turn != 0 ? clean_up(deploy, result) : result;
}

static enum deploy_result try_out(struct deploy *deploy)
{
    enum err err = deploy_plan_stages(deploy);

    if (err == ERR_OK) {
        deploy_print_hosts(deploy);
        err = try_change(deploy);
    }
    if (err == ERR_OK) {
        deploy_print_plan(deploy);
    }
    return deploy_result_of(deploy, err);
}

static void catch_signals(struct ctl *ctl)
{
    /* Ctrl-C ends the other programs of a pipe too, and their end must not stop the cleanup. */
    (void)signal(SIGPIPE, SIG_IGN);
    ctl_catch_signal(ctl, SIGINT);
    ctl_catch_signal(ctl, SIGTERM);
    if (signal(SIGHUP, SIG_IGN) != SIG_IGN) { /* Under nohup(1), the deploy goes on. */
        ctl_catch_signal(ctl, SIGHUP);
    }
}

static bool open_folder(struct deploy *deploy)
{
    const struct deploy_options *options = deploy->options;
    const struct put_options how = {.local = options->folder,
                                    .to = options->argument,
                                    .excludes = options->excludes,
                                    .deletes = true,
                                    .keeps_owners = true,
                                    .is_deploy = true,
                                    .allows_empty = options->allows_empty,
                                    .copies_modes = options->copies_modes,
                                    .privates = options->privates,
                                    .guard = deploy_check_content,
                                    .arg = deploy};

    if (!put_open(deploy->ctl, &how, &deploy->folder)) {
        return false;
    }
    if (put_local_kind(deploy->folder) > WIRE__KIND__KIND_DIR) {
        (void)ctl_fail_because(deploy->ctl, options->folder, ERR_INVALID,
                               "is no directory and no regular file");
        return false;
    }
    return true;
}

static bool connect_for(struct deploy *deploy)
{
    const struct deploy_options *options = deploy->options;
    struct ctl *ctl = deploy->ctl;

    if (!rollout_open(ctl, options->argument, /* session */ !options->is_dry_run,
                      options->share_count != 0 ? FEATURE_STAGES : FEATURE_DEPLOYS)) {
        return false;
    }
    deploy->has_stages = ctl->feature_level >= FEATURE_STAGES;
    deploy->fleet =
        (struct fleet){.path = deploy_path(deploy),
                       .canaries = wire_bytes(options->canaries.data, options->canaries.len),
                       .tolerance = options->tolerance,
                       .has_limit = options->has_limit,
                       .wait_ms = options->wait_ms,
                       .knows_leaving = deploy->has_stages};
    return true;
}

enum deploy_result deploy_run(struct deploy *deploy)
{
    if ((deploy->options->folder != NULL && !open_folder(deploy)) || !connect_for(deploy) ||
        !deploy_check_history(deploy)) {
        return DEPLOY_FAILED;
    }
    enum deploy_result result = deploy_check_hosts(deploy);
    if (result != DEPLOY_DONE) {
        return result;
    }
    if (deploy->options->is_dry_run) {
        return try_out(deploy);
    }
    catch_signals(deploy->ctl);
    result = deploy_take_turn(deploy);
    return result == DEPLOY_DONE ? roll_out(deploy) : result;
}

void deploy_done(struct deploy *deploy)
{
    json_decref(deploy->json);
    put_close(deploy->folder);
    omap_free(deploy->fleet.change.paths);
    fleet_done(&deploy->fleet);
    rollout_table_done(&deploy->table);
}
