/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl deploy: brings a local folder to all hosts, or to none (docs/using/deploying.md).
 *
 *     take the turn -> put -> wait for the canaries -> advance the pin -> wait for all -> remove the pin
 *                                      |                                      |
 *                                      +--> restore -> advance the pin <------+
 *                                                   -> wait for all -> remove the pin
 *
 * The pin of the path is also the deploy's lock (RolloutOp). It holds all hosts but the canaries at one exact state.
 *
 * Invariants:
 *   1. Each change of the path or the pin names the turn and deploy->state_zxid. So the replicas refuse it if another deploy
 *      has taken over, or if somebody else has changed the path, however late the request arrives.
 *   2. While deploy->is_untested is set, the pin stays. So a kill or an error at any point releases nothing.
 *   3. After an undo, the pin is removed only after the wait for all hosts. A host reads the state first and its pin
 *      afterwards, so a slow host could otherwise still install the refused state.
 */
#include "fs/ctl/rollout/deploy.h"

#include <pwd.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "common/version.h"
#include "fs/ctl/restore/put.h"
#include "fs/ctl/restore/restore_past.h"

/* Ids of the options that have no short form. */
#define CANARY   1
#define EXCLUDE  2
#define NO_HOSTS 3

/* The condition of invariant 1, for a transaction. */
#define CONDITION(deploy)                                                           \
    WIRE(CheckOp, check_op, .at = AT_TARGET((deploy)->ctl), .turn = (deploy)->turn, \
         .change_zxid = (deploy)->state_zxid)

static ProtobufCBinaryData path_of(const struct deploy *deploy)
{
    return wire_bytes(deploy->ctl->path.data, deploy->ctl->path.len);
}

/* Sorts out the error of a step, which has been printed unless plan_is_overruled is true for it. */
static enum deploy_result result_of(struct deploy *deploy, enum err err)
{
    if (err == ERR_LOCK_LOST) {
        deploy_say(deploy, "The session was lost, and somebody else has ended this deploy.");
        deploy->turn = 0;
    }
    if (err == ERR_SUPERSEDED || err == ERR_LOCK_LOST) {
        return DEPLOY_SUPERSEDED;
    }
    if (err == ERR_CANCELED) {
        return DEPLOY_INTERRUPTED;
    }
    return err == ERR_OK ? DEPLOY_DONE : DEPLOY_FAILED;
}

/* ---- the pin ---- */

/* Sends an operation under the deploy's turn. The turn outlasts a lost session, unless another deploy takes it. */
static enum err send_pin(struct deploy *deploy, Wire__RolloutOp *op)
{
    enum err err = ERR_SESSION_EXPIRED;

    op->at = AT_TARGET(deploy->ctl);
    op->turn = deploy->turn;
    while (err == ERR_SESSION_EXPIRED) {
        err = deploy->ctl->interrupted
                  ? ERR_CANCELED
                  : ctl_ask(deploy->ctl, REQUEST_OP(ROLLOUT, rollout, op), NULL);
    }
    op->at = NULL;
    if (err != ERR_OK && !plan_is_overruled(err)) {
        (void)ctl_fail(deploy->ctl, deploy->argument, err);
    }
    return err;
}

/* Lets all hosts take the present state, and no later one. */
static enum err advance_pin(struct deploy *deploy)
{
    enum err err = send_pin(deploy, WIRE(RolloutOp, rollout_op, .only = deploy_first_hosts(deploy),
                                         .change_zxid = deploy->state_zxid, .advances = true));

    deploy->is_untested = deploy->is_untested && err != ERR_OK;
    return err;
}

/* `change_zxid` is as in a RolloutOp. */
static enum err remove_pin(struct deploy *deploy, uint64_t change_zxid)
{
    enum err err = send_pin(deploy, WIRE(RolloutOp, rollout_op, .change_zxid = change_zxid));

    deploy->turn = err == ERR_OK ? 0 : deploy->turn;
    return err;
}

/* Sets deploy->base_zxid to the state of the pin, which is older than the turn if an earlier deploy has left the pin. Sets
 * *out_is_kept if the history still has that state. */
static enum err read_base(struct deploy *deploy, bool *out_is_kept)
{
    struct ctl *ctl = deploy->ctl;
    Wire__Answer *answer = NULL;
    enum err err = rollout_read(ctl, 0, /* all_reports */ false, &deploy->table);

    if (err == ERR_OK) {
        const Wire__Rollout *row = rollout_table_find(&deploy->table, path_of(deploy));
        if (row == NULL || row->turn != deploy->turn) {
            return ERR_LOCK_LOST;
        }
        deploy->base_zxid = row->only_zxid;
        deploy->is_untested = deploy->base_zxid != deploy->turn;
        err = ctl_ask(ctl, REQUEST_HISTORY_READ(AT_TARGET(ctl)), &answer);
    }
    *out_is_kept = answer != NULL && answer->history != NULL &&
                   answer->history->since_zxid <= deploy->base_zxid;
    ctl_free(answer);
    if (err != ERR_OK && !plan_is_overruled(err)) {
        (void)ctl_fail(ctl, deploy->argument, err);
    }
    return err;
}

/* ---- going back ---- */

/* Gives the path the state of deploy->base_zxid, and lets all hosts take it. Sets *out_zxid to the transaction, or to 0 if
 * the path already has that state. In that case, and only then, it succeeds even after the changes of others.
 * `kept` is as in a restore_request. */
static enum err restore_base(struct deploy *deploy, const char *note, const struct omap *kept,
                             uint64_t *out_zxid)
{
    struct ctl *ctl = deploy->ctl;
    uint64_t seen_zxid = client_zxid_seen(ctl->client);
    struct restore_request request = {.path = (const char *)ctl->path.data,
                                      .at_zxid = deploy->base_zxid,
                                      .program = ROLLOUT_UNDO_PROGRAM,
                                      .note = note,
                                      .condition = CONDITION(deploy),
                                      .kept = kept,
                                      .may_remove = true};

    if (restore_past_path(ctl, &request) != CTL_OK) {
        return request.err != ERR_OK ? request.err : ERR_INTERNAL;
    }
    *out_zxid = request.zxid;
    deploy->state_zxid = request.zxid != 0 ? request.zxid : seen_zxid;
    return advance_pin(deploy);
}

static void note_undo(const struct deploy *deploy, uint64_t zxid)
{
    uint64_t base = rollout_change_name(deploy->ctl, path_of(deploy), deploy->base_zxid);

    if (deploy->json != NULL) {
        OBJECT_ADD(deploy->json,
                   FIELD("undo", OBJECT(FIELD("at_zxid", base), FIELD("zxid", zxid))));
    } else if (zxid != 0) {
        deploy_say(deploy,
                   "Undone: %s is back at the state of zxid %" PRIu64 ", as zxid %" PRIu64 ".",
                   ESCAPED(deploy->ctl->path), base, zxid);
    } else {
        deploy_say(deploy, "%s is already back at the state of zxid %" PRIu64 ".",
                   ESCAPED(deploy->ctl->path), base);
    }
}

/* Names the change of somebody else. Returns true if it is an undo. */
static bool note_other_change(struct deploy *deploy)
{
    struct last_change *last = &deploy->last;

    if (moment_last_change(deploy->ctl, path_of(deploy), 0, last) != ERR_OK) {
        return false;
    }
    deploy_say(deploy, "%s was changed meanwhile, as zxid %" PRIu64 ", by %s.",
               ESCAPED(deploy->ctl->path), last->zxid, ctl_quote(last->writer));
    return rollout_is_undo(last);
}

static void undo(struct deploy *deploy)
{
    char note[64];
    uint64_t zxid = 0;

    (void)snprintf(note, sizeof note, "undoes the deploy of zxid %" PRIu64, deploy->change_zxid);
    enum err err = restore_base(deploy, note, /* kept */ NULL, &zxid);
    if (err == ERR_SUPERSEDED || err == ERR_SESSION_EXPIRED) {
        /* The undo service, or our own request, might just have brought that state back. */
        err = restore_base(deploy, note, /* kept */ NULL, &zxid);
    }
    if (err == ERR_OK) {
        note_undo(deploy, zxid);
        deploy_print_wait(deploy, PHASE_BACK, deploy_wait(deploy, PHASE_BACK));
        return;
    }
    (void)result_of(deploy, err);
    deploy_say(deploy, "Not undone%s.",
               err == ERR_SUPERSEDED ? ", because that would undo the change of somebody else"
                                     : "");
    if (err != ERR_TIMEOUT && err != ERR_NO_LEADER && !deploy->ctl->interrupted &&
        rollout_read(deploy->ctl, 0, /* all_reports */ true, &deploy->table) == ERR_OK) {
        deploy_print_status(deploy);
    }
}

/* Ends a deploy that has its turn and has not succeeded. Another signal cuts the present step short. */
static enum deploy_result clean_up(struct deploy *deploy, enum deploy_result result)
{
    bool is_kept = false;

    deploy->ctl->interrupted = false;
    bool was_undone = result == DEPLOY_SUPERSEDED && note_other_change(deploy);
    if (deploy->base_zxid == 0) {
        (void)result_of(deploy, read_base(deploy, &is_kept));
    } else if (deploy->change_zxid != 0) {
        undo(deploy);
        /* A deploy that has taken the turn undoes ours without any refusal. */
        result = was_undone && deploy->turn != 0 ? DEPLOY_REFUSED : result;
    }
    deploy->ctl->interrupted = false;
    if (deploy->turn != 0 && !deploy->is_untested) {
        (void)result_of(deploy, remove_pin(deploy, 0));
    }
    return result;
}

/* ---- the turn ---- */

/* Formats "USER@HOST (pid N)" and the text of -m. */
static ProtobufCBinaryData name_deployer(const struct ctl *ctl,
                                         char text[static DEPLOYER_BYTES_MAX])
{
    const struct passwd *user = getpwuid(geteuid());
    char host[HOST_NAME_MAX + 1] = "";
    char uid[16];

    (void)gethostname(host, sizeof host - 1);
    (void)snprintf(uid, sizeof uid, "%u", (unsigned)geteuid());
    (void)snprintf(text, DEPLOYER_BYTES_MAX, "%.64s@%s (pid %ld%s%s)",
                   user != NULL ? user->pw_name : uid, host, (long)getpid(),
                   ctl->given['m'] ? ": " : "", ctl->given['m'] ? ctl->value['m'] : "");
    return wire_text(text);
}

static enum deploy_result take_turn(struct deploy *deploy)
{
    struct ctl *ctl = deploy->ctl;
    char deployer[DEPLOYER_BYTES_MAX];
    Wire__RolloutOp *op =
        WIRE(RolloutOp, rollout_op, .at = AT_TARGET(ctl), .only = deploy_first_hosts(deploy),
             .deployer = name_deployer(ctl, deployer));
    enum err err = rollout_change_pin(ctl, op, deploy->wait_ms, &deploy->turn);

    deploy_note_session(deploy);
    deploy->state_zxid = deploy->turn;
    deploy->is_untested = true; /* until read_base knows better */
    if (err == ERR_PINNED) {
        (void)ctl_fail_because(ctl, deploy->argument, err,
                               "hosts are pinned at, above or below this path; 'quorumctl rollout "
                               "status' shows the pin, and 'quorumctl rollout all' ends it");
    } else if (err != ERR_OK && err != ERR_CANCELED) {
        (void)rollout_pin_failed(ctl, deploy->argument, err);
    }
    return err == ERR_BUSY ? DEPLOY_INCOMPLETE : result_of(deploy, err);
}

static enum err undo_earlier_deploy(struct deploy *deploy, bool has_own_key)
{
    struct omap *kept = omap_new();
    uint64_t zxid = 0;
    enum err err = kept != NULL ? deploy_find_kept(deploy, has_own_key, kept) : ERR_MEMORY;

    if (err == ERR_OK) {
        err = restore_base(deploy, "undoes an unfinished deploy", kept, &zxid);
    } else if (!plan_is_overruled(err)) {
        (void)ctl_fail(deploy->ctl, deploy->argument, err);
    }
    omap_free(kept);
    if (zxid != 0) {
        deploy_say(deploy, "Undid an unfinished deploy, as zxid %" PRIu64 ".", zxid);
    }
    deploy->base_zxid = err == ERR_OK ? deploy->state_zxid : deploy->base_zxid;
    return err;
}

/* Returns the state of the pin if a deploy with our key has set that state, or else 0. A deploy that has only taken the
 * pin over has a newer turn. The table must be from before our own turn. */
static uint64_t own_pin_zxid(const struct deploy *deploy)
{
    const Wire__Rollout *row = rollout_table_find(&deploy->table, path_of(deploy));
    bool is_own =
        row != NULL && !ctl_is_equal(row->deployer, wire_text("-")) && row->turn <= row->only_zxid;

    return is_own ? row->only_zxid : 0;
}

/* Takes back what an earlier deploy has left untested, so that the canaries of neither see the other's folder. If the
 * history has lost the state to go back to, the hosts stay pinned until this deploy is accepted. */
static enum err end_earlier_deploy(struct deploy *deploy)
{
    uint64_t own_zxid = own_pin_zxid(deploy);
    bool is_kept = false;
    enum err err = read_base(deploy, &is_kept);

    if (err != ERR_OK || !deploy->is_untested) {
        return err;
    }
    if (is_kept) {
        return undo_earlier_deploy(deploy, /* has_own_key */ own_zxid == deploy->base_zxid);
    }
    return deploy->canaries.len != 0
               ? send_pin(deploy, WIRE(RolloutOp, rollout_op, .only = deploy_first_hosts(deploy)))
               : ERR_OK;
}

/* ---- the steps ---- */

static void print_changes(const struct deploy *deploy, const struct put *put)
{
    if (deploy->json != NULL) {
        OBJECT_ADD(deploy->json, FIELD("changes", put_json(put)));
    } else {
        (void)put_print(put);
        (void)fflush(stdout);
    }
}

static enum err send_folder(struct deploy *deploy, struct put *put)
{
    const struct ctl *ctl = deploy->ctl;
    const struct plan_options options = {.program = DEPLOY_PROGRAM, .note = ctl->value['m']};
    bool was_untested = deploy->is_untested;
    enum err err = put_send(put, &options, CONDITION(deploy), &deploy->change_zxid);
    bool is_unknown = err == ERR_TIMEOUT || err == ERR_SESSION_EXPIRED;

    deploy->is_untested =
        was_untested || (deploy->canaries.len != 0 && (deploy->change_zxid != 0 || is_unknown));
    deploy->state_zxid = deploy->change_zxid != 0 ? deploy->change_zxid : deploy->state_zxid;
    if (err == ERR_OK) {
        print_changes(deploy, put);
    }
    return err;
}

static enum deploy_result wait_for(struct deploy *deploy, enum deploy_phase phase)
{
    enum deploy_result result = deploy_wait(deploy, phase);

    deploy_print_wait(deploy, phase, result);
    return result;
}

static enum deploy_result roll_out(struct deploy *deploy, struct put *put)
{
    enum deploy_result result = result_of(deploy, end_earlier_deploy(deploy));

    if (result == DEPLOY_DONE) {
        result = result_of(deploy, send_folder(deploy, put));
    }
    if (result == DEPLOY_DONE && deploy->canaries.len != 0) {
        result = wait_for(deploy, PHASE_CANARIES);
    }
    if (result == DEPLOY_DONE) {
        result = result_of(deploy, advance_pin(deploy));
    }
    if (result == DEPLOY_DONE) {
        result = wait_for(deploy, PHASE_ALL);
    }
    if (result == DEPLOY_DONE) {
        result = result_of(deploy, remove_pin(deploy, deploy->state_zxid));
    }
    return result != DEPLOY_DONE && deploy->turn != 0 ? clean_up(deploy, result) : result;
}

static enum deploy_result try_out(struct deploy *deploy, struct put *put)
{
    uint64_t zxid = 0;

    if (put_send(put, NULL, NULL, &zxid) != ERR_OK) {
        return DEPLOY_FAILED;
    }
    deploy_print_hosts(deploy);
    print_changes(deploy, put);
    if (deploy->json != NULL) {
        OBJECT_ADD(deploy->json, FLAG("dry_run", true));
    }
    return DEPLOY_DONE;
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

static enum deploy_result connect_and_deploy(struct deploy *deploy, struct put *put)
{
    struct ctl *ctl = deploy->ctl;

    if (put_local_kind(put) > WIRE__KIND__KIND_DIR) {
        (void)ctl_fail_because(ctl, ctl->argv[0], ERR_INVALID,
                               "is no directory and no regular file");
        return DEPLOY_FAILED;
    }
    if (!rollout_open(ctl, deploy->argument, /* session */ !ctl->given['n'], FEATURE_DEPLOYS) ||
        !deploy_check_hosts(deploy, /* expects_none */ ctl->given[NO_HOSTS])) {
        return DEPLOY_FAILED;
    }
    if (ctl->given['n']) {
        return try_out(deploy, put);
    }
    catch_signals(ctl);
    enum deploy_result result = take_turn(deploy);
    return result == DEPLOY_DONE ? roll_out(deploy, put) : result;
}

/* ---- the command ---- */

static bool take_options(struct deploy *deploy)
{
    const struct ctl *ctl = deploy->ctl;

    if (ctl->given['m'] && strlen(ctl->value['m']) > NOTE_BYTES_MAX) {
        (void)ctl_usage(ctl, "the text of -m exceeds %u bytes", NOTE_BYTES_MAX);
        return false;
    }
    return ctl_duration(ctl, ctl->value['w'], SECOND_MS, 0, ROLLOUT_WAIT_MS_MAX,
                        &deploy->wait_ms) &&
           (!ctl->given[CANARY] || rollout_parse_hosts(ctl, ctl->value[CANARY], &deploy->canaries));
}

static enum ctl_exit run(struct ctl *ctl)
{
    struct deploy deploy = {.ctl = ctl,
                            .argument = ctl->argv[1],
                            .wait_ms = ROLLOUT_WAIT_MS_MAX,
                            .has_limit = ctl->given['w']};
    const struct put_options options = {.local = ctl->argv[0],
                                        .to = deploy.argument,
                                        .excludes = ctl->list,
                                        .deletes = true,
                                        .keeps_owners = true,
                                        .is_deploy = true};
    struct put *put = NULL;
    enum ctl_exit code = take_options(&deploy) ? CTL_OK : CTL_USAGE;

    if (code == CTL_OK) {
        deploy.json = ctl->json ? json_object() : NULL;
        ctl->json_result = deploy.json;
        enum deploy_result result = DEPLOY_FAILED;
        if (put_open(ctl, &options, &put)) {
            result = connect_and_deploy(&deploy, put);
        }
        code = deploy_print_end(&deploy, result);
    }
    ctl->json_result = NULL;
    json_decref(deploy.json);
    put_close(put);
    rollout_table_done(&deploy.table);
    buffer_done(&deploy.canaries);
    return code;
}

const struct command command_deploy = {
    .name = "deploy",
    .arguments = "FOLDER PATH",
    .summary = "bring a local folder to all hosts, canaries first, or undo it",
    .help = "Make PATH equal to the local FOLDER in one transaction, and wait until the hosts\n"
            "that run 'quorumctl watch -r --exec' on PATH or below it have applied it. If\n"
            "they do not, or after Ctrl-C, restore the former state and wait for that. PATH\n"
            "needs a history. Deploys of one path take turns. The folders of version control\n"
            "systems, such as .git, are left out, and owners are not copied.\n"
            "\n"
            "      --canary HOSTS     try it on these hosts first; HOSTS are names or\n"
            "                         patterns, such as 'web1?,db3'\n"
            "  -w, --wait TIME        give up if one step takes longer (default: never)\n"
            "      --exclude PATTERN  neither copy nor remove these names; may be repeated\n"
            "  -m, --message TEXT     a note for 'quorumctl log'\n"
            "  -n, --dry-run          only show the differences and the hosts\n"
            "      --no-hosts         deploy even if no host watches PATH\n"
            "\n"
            "Exit status: 0 the hosts run this folder, 3 a host refused it, 4 too few hosts\n"
            "have it or somebody else changed PATH, 1 another error, 128+N signal N.\n",
    .options = {{CANARY, "canary", true},
                {'w', "wait", true},
                {EXCLUDE, "exclude", true},
                {'m', "message", true},
                {'n', "dry-run", false},
                {NO_HOSTS, "no-hosts", false}},
    .many = {EXCLUDE},
    .arguments_min = 2,
    .arguments_max = 2,
    .follows_link = true,
    .run = run,
};
