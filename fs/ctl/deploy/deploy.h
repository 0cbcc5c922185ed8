/* SPDX-License-Identifier: Apache-2.0
 *
 * What the files of `quorumctl deploy` share. Unless it says otherwise, each function prints its errors, except those for
 * which plan_is_overruled is true.
 */
#pragma once

#include "fs/ctl/deploy/fleet.h"
#include "fs/ctl/restore/put.h"
#include "fs/ctl/rollout/rollout.h"

enum deploy_result {
    DEPLOY_DONE,
    DEPLOY_PARTIAL, /* kept, although more hosts lack it than the user tolerates */
    DEPLOY_REFUSED,
    DEPLOY_INCOMPLETE,
    DEPLOY_TOO_FEW,    /* --require is not met; an error was printed */
    DEPLOY_SUPERSEDED, /* somebody else has changed the path, or has taken the turn */
    DEPLOY_INTERRUPTED,
    DEPLOY_FAILED, /* an error was printed */
};

/* What the user has asked for. */
struct deploy_options {
    const char *argument;   /* PATH as the user gave it */
    const char *folder;     /* NULL with --at */
    struct moment moment;   /* the value of --at */
    struct buffer canaries; /* patterns as in a RolloutOp; empty: none */
    size_t share_count;
    struct share shares[SHARES_MAX]; /* the stages between the canaries and the rest */
    struct share tolerance;
    struct share required;
    uint64_t bake_ms;
    uint64_t wait_ms; /* the limit of each wait */
    bool has_limit;   /* the user has chosen wait_ms */
    const char *note; /* may be NULL */
    const char *excludes[CTL_LIST_MAX + 1];
    const char *privates[CTL_LIST_MAX + 1];
    bool copies_modes;
    bool allows_empty;
    bool allows_no_hosts;
    bool is_dry_run;
};

struct deploy {
    struct ctl *ctl;
    struct deploy_options *options;
    json_t *json;           /* with --json: the result so far; else NULL */
    struct put *folder;     /* NULL with --at */
    bool has_stages;        /* the replicas know stages */
    uint64_t turn;          /* 0 until the deploy has its turn */
    uint64_t session;       /* the session that last took or renewed the turn */
    uint64_t epoch;         /* its epoch at that time */
    uint64_t base_zxid;     /* the state from before */
    uint64_t own_base_zxid; /* the same, or 0 if the path had changed since that state */
    /* Apart from excluded names, the path is as the deploy has left it, unless it has changed after this entry. */
    uint64_t state_zxid;
    uint64_t change_zxid; /* the deploy's transaction, or 0 if there is none */
    bool is_untested;     /* the path might have a state that only the pin keeps from the hosts */
    bool has_checked_sizes;
    uint32_t stage;       /* from 1; 0 before the first stage, and while going back */
    uint32_t quick_polls; /* of this stage */
    bool is_baking;
    uint64_t until_ms;          /* the end of the bake or of the limit of the wait; 0: none */
    struct rollout_table table; /* the last poll */
    struct fleet fleet;         /* its hosts */
    struct fleet_verdict verdict;
    size_t named_count; /* hosts that the output has named */
};

static inline ProtobufCBinaryData deploy_path(const struct deploy *deploy)
{
    return wire_bytes(deploy->ctl->path.data, deploy->ctl->path.len);
}

static inline uint32_t deploy_stage_count(const struct deploy_options *options)
{
    return (uint32_t)((options->canaries.len != 0) + options->share_count + 1);
}

/* True if the pin keeps the change from some hosts at first. */
static inline bool deploy_holds_back(const struct deploy_options *options)
{
    return deploy_stage_count(options) > 1;
}

static inline bool deploy_is_canary_stage(const struct deploy *deploy)
{
    return deploy->stage == 1 && deploy->options->canaries.len != 0;
}

/* ---- deploy.c ---- */

/* Connects and deploys. The caller sets the first three fields, zeroes the rest, and calls deploy_done afterwards. */
enum deploy_result deploy_run(struct deploy *deploy);
void deploy_done(struct deploy *deploy);

/* ---- deploy_pin.c ---- */

/* Prints the error as the head of this file says, and returns it. */
enum err deploy_report(const struct deploy *deploy, enum err err);

/* Sorts out the error of a step. */
enum deploy_result deploy_result_of(struct deploy *deploy, enum err err);

/* Waits for earlier deploys, and pins the path. */
enum deploy_result deploy_take_turn(struct deploy *deploy);

/* Lets the hosts of deploy->fleet.reach take the present state, and publishes the stage. */
enum err deploy_send_stage(struct deploy *deploy);

/* Makes all hosts that may take the present state report on it. */
enum err deploy_wake_hosts(struct deploy *deploy);

/* Lets all hosts take the present state, and no later one. */
enum err deploy_advance_pin(struct deploy *deploy);

/* If `checks` is set, fails with ERR_SUPERSEDED after the change of somebody else. */
enum err deploy_remove_pin(struct deploy *deploy, bool checks);

/* True if the session that has the turn is still the client's. Only that session sees all hosts. */
bool deploy_has_kept_session(const struct deploy *deploy);

/* Passes the turn to the present session. */
enum err deploy_renew_turn(struct deploy *deploy);

/* ---- deploy_checks.c ---- */

/* Checks that the path has a history that outlasts the bakes, and finds the moment of --at. */
bool deploy_check_history(struct deploy *deploy);

/* Takes stock. Checks that enough hosts are present, and that each canary matches one. */
enum deploy_result deploy_check_hosts(struct deploy *deploy);

/* Refuses to remove all files, and warns of a folder that is too large for a watch. `arg` is the deploy. */
plan_guard deploy_check_content;

/* ---- deploy_changes.c ---- */

/* Moves deploy->state_zxid past the changes of excluded names. Fails with ERR_SUPERSEDED at any other change.
 * Prints no error. */
enum err deploy_catch_up(struct deploy *deploy);

/* True if only changes of excluded names have caused this error of a step. Catches up with them, and counts in *tries. */
bool deploy_may_retry(struct deploy *deploy, enum err err, unsigned *tries);

/* Sets deploy->fleet.change to the transaction `zxid`, or to the present state if that is 0. */
enum err deploy_note_change(struct deploy *deploy, uint64_t zxid);

/* True if the change concerns only excluded names. */
bool deploy_excludes_change(const struct deploy *deploy, const Wire__LoggedChange *change);

/* ---- deploy_earlier.c ---- */

/* Sorts the changes since deploy->base_zxid into those of an unfinished deploy and those of others. Adds the paths that
 * only others have changed to `kept`, in the form of subtree.skipped. Warns of each change of others that cannot be kept.
 * `has_own_key` says that the unfinished deploy is known to have used the key of this one. Prints no error. */
enum err deploy_find_kept(const struct deploy *deploy, bool has_own_key, struct omap *kept);

/* ---- deploy_stages.c ---- */

/* Reads deploy->table, and notes how the hosts are before the change. */
enum err deploy_take_stock(struct deploy *deploy);

/* Gives the hosts that are at work on an earlier change a moment to finish, and takes stock again if that is needed. */
enum err deploy_settle(struct deploy *deploy);

/* Sets deploy->stage and what follows from it. Sends nothing. */
void deploy_begin_stage(struct deploy *deploy, uint32_t number);

/* Takes the deploy's change through all stages, and prints how each has ended. */
enum deploy_result deploy_run_stages(struct deploy *deploy);

/* Waits until all hosts have answered an undo, and prints the result. `zxid` is its transaction, or 0. */
void deploy_wait_back(struct deploy *deploy, uint64_t zxid);

/* For a dry run: sets fleet_host.planned_stage, as if all watched paths changed. */
enum err deploy_plan_stages(struct deploy *deploy);

/* ---- deploy_print.c ---- */

/* Prints a line on standard output, unless --json was given. */
void deploy_say(const struct deploy *deploy, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* These two show the result of deploy_plan_stages. */
void deploy_print_hosts(const struct deploy *deploy);
void deploy_print_plan(const struct deploy *deploy);

/* Shows the differences. `arg` is the deploy, and `zxid` the transaction or 0. */
void deploy_print_changes(void *arg, const struct plan *plan, uint64_t zxid);

/* Says that the path is back, by the transaction `zxid`, or without one if that is 0. */
void deploy_print_undo(const struct deploy *deploy, uint64_t zxid);

/* Shows what `rollout status` would, for a deploy that was not undone. */
void deploy_print_status(const struct deploy *deploy);

/* Shows the stage, the counts and the time left on a terminal. */
void deploy_print_progress(const struct deploy *deploy);

/* Shows how a stage has ended. After the last stage or a failure, names the hosts that lack the state. */
void deploy_print_stage(struct deploy *deploy, enum deploy_result result);

/* The same for the wait after an undo. */
void deploy_print_back(struct deploy *deploy, enum deploy_result result);

/* Prints the reason of a failure, or the JSON object. Returns the exit code. */
enum ctl_exit deploy_print_end(const struct deploy *deploy, enum deploy_result result);
