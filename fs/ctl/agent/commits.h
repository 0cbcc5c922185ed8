/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps struct agent_commits in the file `commits` of the agent's `state`. The agent only compares those hashes, so a lost
 * or corrupt file only makes it judge one rollback like any other change.
 */
#pragma once

#include "fs/ctl/agent/machine/agent.h"
#include "fs/ctl/core/ctl.h"

struct commits_file {
    char path[PATH_MAX]; /* "" without a `state` */
    struct agent_commits commits;
};

/* `directory` may be NULL. */
void commits_load(struct commits_file *file, const char *directory);

/* Writes the file on another thread, if the commits have changed. */
void commits_save(struct commits_file *file, struct ctl *ctl, struct agent_commits commits);
