/* SPDX-License-Identifier: Apache-2.0
 *
 * IOCTL, through which quorumctl locks a node for a job (fs/client/job_lock.h). Translates the requests for lock.c.
 */
#include "fs/mount/ops/ops.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fs/client/job_lock.h"
#include "fs/mount/locks/lock.h"

#define KNOWN_FLAGS (JOB_LOCK_SHARED | JOB_LOCK_WAITS | JOB_LOCK_NEVER_PAUSES)

/* Returns the caller's parent, or 0 unless all its user ids are the caller's. The mount signals with its own rights, and a daemon of
 * root may have started other programs besides the caller. */
static pid_t find_root(fuse_req_t req)
{
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    pid_t parent = process_family(caller->pid).parent;
    char status[1024];
    char line[64];
    (void)snprintf(line, sizeof line, "\nUid:\t%u\t%u\t%u\t", caller->uid, caller->uid,
                   caller->uid);
    bool is_own = parent != 0 && process_read_file(parent, "status", status, sizeof status) &&
                  strstr(status, line) != NULL;
    return is_own ? parent : 0;
}

static void take(fuse_req_t req, const struct fuse_file_info *fi, const struct job_lock *asked)
{
    const struct handle *handle = task_handle(fi);
    bool is_shared = (asked->flags & JOB_LOCK_SHARED) != 0;
    const struct lock_wanted wanted = {
        .space = asked->slots != 0 ? WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS
                                   : WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK,
        .type = is_shared ? WIRE__LOCK_TYPE__LOCK_TYPE_READ : WIRE__LOCK_TYPE__LOCK_TYPE_WRITE,
        .owner = handle->id, /* The kernel's owners are random numbers of 64 bits. */
        .end = asked->slots != 0 ? asked->slots : UINT64_MAX,
        .wait = (asked->flags & JOB_LOCK_WAITS) != 0,
        .family = {.root = find_root(req),
                   .spares_root = true,
                   .never_pauses = (asked->flags & JOB_LOCK_NEVER_PAUSES) != 0}};
    if ((asked->flags & ~KNOWN_FLAGS) != 0 || (is_shared && asked->slots != 0) ||
        handle->locks != NULL) {
        (void)fuse_reply_err(req, EINVAL);
    } else if (wanted.family.root == 0) {
        (void)fuse_reply_err(req, ENOLCK);
    } else {
        ops_lock_change(req, fi, &wanted);
    }
}

/* Returns the record of the open file's lock for a job, or NULL. */
static const struct release *find_held(const struct handle *handle)
{
    const struct release *noted = handle->locks;
    return noted != NULL && noted->lock.family.spares_root ? noted : NULL;
}

static void check(fuse_req_t req, const struct fuse_file_info *fi)
{
    struct mount *mount = task_mount(req);
    if (task_is_refused(req, task_handle(fi))) {
        return;
    }
    const struct release *held = find_held(task_handle(fi));
    if (held == NULL || !claim_can_wait(mount, &held->claim)) {
        (void)fuse_reply_err(req, EIO);
    } else if (!mount_status(mount).lease_valid) {
        (void)fuse_reply_err(req, EAGAIN);
    } else {
        (void)fuse_reply_ioctl(req, 0, NULL, 0);
    }
}

static void release(fuse_req_t req, const struct fuse_file_info *fi)
{
    const struct release *held = find_held(task_handle(fi));
    if (held == NULL) {
        (void)fuse_reply_err(req, ENOLCK);
        return;
    }
    const struct lock_wanted unlock = held->lock;
    ops_lock_change(req, fi, &unlock);
}

void ops_ioctl(fuse_req_t req, unsigned int command, const struct fuse_file_info *fi,
               const void *in, size_t in_len)
{
    struct job_lock asked;
    bool has_locks = !task_mount(req)->options->nolock;
    if (has_locks && command == JOB_LOCK_TAKE && in_len == sizeof asked) {
        memcpy(&asked, in, sizeof asked);
        take(req, fi, &asked);
    } else if (has_locks && command == JOB_LOCK_CHECK) {
        check(req, fi);
    } else if (has_locks && command == JOB_LOCK_RELEASE) {
        release(req, fi);
    } else {
        (void)fuse_reply_err(req, ENOTTY);
    }
}
