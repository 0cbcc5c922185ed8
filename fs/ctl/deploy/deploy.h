/* SPDX-License-Identifier: Apache-2.0
 *
 * The driver of `quorumctl deploy`. Its files do the I/O; machine.h decides.
 */
#pragma once

#include "fs/ctl/deploy/machine.h"
#include "fs/ctl/restore/put.h"
#include "fs/ctl/rollout/rollout.h"

/* The options of the deploy. */
struct deploy_options {
    const char *argument; /* PATH as the user gave it */
    const char *local;    /* NULL with --at */
    struct moment moment; /* the value of --at */
    struct deploy_policy policy;
    const char *note; /* may be NULL */
    const char *excludes[CTL_LIST_MAX + 1];
    const char *privates[CTL_LIST_MAX + 1];
    bool copies_modes;
    bool allows_empty;
    bool is_dry_run;
    bool shows_diff;
};

struct deploy {
    struct ctl *ctl;
    struct deploy_options *options;
    json_t *json;      /* with --json: the result so far; else NULL */
    struct put *local; /* NULL with --at */
    struct machine machine;
    uint64_t session;      /* the session that last took or renewed the lock */
    uint64_t own_pin_zxid; /* the version that an earlier deploy with our key has pinned, or 0 */
    bool is_base_current;  /* the path had the pinned version until the deploy's change */
    bool has_checked_sizes;
    bool has_diff_failed;
    bool has_printed_error;     /* of the last action */
    struct rollout_table table; /* the last poll */
    size_t named_count;         /* hosts that the output has named */
};

static inline ProtobufCBinaryData deploy_path(const struct deploy *deploy)
{
    return wire_bytes(deploy->ctl->path.data, deploy->ctl->path.len);
}

/* ---- deploy.c ---- */

/* Connects and deploys. The caller sets the first three fields, zeroes the rest, and calls deploy_done afterwards. */
enum deploy_result deploy_run(struct deploy *deploy);
void deploy_done(struct deploy *deploy);

/* ---- deploy_lock.c ---- */

/* Waits for earlier deploys, or aborts one, and pins the path. deploy->table must be recent. Prints its errors. */
enum deploy_result deploy_lock(struct deploy *deploy, uint64_t *out_lock_zxid);

/* ---- deploy_write.c ---- */

/* DO_CHANGE, DO_ROLL_BACK and DO_CLEAR, without fleet.change. *out_zxid must be 0, and becomes the transaction. */
enum err deploy_change(struct deploy *deploy, uint64_t *out_zxid);
enum err deploy_roll_back(struct deploy *deploy, uint64_t *out_zxid);
enum err deploy_clear(struct deploy *deploy, uint64_t *out_zxid);

/* ---- deploy_checks.c ---- */

/* Checks that the path has a history that outlasts the bakes, and finds the moment of --at. Prints its errors. */
bool deploy_check_history(struct deploy *deploy);

/* Refuses to remove all files, and warns of a directory that is too large for a watch. `arg` is the deploy. */
plan_guard deploy_check_content;

/* ---- deploy_templates.c ---- */

/* Warns of the mistakes in the planned version that fail it on every host that renders it. */
void deploy_warn_of_templates(const struct plan *plan);

/* ---- deploy_diff.c ---- */

/* Prints the lines that the plan changes, except those of private files. Returns false after it has printed an error. */
bool deploy_print_diff(const struct plan *plan);

/* ---- deploy_changes.c ---- */

/* Moves deploy->machine.state_zxid past the changes of excluded names. Fails with ERR_SUPERSEDED at any other change.
 * Prints no error. */
enum err deploy_catch_up(struct deploy *deploy);

/* True if only changes of excluded names have caused this error of a step. Catches up with them, and counts in *tries. */
bool deploy_may_retry(struct deploy *deploy, enum err err, unsigned *tries);

/* Sets deploy->machine.fleet.change to the transaction `zxid`, or to the present state if that is 0. */
enum err deploy_note_change(struct deploy *deploy, uint64_t zxid);

/* True if the change concerns only excluded names. */
bool deploy_excludes_change(const struct deploy *deploy, const Wire__LoggedChange *change);

/* ---- deploy_earlier.c ---- */

/* Sorts the changes since deploy->machine.base_zxid into those of an unfinished deploy and those of others. Adds the paths that
 * only others have changed to `kept`, in the form of subtree.skipped. Warns of each change of others that cannot be kept.
 * `sees_deploys` says that the history shows this key which change the unfinished deploy has made. Prints no error. */
enum err deploy_find_kept(const struct deploy *deploy, bool sees_deploys, struct omap *kept);

/* ---- deploy_hosts.c ---- */

/* Adds the paths and hosts of the last look to a JSON object. */
void deploy_add_fleet(const struct deploy *deploy, json_t *object);

/* Returns the escaped name, or "-" if it is hidden. */
const char *deploy_host_name(const struct fleet_host *host);

/* Shows the result of policy_plan. */
void deploy_print_hosts(const struct deploy *deploy);

/* Names the hosts that lack the version or are not healthy, the worst first. */
void deploy_print_exceptions(struct deploy *deploy);

/* Warns of edited hosts, and of hosts whose health a bake cannot see. */
void deploy_warn_of_hosts(const struct deploy *deploy);

/* Prints why policy_check_hosts has returned this result. */
void deploy_print_missing(const struct deploy *deploy, enum deploy_result result);

/* ---- deploy_print.c ---- */

/* For machine.tell. `arg` is the deploy. */
void deploy_print_news(void *arg, enum machine_news news);

/* Shows the stages of policy_plan. */
void deploy_print_plan(const struct deploy *deploy);

/* Shows the differences. `arg` is the deploy, and `zxid` the transaction or 0. */
void deploy_print_changes(void *arg, const struct plan *plan, uint64_t zxid);

/* Prints the reason of a failure, or the JSON object. Returns the exit code. */
enum ctl_exit deploy_print_end(const struct deploy *deploy, enum deploy_result result);
