/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl restore --at: restores a file or directory from its history, in one transaction.
 */
#pragma once

#include "fs/ctl/ctl.h"

/* Runs the command with the arguments PATH [TO]. Reads the options --at, -n (dry run) and -r (replace). */
enum ctl_exit restore_past(struct ctl *ctl);

/* A restore that another command makes. */
struct restore_request {
    const char *path;    /* in the tree */
    uint64_t at_zxid;    /* the state to restore */
    const char *program; /* the history shows this as the writer */
    /* Called each time that today's state has been read. False: nothing is restored. */
    bool (*may_restore)(struct ctl *ctl, void *arg);
    void *arg;
    uint64_t zxid; /* result: zxid of the transaction; 0: none was applied */
};

/* Restores a path in place, over the open session. Prints nothing but errors. */
enum ctl_exit restore_past_path(struct ctl *ctl, struct restore_request *request);
