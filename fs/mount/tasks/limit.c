/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of limit.h. They are evaluated only for exits and after a long wait, so other calls pay nothing for them.
 */
#include "fs/mount/tasks/limit.h"

/* True if the task waits for something that the outage withholds. A replica without a leader still answers most reads. */
static bool is_held_up(const struct task *task)
{
    struct mount *mount = task->mount;
    if (task->req == NULL || task_is_replying(task)) {
        return false;
    }
    if (task->fetch.fetch != NULL && task->outlasts_outage) {
        return false; /* An error would kill a program that maps the file. */
    }
    if (task->fetch.fetch != NULL || (task->call != NULL && !task->needs_leader)) {
        return mount_status(mount).replica == 0 ||
               uv_now(mount->loop) - task->asked_ms >= mount->options->timeo_ms;
    }
    return task->call != NULL || task->deadline_ms != 0 || task->hooks.give_up != NULL;
}

static bool is_in_lock_dir(const struct task *task)
{
    const struct inode *inode = task->dir != NULL ? task->dir : task->inode;
    for (unsigned depth = 0; inode != NULL && depth < INODE_DEPTH_MAX; depth++) {
        if (wire_lifetime(&inode->attr) == WIRE__LIFETIME__LIFETIME_LOCK) {
            return true;
        }
        inode = inode_parent(task->mount, inode);
    }
    return false;
}

static bool is_try_for_lock(struct task *task)
{
    struct mount *mount = task->mount;
    if (task->has_no_deadline || task->is_of_job || !is_in_lock_dir(task)) {
        return false;
    }
    task->is_of_job = mount->tasks->is_in_job(mount, fuse_req_ctx(task->req)->pid);
    return !task->is_of_job;
}

/* The kernel locks a directory while one of its names or its attributes are changed. */
static bool blocks_mirror(const struct task *task)
{
    bool is_on_dir = task->inode != NULL && task->inode->attr.kind == WIRE__KIND__KIND_DIR;
    return task->mount->options->mirror != NULL && (task->dir != NULL || is_on_dir);
}

static bool is_reached(struct task *task)
{
    if (!is_held_up(task)) {
        return false;
    }
    mount_look_for_shutdown(task->mount);
    return !mount_waits(task->mount) || task->gives_up || task->is_hurried || blocks_mirror(task) ||
           is_try_for_lock(task);
}

/* The kernel marks the other threads of a normal exit as signalled, so only the exit code tells. */
void limit_note_exit(struct task *task)
{
    pid_t tid = fuse_req_ctx(task->req)->pid;
    if (!process_is_ending(tid)) {
        return;
    }
    task->is_normal_exit =
        mount_waits(task->mount) && !task->mount->is_shutdown && !process_is_killed(tid);
    task->is_hurried = !task->is_normal_exit;
}

/* With a leader, a close waits that long only for room, or for a large publish, whose progress extends the deadline. */
static void limit_closes_in_shutdown(struct mount *mount)
{
    for (struct task *task = mount->tasks->first; task != NULL; task = task->next) {
        if (task->publish.publish == NULL || !task->publish.is_close || task->is_hurried ||
            uv_now(mount->loop) - task->asked_ms < mount->options->timeo_ms) {
            continue;
        }
        mount_look_for_shutdown(mount);
        if (mount->is_shutdown) {
            task->is_hurried = true;
            task->deadline_ms = uv_now(mount->loop);
        }
    }
}

void limit_waits(struct mount *mount)
{
    if (!mount_is_long_without_leader(mount)) {
        limit_closes_in_shutdown(mount);
        return;
    }
    for (struct task *task = mount->tasks->first; task != NULL; task = task->next) {
        if (!is_reached(task)) {
            continue;
        }
        if (task->call != NULL && task->hooks.give_up == NULL) {
            client_time_out(mount->client, task->call);
        } else {
            task->is_overdue = true;
            task->deadline_ms = uv_now(mount->loop);
        }
    }
}
