/* SPDX-License-Identifier: Apache-2.0
 *
 * Invariant: pages are dropped again only while no request of their file waits with pages. That invalidation would let the
 * request go on, whose pages would need the next one, and so the holder would never stop.
 */
#include "fs/mount/locks/doubt.h"

#include "fs/mount/locks/lease.h"
#include "fs/mount/tasks/task_queue.h"

static struct doubts *doubts_of(const struct mount *mount)
{
    return &mount->lease->doubts;
}

bool doubt_covers(const struct mount *mount, const struct handle *handle)
{
    return handle != NULL && lease_covers(handle) && !handle->dead &&
           !mount_status(mount).lease_valid;
}

bool doubt_covers_inode(const struct mount *mount, const struct inode *inode)
{
    const struct handle *handle = doubts_of(mount)->has_begun ? inode->handles : NULL;
    while (handle != NULL && !doubt_covers(mount, handle)) {
        handle = handle->next;
    }
    return handle != NULL;
}

void doubt_await(struct task *task, bool holds_pages, void (*then)(struct task *task))
{
    if (!doubt_covers(task->mount, task->handle)) {
        then(task);
        return;
    }
    if (mount_is_without_leader(task->mount)) {
        task_fail(task, ERR_TIMEOUT);
        return;
    }
    task->then = then;
    task->waits_with_pages = holds_pages;
    task_limit_wait(task);
    task_queue_join(&doubts_of(task->mount)->queue, task);
}

void doubt_note_pages(const struct mount *mount, const struct inode *inode)
{
    struct handle *handle = doubts_of(mount)->has_begun ? inode->handles : NULL;
    for (; handle != NULL; handle = handle->next) {
        handle->has_new_pages = true;
    }
}

static void resume_tasks(struct mount *mount)
{
    struct task *ready = NULL;
    struct task *next = NULL;
    for (struct task *task = doubts_of(mount)->queue; task != NULL; task = next) {
        next = task->queue_next;
        if (task->waits_with_pages && order_inode_waits(mount, task->handle->nodeid)) {
            doubt_note_pages(mount, task->inode);
        } else if (doubt_covers(mount, task->handle)) {
            continue;
        }
        task->deadline_ms = 0;
        task_queue_join(&ready, task);
    }
    task_queue_resume(&ready);
}

static bool has_waiting_pages(const struct mount *mount, uint64_t nodeid)
{
    const struct task *task = doubts_of(mount)->queue;
    while (task != NULL && !(task->waits_with_pages && task->handle->nodeid == nodeid)) {
        task = task->queue_next;
    }
    return task != NULL;
}

/* Returns true if a file is in doubt. */
static bool drop_pages(struct mount *mount)
{
    bool has_begun = doubts_of(mount)->has_begun;
    bool has_doubt = false;
    for (struct handle *handle = mount->handles; handle != NULL; handle = handle->all_next) {
        if (!doubt_covers(mount, handle)) {
            continue;
        }
        has_doubt = true;
        if (!has_begun || (handle->has_new_pages && !has_waiting_pages(mount, handle->nodeid))) {
            handle->has_new_pages = false;
            order_inode(mount, handle->nodeid, false /* attr_only */);
        }
    }
    return has_doubt;
}

void doubt_follow(struct mount *mount)
{
    struct doubts *doubts = doubts_of(mount);
    doubts->has_begun = !mount_status(mount).lease_valid && drop_pages(mount);
    resume_tasks(mount);
}
