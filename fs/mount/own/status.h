/* SPDX-License-Identifier: Apache-2.0
 *
 * The texts of `.quorumfs/status` and `.quorumfs/members`. Each function replies to the OPEN with own_reply_text.
 */
#pragma once

#include "fs/mount/tasks/task.h"

/* Answers from memory, so it works in any state of the ensemble. */
void status_text(struct task *task);

/* Asks the replica. */
void members_text(struct task *task);

/* Counts the files with content that no replica has yet. */
uint64_t status_unpublished(const struct mount *mount);
