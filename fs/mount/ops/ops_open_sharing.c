/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps an open from disturbing the other programs that use its file, and from seeing their unfinished work.
 *
 * A reader waits briefly while the content is being written. All programs then share the file's current kernel inode
 * (kinode). There are three exceptions, in which the kernel is made to retry and gets another kinode: the kinode is old,
 * O_TRUNC would hit readers, or a reader would see a file that was just emptied. If the path ends in a bind mount, the
 * retry reaches the same kinode. The open then waits briefly for the other programs to close the file, and otherwise
 * behaves as on a local disk.
 *
 * A reader waits until half a second after the first write of a replacement, and then reads what is there. The writer's
 * own process does not wait. An open through /proc/PID/fd, or from a pid namespace that the mount cannot see, is
 * treated like one through a bind mount.
 */
#include "fs/mount/ops/ops_open.h"

#include "common/base/clock.h"
#include "fs/mount/files/recognized.h"
#include "fs/mount/inject/inject.h"
#include "fs/mount/publish/reader.h"
#include "fs/mount/publish/unfinished.h"
#include "fs/mount/tasks/path_check.h"

static bool may_wait(const struct open_task *open)
{
    return (clock_monotonic_ns() - open->began_ns) / 1000000 < READER_WAIT_MS_MAX;
}

bool open_must_wait(const struct open_task *open)
{
    const struct task *task = &open->task;
    if (handle_may_change(task->fi.flags)) {
        return false;
    }
    /* An injection might open the file for writing, which would make execve(2) fail with ETXTBSY. So execve(2) waits for
     * that injection. */
    bool is_busy = handle_executes(task->fi.flags) && inject_will_open(task->mount, task->inode);
    return (is_busy || unfinished_is_awaited(task->mount, task->inode)) && may_wait(open);
}

/* True if the open can use the kinode that it has reached, and disturbs no other program. */
static bool suits(const struct open_task *open, const struct kinode *kinode)
{
    const struct task *task = &open->task;
    enum purpose purpose = ops_open_purpose(task);
    bool is_free = !kinode_is_reserved_otherwise(task->mount, kinode, purpose);
    switch (purpose) {
    case FOR_ANYTHING:
        break;
    case FOR_READING:
        return is_free &&
               (kinode->opens == 0 ||
                (kinode_is_current(kinode) && !reader_needs_old(task->inode, open->began_ns) &&
                 !handle_has_failed_truncation(task->inode, kinode)));
    case FOR_REPLACING:
        /* Readers have nothing to lose if the file is empty. */
        return is_free && kinode_is_current(kinode) &&
               (kinode->readers == 0 || publish_length(task->inode, NULL) == 0);
    }
    return kinode_is_current(kinode);
}

/* Handles an open that has reached an unsuitable kinode. */
static enum open_sharing avoid_kinode(struct open_task *open, struct kinode *kinode)
{
    struct task *task = &open->task;
    enum purpose purpose = ops_open_purpose(task);
    pid_t tid = ops_tid(task);
    if (recognized_serves_nfs(kinode, tid)) {
        readers_move_on(task->mount, task->inode, kinode);
        return OPEN_PROCEEDS;
    }
    enum second_try second_try = path_check_second_try(task);
    if (second_try == SECOND_TRY_IMPOSSIBLE) {
        return OPEN_PROCEEDS;
    }
    /* All writers share one kinode, so a retry would lead a writer back to it. */
    bool is_for_writers = purpose != FOR_READING && kinode->writers > 0;
    if (!is_for_writers && second_try == SECOND_TRY_LEFT) {
        retry_ask(task, purpose);
        return OPEN_IS_RETRIED;
    }
    /* A reader can use this kinode if the open has been retried with a new lookup. That lookup chose the kinode while
     * it was current, so its version is no older than this open(2). */
    if (purpose == FOR_READING && second_try == SECOND_TRY_LOOKED_UP && kinode->writers == 0) {
        return OPEN_PROCEEDS;
    }
    if (may_wait(open) && handle_users_may_leave(task->mount, task->inode, kinode, tid)) {
        return OPEN_WAITS;
    }
    /* Otherwise a program that keeps the file open would hide all changes from programs that open it later. */
    if (!reader_needs_old(task->inode, open->began_ns)) {
        readers_move_on(task->mount, task->inode, kinode);
    }
    return OPEN_PROCEEDS;
}

/* True if another program on this host was already replacing the content when the open began, and is halfway done. */
static bool is_half_written(const struct open_task *open)
{
    const struct task *task = &open->task;
    return publish_replaces_since_ns(task->inode) <= open->began_ns &&
           reader_may_keep(task->mount, task->inode) &&
           reader_must_wait(task->inode, ops_tid(task));
}

enum open_sharing open_share(struct open_task *open, struct kinode *kinode)
{
    if (!handle_may_change(open->task.fi.flags) && is_half_written(open) && may_wait(open)) {
        return OPEN_WAITS;
    }
    if (kinode_is_temporary(open->nodeid) || suits(open, kinode)) {
        return OPEN_PROCEEDS;
    }
    return avoid_kinode(open, kinode);
}
