/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl restore --at: restores a file or directory from its history, in one transaction.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

/* Runs the command with the arguments PATH [TO]. Reads the options --at, -n (dry run), -r (replace) and -f
 * (force). */
enum ctl_exit restore_past(struct ctl *ctl);

/* The parameters of restore_past_path, through which other quorumctl commands start a restore. */
struct restore_request {
    const char *path;    /* path in the tree */
    uint64_t at_zxid;    /* the state to restore */
    const char *program; /* program name that the history records for the restore */
    /* Called after each read of the current state. If it returns false, nothing is restored. */
    bool (*may_restore)(struct ctl *ctl, void *arg);
    void *arg;
    uint64_t zxid; /* set to the zxid of the transaction, or to 0 if none was applied */
};

/* Restores a path in place, using the session that is already open. Prints only errors. */
enum ctl_exit restore_past_path(struct ctl *ctl, struct restore_request *request);
