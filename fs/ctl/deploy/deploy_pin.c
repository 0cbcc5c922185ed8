/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes, widens and removes the pin of a deploy. The invariants are in deploy.c.
 */
#include <pwd.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "fs/ctl/deploy/deploy.h"

enum err deploy_report(const struct deploy *deploy, enum err err)
{
    if (err != ERR_OK && !plan_is_overruled(err)) {
        ctl_progress_end();
        (void)ctl_fail(deploy->ctl, deploy->options->argument, err);
    }
    return err;
}

enum deploy_result deploy_result_of(struct deploy *deploy, enum err err)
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

/* ---- the session ---- */

static void note_session(struct deploy *deploy)
{
    struct client_status status;

    client_status(deploy->ctl->client, &status);
    deploy->session = status.session;
    deploy->epoch = status.epoch;
}

/* Without a leader, a client reads unattached. */
bool deploy_has_kept_session(const struct deploy *deploy)
{
    struct client_status status;

    client_status(deploy->ctl->client, &status);
    return status.is_attached && status.session == deploy->session && status.epoch == deploy->epoch;
}

/* ---- operations ---- */

/* The patterns of the hosts that get a change at once. */
static ProtobufCBinaryData first_hosts(const struct deploy *deploy)
{
    const struct deploy_options *options = deploy->options;

    if (options->canaries.len != 0) {
        return wire_bytes(options->canaries.data, options->canaries.len);
    }
    return wire_text(options->share_count != 0 ? PIN_NOBODY : "*");
}

/* Fills in *stage, and returns it if the replicas know stages. Once the pin has advanced, it needs no rank. */
static Wire__Stage *describe_stage(struct deploy *deploy, Wire__Stage *stage)
{
    struct fleet_reach *reach = &deploy->fleet.reach;
    uint64_t now_ms = clock_monotonic_ms();

    *stage = *WIRE(Stage, stage, .number = deploy->stage,
                   .count = deploy_stage_count(deploy->options), .is_baking = deploy->is_baking,
                   .left_ms = deploy->until_ms > now_ms ? deploy->until_ms - now_ms : 0);
    if (!reach->is_all) {
        stage->rank = reach->rank;
        stage->scouts = reach->scouts;
        stage->n_scouts = reach->scout_count;
    }
    return deploy->has_stages ? stage : NULL;
}

/* Sends an operation under the deploy's turn. The turn outlasts a lost session, unless another deploy takes it. */
static enum err send_pin(struct deploy *deploy, Wire__RolloutOp op, bool checks)
{
    struct ctl *ctl = deploy->ctl;
    enum err err = ERR_OK;
    unsigned tries = 1;

    op.at = AT_TARGET(ctl);
    op.turn = deploy->turn;
    do {
        op.change_zxid = checks ? deploy->state_zxid : 0;
        err =
            ctl->interrupted ? ERR_CANCELED : ctl_ask(ctl, REQUEST_OP(ROLLOUT, rollout, &op), NULL);
    } while (err == ERR_SESSION_EXPIRED || deploy_may_retry(deploy, err, &tries));
    if (err == ERR_OK) {
        note_session(deploy);
    }
    return deploy_report(deploy, err);
}

static enum err send_stage(struct deploy *deploy, bool checks)
{
    Wire__Stage stage;

    return send_pin(deploy,
                    *WIRE(RolloutOp, rollout_op, .only = first_hosts(deploy),
                          .stage = describe_stage(deploy, &stage)),
                    checks);
}

enum err deploy_send_stage(struct deploy *deploy)
{
    return send_stage(deploy, /* checks */ true);
}

enum err deploy_renew_turn(struct deploy *deploy)
{
    return send_stage(deploy, /* checks */ false);
}

/* An operation without a stage concerns all hosts. */
enum err deploy_wake_hosts(struct deploy *deploy)
{
    return send_pin(deploy, *WIRE(RolloutOp, rollout_op, .only = first_hosts(deploy)),
                    /* checks */ false);
}

enum err deploy_advance_pin(struct deploy *deploy)
{
    Wire__Stage stage;
    enum err err = send_pin(deploy,
                            *WIRE(RolloutOp, rollout_op, .only = first_hosts(deploy),
                                  .advances = true, .stage = describe_stage(deploy, &stage)),
                            /* checks */ true);

    if (err == ERR_OK) {
        deploy->is_untested = false;
        deploy->fleet.reach.all_zxid = deploy->state_zxid;
    }
    return err;
}

enum err deploy_remove_pin(struct deploy *deploy, bool checks)
{
    enum err err = send_pin(deploy, *WIRE(RolloutOp, rollout_op, ), checks);

    if (err == ERR_OK) {
        deploy->turn = 0;
    }
    return err;
}

/* ---- the turn ---- */

/* Formats "USER@HOST (pid N)" and the text of -m. */
static ProtobufCBinaryData name_deployer(const char *note, char text[static DEPLOYER_BYTES_MAX])
{
    const struct passwd *user = getpwuid(geteuid());
    char host[HOST_NAME_MAX + 1] = "";
    char uid[16];

    (void)gethostname(host, sizeof host - 1);
    (void)snprintf(uid, sizeof uid, "%u", (unsigned)geteuid());
    (void)snprintf(text, DEPLOYER_BYTES_MAX, "%.64s@%s (pid %ld%s%s)",
                   user != NULL ? user->pw_name : uid, host, (long)getpid(),
                   note != NULL ? ": " : "", note != NULL ? note : "");
    return wire_text(text);
}

enum deploy_result deploy_take_turn(struct deploy *deploy)
{
    const struct deploy_options *options = deploy->options;
    struct ctl *ctl = deploy->ctl;
    char deployer[DEPLOYER_BYTES_MAX];
    Wire__Stage stage;
    Wire__RolloutOp *op =
        WIRE(RolloutOp, rollout_op, .at = AT_TARGET(ctl), .only = first_hosts(deploy),
             .deployer = name_deployer(options->note, deployer),
             .stage = describe_stage(deploy, &stage));
    enum err err = rollout_change_pin(ctl, op, options->wait_ms, &deploy->turn);

    note_session(deploy);
    deploy->fleet.turn = deploy->turn;
    deploy->state_zxid = deploy->turn;
    deploy->is_untested = true; /* until the state of the pin is known */
    if (err == ERR_PINNED) {
        (void)ctl_fail_because(ctl, options->argument, err,
                               "hosts are pinned at, above or below this path; 'quorumctl rollout "
                               "status' shows the pin, and 'quorumctl rollout all' ends it");
    } else if (err != ERR_OK && err != ERR_CANCELED) {
        (void)rollout_pin_failed(ctl, options->argument, err);
    }
    return err == ERR_BUSY ? DEPLOY_INCOMPLETE : deploy_result_of(deploy, err);
}
