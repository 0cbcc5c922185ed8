/* SPDX-License-Identifier: Apache-2.0
 *
 * FLOCK, SETLK, SETLKW and GETLK. Translates the requests for lock.c. Without these handlers the kernel would grant
 * locks that hold on this host only.
 */
#include "fs/mount/ops/ops.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>

#include "fs/mount/locks/lock.h"

/* False: the request has been answered. */
static bool can_lock(fuse_req_t req, const struct fuse_file_info *fi)
{
    if (task_mount(req)->options->nolock) {
        (void)fuse_reply_err(req, ENOLCK);
        return false;
    }
    return !task_is_refused(req, task_handle(fi));
}

void ops_flock(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, int operation)
{
    (void)nodeid;
    struct lock_wanted wanted = {
        .space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK,
        .owner = fi->lock_owner,
        .end = UINT64_MAX,
        .pid = (uint32_t)fuse_req_ctx(req)->pid,
    };
    switch (operation & ~LOCK_NB) {
    case LOCK_SH:
        wanted.type = WIRE__LOCK_TYPE__LOCK_TYPE_READ;
        break;
    case LOCK_EX:
        wanted.type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE;
        break;
    case LOCK_UN:
        wanted.type = WIRE__LOCK_TYPE__LOCK_TYPE_NONE;
        break;
    default:
        (void)fuse_reply_err(req, EINVAL);
        return;
    }
    wanted.wait = (operation & LOCK_NB) == 0 && wanted.type != WIRE__LOCK_TYPE__LOCK_TYPE_NONE;
    if (can_lock(req, fi)) {
        lock_change(req, fi, &wanted);
    }
}

/* The kernel has already resolved whence and negative lengths: l_start counts from the start of the file, and l_len
 * 0 means up to the highest offset. False: answered with EINVAL. */
static bool wanted_of(fuse_req_t req, const struct fuse_file_info *fi, const struct flock *lock,
                      struct lock_wanted *out)
{
    *out = (struct lock_wanted){
        .space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE,
        .owner = fi->lock_owner,
        .start = (uint64_t)lock->l_start,
        .end = lock->l_len == 0 ? UINT64_MAX : (uint64_t)(lock->l_start + lock->l_len - 1),
        .pid = (uint32_t)lock->l_pid,
    };
    switch (lock->l_type) {
    case F_RDLCK:
        out->type = WIRE__LOCK_TYPE__LOCK_TYPE_READ;
        return true;
    case F_WRLCK:
        out->type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE;
        return true;
    case F_UNLCK:
        return true;
    default:
        (void)fuse_reply_err(req, EINVAL);
        return false;
    }
}

void ops_setlk(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, struct flock *lock,
               int sleep)
{
    struct lock_wanted wanted;
    (void)nodeid;
    if (!wanted_of(req, fi, lock, &wanted)) {
        return;
    }
    wanted.wait = sleep != 0 && wanted.type != WIRE__LOCK_TYPE__LOCK_TYPE_NONE;
    if (can_lock(req, fi)) {
        lock_change(req, fi, &wanted);
    }
}

static void got_conflict(struct task *task, enum err err, const Wire__Answer *answer)
{
    struct flock lock = {.l_type = F_UNLCK, .l_whence = SEEK_SET};
    if (err != ERR_OK) {
        task_fail(task, err);
        return;
    }
    if (answer->lock != NULL) {
        const Wire__Lock *found = answer->lock;
        struct client_status status;
        client_status(task->mount->client, &status);
        lock.l_type = found->type == WIRE__LOCK_TYPE__LOCK_TYPE_READ ? F_RDLCK : F_WRLCK;
        lock.l_start = (off_t)found->start;
        lock.l_len = found->end >= INT64_MAX ? 0 : (off_t)(found->end - found->start + 1);
        /* A process of another host has no pid here. */
        lock.l_pid = found->session == status.session ? (pid_t)found->pid : 0;
    }
    (void)fuse_reply_lock(task->req, &lock);
    task_end(task);
}

static void ask_for_conflict(struct task *task)
{
    const struct lock_wanted *lock = &((struct lock_task *)(void *)task)->wanted;
    task_call(task,
              REQUEST_LOCK_READ(task->inode->ino, .space = lock->space, .type = lock->type,
                                .owner = lock->owner, .start = lock->start, .end = lock->end),
              got_conflict);
}

void ops_getlk(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, struct flock *lock)
{
    struct lock_wanted wanted;
    (void)nodeid;
    if (!wanted_of(req, fi, lock, &wanted)) {
        return;
    }
    if (can_lock(req, fi)) {
        lock_look(req, fi, &wanted, ask_for_conflict);
    }
}
