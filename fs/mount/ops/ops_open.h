/* SPDX-License-Identifier: Apache-2.0
 *
 * The steps of an OPEN that ops_open.c leaves to other files. Private to ops_open*.c.
 */
#pragma once

#include "fs/mount/nodes/version.h"
#include "fs/mount/ops/ops.h"

struct open_task {
    struct task task;
    uint64_t nodeid;
    uint64_t mark;                        /* mount->change_count when the request came */
    uint64_t began_ns;                    /* CLOCK_MONOTONIC */
    void (*permitted)(struct task *task); /* after open_check_access */
};

/* ---- ops_open_access.c ---- */

/* Calls `then`, or fails the task if the caller is a squashed root that may not open the file. Asks a replica first if the
 * mount cannot decide that; its error fails the task too. */
void open_check_access(struct open_task *open, void (*then)(struct task *task));

/* True if the file's mode denies this open, although the kernel has allowed it by an older mode. That happens if the
 * mode changes during the request. It also happens beside a writer, because the kernel ignores the attributes that a write overtakes. */
bool open_is_shut_out(const struct open_task *open);

/* ---- ops_open_sharing.c ---- */

/* True if the open should pause before it fetches the content. */
bool open_must_wait(const struct open_task *open);

enum open_sharing {
    OPEN_PROCEEDS,
    OPEN_WAITS,      /* it should pause and start over */
    OPEN_IS_RETRIED, /* the task has ended with ESTALE */
};

/* Decides whether the open joins the kinode that it has reached. May move that kinode on to the current content. */
enum open_sharing open_share(struct open_task *open, struct kinode *kinode);

/* ---- ops_open_file.c ---- */

/* open_needs_content is true if the open file needs the committed content. open_has_content is true if it does not,
 * or if the mount has that content. */
bool open_needs_content(const struct task *task);
bool open_has_content(const struct task *task);

/* Creates the open file, replies and ends the task. `replaced` is the version that a reader has fetched while the file
 * was replaced, or NULL. */
void open_finish(struct open_task *open, struct kinode *kinode, const struct version *replaced);
