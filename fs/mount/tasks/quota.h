/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that a quota has room for unpublished writes, so that write(2) itself fails with EDQUOT. Otherwise only
 * close(2) would fail, and shells ignore its errors. Nothing is reserved, so other writers might use the room first.
 * The replicas then store the accepted bytes all the same, up to twice the quota (WriteOp.is_accepted).
 *
 * Only a replica knows the usage. The mount requests the usage when an unpublished write first makes the file longer,
 * and again before it refuses a write. In a tree without quotas it sends no such requests.
 */
#pragma once

#include "fs/mount/nodes/inode.h"
#include "fs/mount/tasks/task.h"

/* True if the quota might lack room for a file of `length` bytes. The caller then calls quota_ask and tests again. A
 * second true result means that the quota is full. */
bool quota_may_be_full(struct mount *mount, const struct inode *inode, uint64_t length);

/* Asks a replica how much room the quota leaves for task->inode to grow. The event loop calls `known` afterwards. If no
 * replica answers, `known` is still called and no limit applies. A signal fails the task. */
void quota_ask(struct task *task, void (*known)(struct task *task));
