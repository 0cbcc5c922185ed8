/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl restore --at: restores a file or directory from its history, in one transaction.
 *
 * Renamed nodes get their old names, and all nodes their old kinds. A directory stays if it contains an ephemeral node or a
 * directory with a history setting.
 *
 * A name that has a file before and after is never free in between, so ZooKeeper clients see an edit. If another directory
 * has taken the path above such a file, it stays, and the files move back into it. Clients get NodeDeleted instead if a
 * quota has no room for both files or forbids that move, if one of the two directories holds nodes that the history does not
 * cover, or if a user other than root does not own both.
 *
 * Versions and sequence numbers continue from their highest values. If the path was removed and created again, the restore
 * looks for those in about ten of the newer nodes.
 */
#pragma once

#include "common/base/omap.h"
#include "fs/ctl/copy/plan/plan.h"
#include "fs/ctl/core/moment.h"

/* The options of `quorumctl restore`. */
struct restore_options {
    struct moment at;
    const char *into;
    bool only_missing;
    bool is_dry_run;
    bool is_forced;
    bool replaces;
};

/* Runs the command with the arguments PATH [TO]. */
enum ctl_exit restore_past(struct ctl *ctl, const struct restore_options *options);

/* The parameters of restore_past_path, through which other quorumctl commands start a restore. */
struct restore_request {
    const char *path; /* path in the tree */
    uint64_t at_zxid; /* the state to restore */
    struct plan_options options;
    Wire__CheckOp *condition; /* see struct plan; may be NULL */
    const struct omap *kept;  /* the paths that stay as they are (subtree.skipped); may be NULL */
    const char *const *excludes;      /* more of them (subtree.excludes); may be NULL */
    const char *const *past_excludes; /* if not NULL, these replace `excludes` in the past state */
    bool may_remove;    /* if the path did not exist at at_zxid, remove it instead of failing */
    bool keeps_secrets; /* see SECRETS_STAY */
    bool wants_whole;   /* see restore_parts_replace */
    bool is_dry_run;
    bool shows_modes;  /* see struct plan */
    bool keeps_closed; /* the same */
    uint64_t
        base_zxid;     /* if not 0, a dry run compares with this state instead of the current one */
    plan_guard *guard; /* may be NULL; called after each read of the current state */
    plan_review *review; /* may be NULL; called after each plan, also in a dry run */
    /* May be NULL. Called after a success, with the plan and the value of `zxid`. */
    void (*done)(void *arg, const struct plan *plan, uint64_t zxid);
    void *arg;     /* for these three functions */
    uint64_t zxid; /* set to the zxid of the transaction, or to 0 if none was applied */
    enum err err;  /* set to the error of the plan or its transaction */
};

/* Restores a path in place, using the session that is already open. Prints only errors, as plan_fail does. */
enum ctl_exit restore_past_path(struct ctl *ctl, struct restore_request *request);
