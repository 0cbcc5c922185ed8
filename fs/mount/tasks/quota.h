/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that a quota has room for unpublished writes, so that write(2) itself fails with EDQUOT. Otherwise only
 * close(2) would fail, and shells ignore its errors. Nothing is reserved: other writers may use the room first.
 *
 * Only a replica knows the usage. The mount asks when a patch first makes the file longer, and again before it refuses
 * a write. It never asks in a tree without quotas.
 */
#pragma once

#include "fs/mount/nodes/inode.h"
#include "fs/mount/tasks/task.h"

/* True while no replica has confirmed room for this length. If it is still true after quota_ask, the quota is full. */
bool quota_may_be_full(struct mount *mount, const struct inode *inode, uint64_t length);

/* Asks a replica how much room task->inode has. The loop calls `known` later, even if no replica answered; the room
 * is then unlimited. A signal fails the task. */
void quota_ask(struct task *task, void (*known)(struct task *task));
