/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks the quota before a file grows.
 *
 * Invariant: events and answers arrive in a single ordered stream. So an answer's usage and inode->attr are consistent
 * when the answer is handled: both reflect the same length of the file.
 */
#include "fs/mount/tasks/quota.h"

#include <sys/param.h>

#include "fs/mount/publish/publish.h"

bool quota_may_be_full(struct mount *mount, const struct inode *inode, uint64_t length)
{
    if (length <= inode->attr.data_bytes || length <= inode->quota_length || inode->gone) {
        return false;
    }
    return mount_status(mount).quotas && !mount_is_without_replica(mount);
}

static uint64_t add_saturating(uint64_t a, uint64_t b)
{
    return b < UINT64_MAX - a ? a + b : UINT64_MAX;
}

/* Returns UINT64_MAX if no quota limits the bytes. */
static uint64_t room_of(const Wire__Quota *quota)
{
    uint64_t outer = quota->has_outer ? quota->outer_bytes_left : UINT64_MAX;
    if (quota->bytes_max == 0) {
        return outer;
    }
    return MIN(outer, quota->bytes_max - MIN(quota->bytes, quota->bytes_max));
}

static void answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    struct inode *inode = task->inode;
    if (err == ERR_CANCELED) {
        task_fail(task, err);
        return;
    }
    uint64_t left = err == ERR_OK && answer->quota != NULL ? room_of(answer->quota) : UINT64_MAX;
    inode->quota_length = UINT64_MAX;
    if (left != UINT64_MAX) {
        /* Add the space that other files will free, because those files might be published before this file. */
        left = add_saturating(left, publish_bytes_freed(task->mount, inode));
        inode->quota_length = add_saturating(inode->attr.data_bytes, left);
    }
    task->then(task);
}

void quota_ask(struct task *task, void (*known)(struct task *task))
{
    task->then = known;
    task_call(task, REQUEST_STATFS(AT_INO(task->inode->ino)), answered);
}
