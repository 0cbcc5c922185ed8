/* SPDX-License-Identifier: Apache-2.0
 *
 * Saves the host's values with which its last two versions were healthy, in the agent's private directory.
 *
 * A rollback renders its templates again, so that it keeps a rotated secret. But the file `values` may have become wrong
 * meanwhile, and that must not leave the host on a harmful version. So a rollback tries these in turn:
 *
 *     1. the file as it is now
 *     2. the values of the version that the host runs
 *     3. the values with which the host has last run the rollback's own version, unless it has rotated them since
 */
#pragma once

#include "fs/ctl/agent/install/render.h"
#include "fs/ctl/agent/install/workdir.h"
#include "fs/ctl/agent/machine/agent.h"

#define PROVEN_VALUES_MAX 2u

/* The tries of one rollback. Starts zeroed. */
struct proven_values {
    uint64_t content;                           /* of the rollback's version, or 0 */
    struct host_values list[PROVEN_VALUES_MAX]; /* they differ from the file, and from each other */
    size_t count;
    size_t tried;        /* the current try has list[tried - 1], or the file if this is 0 */
    bool is_file_proven; /* the host has been healthy with the file as it is */
};

/* Saves the values of the version `content`, which is about to be committed, and removes those that no rollback needs any
 * more. Does nothing else if they were not read, or are not healthy. Blocks. On failure, returns false and sets errno. */
bool proven_values_save(struct workdir *workdir, struct agent_commits commits, uint64_t content,
                        const struct host_values *values, bool is_healthy);

/* Removes all saved values. Blocks. */
void proven_values_forget(struct workdir *workdir);

/* Begins the tries of a rollback to `content`, for which the host's file has given `file`. Blocks. */
void proven_values_load(struct proven_values *proven, struct workdir *workdir,
                        struct agent_commits commits, uint64_t content,
                        const struct host_values *file);

/* Ends the tries, and zeroes the struct. */
void proven_values_done(struct proven_values *proven);
