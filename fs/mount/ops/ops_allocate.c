/* SPDX-License-Identifier: Apache-2.0
 *
 * FALLOCATE: extends a file or zeroes a range, as write(2) would. No space is reserved, because a file never takes
 * more space than its length. A length above the maximum or above a quota is refused.
 */
#include "fs/mount/ops/ops.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "fs/mount/files/writer.h"
#include "fs/mount/locks/owner.h"
#include "fs/mount/tasks/quota.h"

struct allocate_task {
    struct task task;
    int mode;
    uint64_t from;
    uint64_t to;
};

/* Zeroes the range, but not beyond the current end of the file. */
static enum err write_zeros(const struct allocate_task *allocate, uint64_t length)
{
    const struct task *task = &allocate->task;
    uint64_t to = allocate->to < length ? allocate->to : length;
    if (allocate->from >= to) {
        return ERR_OK;
    }
    size_t len = (size_t)(to - allocate->from);
    void *zeros = calloc(1, len);
    enum err err = zeros != NULL
                       ? publish_write(task->mount, task->inode, allocate->from, zeros, len)
                       : ERR_MEMORY;
    free(zeros);
    return err;
}

/* Marks the handle as written. Call it before changing the data, so that close also publishes a change that failed
 * halfway. */
static void note_change(const struct task *task)
{
    const struct fuse_ctx *caller = fuse_req_ctx(task->req);
    handle_note_write(task->handle, caller->pid);
    owner_guard(task->handle);
    publish_made_by(task->inode, task->caller, caller->pid, caller->uid);
    if (caller->uid != 0) {
        publish_kill_suid_sgid(
            task->inode); /* As for write(2), but for FALLOCATE the kernel does not request it. */
    }
}

static enum err change(const struct allocate_task *allocate)
{
    const struct task *task = &allocate->task;
    uint64_t length = publish_length_for(task->inode, task->handle);
    enum err err =
        writer_begin(task->mount, task->inode, task->handle, fuse_req_ctx(task->req)->pid);
    if (err == ERR_OK) {
        err = publish_touch(task->mount, task->inode);
    }
    if (err == ERR_OK) {
        note_change(task);
    }
    if (err == ERR_OK && (allocate->mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) != 0) {
        err = write_zeros(allocate, length);
    }
    if (err == ERR_OK && (allocate->mode & FALLOC_FL_KEEP_SIZE) == 0 && allocate->to > length) {
        err = publish_set_length(task->mount, task->inode, allocate->to);
    }
    return err;
}

static void allocate_now(struct task *task);

/* Retries after the committed content has been fetched. A patch with too many ranges needs that content to merge
 * them. */
static void allocate_again(struct task *task, enum err err)
{
    if (err == ERR_OK) {
        allocate_now(task);
    } else {
        task_fail(task, err);
    }
}

static void allocate_now(struct task *task)
{
    enum err err = change((void *)task);
    if (err == ERR_LIMIT && content_current(task->inode) == NULL) {
        task_fetch(task, allocate_again);
    } else if (err != ERR_OK) {
        task_fail(task, err);
    } else {
        task_reply_ok(task);
    }
}

/* Continues after the quota check. */
static void allocate_asked(struct task *task)
{
    if (quota_may_be_full(task->mount, task->inode, ((struct allocate_task *)(void *)task)->to)) {
        task_fail(task, ERR_QUOTA);
    } else {
        allocate_now(task);
    }
}

void ops_fallocate(fuse_req_t req, fuse_ino_t nodeid, int mode, off_t offset, off_t length,
                   struct fuse_file_info *fi)
{
    struct mount *mount = task_mount(req);
    struct handle *handle = task_handle(fi);
    (void)nodeid;
    if ((mode & ~(FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) != 0) {
        (void)fuse_reply_err(req, EOPNOTSUPP);
        return;
    }
    if (task_is_refused(req, handle)) {
        return;
    }
    struct allocate_task *allocate = task_new_for_file(req, fi, sizeof *allocate);
    if (allocate == NULL) {
        return;
    }
    struct task *task = &allocate->task;
    allocate->mode = mode;
    allocate->from = (uint64_t)offset;
    allocate->to = (uint64_t)offset + (uint64_t)length;
    if (handle->lost != ERR_OK || mount_is_without_leader(mount)) {
        task_fail(task, handle->lost != ERR_OK ? handle->lost : ERR_NO_LEADER);
    } else if ((mode & FALLOC_FL_PUNCH_HOLE) == 0 && allocate->to > mount_file_bytes_max(mount)) {
        task_fail(task, ERR_FILE_TOO_BIG);
    } else if ((mode & FALLOC_FL_PUNCH_HOLE) == 0 &&
               quota_may_be_full(mount, handle->inode, allocate->to)) {
        quota_ask(task, allocate_asked);
    } else {
        allocate_now(task);
    }
}
