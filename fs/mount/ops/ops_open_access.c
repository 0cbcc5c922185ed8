/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks permissions at OPEN, in the two cases in which the kernel's own check is not enough. The kernel may have used a
 * mode that has just changed. And it lets root pass, although the key of this host may not allow it to act as root
 * ("squashed", caller.h).
 */
#include "fs/mount/ops/ops_open.h"

#include <fcntl.h>

#include "fs/mount/publish/stat.h"
#include "fs/mount/tasks/retry.h"

/* ---- a changed mode ---- */

/* Returns the bits of the mode that can apply to the caller. With an ACL, those of the group are an upper limit. */
static unsigned granted_at_most(const struct task *task, const struct caller *caller)
{
    struct stat shown;
    shown_stat(task->mount, task->inode, FACE_FILE, &shown);
    if (caller->identity.uid == shown.st_uid) {
        return shown.st_mode >> 6;
    }
    if (caller_is_member(caller, shown.st_gid)) {
        return shown.st_mode >> 3;
    }
    bool is_other = caller->groups_known == GROUPS_ALL && !task->inode->attr.has_xattrs;
    return is_other ? shown.st_mode : shown.st_mode | shown.st_mode >> 3;
}

bool open_is_shut_out(const struct open_task *open)
{
    const struct task *task = &open->task;
    const struct inode *inode = task->inode;
    int flags = task->fi.flags;
    bool may_be_old = inode->permissions_mark > (handle_has_changers(inode) ? 0 : open->mark);
    if (!may_be_old || !task->mount->options->default_permissions ||
        fuse_req_ctx(task->req)->uid == 0) {
        return false;
    }
    unsigned wanted = handle_may_change(flags) ? W_OK : 0;
    if ((flags & O_ACCMODE) != O_WRONLY) {
        wanted |= handle_executes(flags) ? X_OK : R_OK;
    }
    struct caller *caller = task_read_caller(task->req);
    bool is_out = !caller_is_squashed(caller) && !caller->is_capable_elsewhere &&
                  (wanted & ~granted_at_most(task, caller)) != 0;
    caller_unref(caller);
    return is_out && !retry_is_impossible(task);
}

/* ---- a squashed root ---- */

/* True if the cached modes prove that the caller may reach the file and read it. */
static bool may_read(const struct task *task)
{
    const struct inode *node = task->inode;
    for (size_t depth = 0; node != NULL && depth < INODE_DEPTH_MAX; depth++) {
        int access = depth == 0 ? R_OK : X_OK;
        if (node->attr.has_xattrs || node->attr.links > 1 ||
            !caller_may(task->caller, &node->attr, access)) {
            return false;
        }
        if (node->ino == task->mount->root_ino) {
            return true;
        }
        node = inode_parent(task->mount, node);
    }
    return false;
}

/* True if the kernel has let a privileged caller pass, and the replicas might not. The caller could otherwise read what
 * another user has brought into the cache. */
static bool needs_replica_check(struct task *task)
{
    return task->caller != NULL && !may_read(task) && caller_is_squashed(task_caller(task));
}

static void check_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    const struct open_task *open = (void *)task;
    if (err == ERR_OK) {
        (void)task_take_answer(task->mount, answer, false /* make */);
    }
    /* The replica does not know a file that is removed or has no name yet. */
    if (err == ERR_OK || err == ERR_STALE) {
        open->permitted(task);
    } else {
        task_fail(task, err);
    }
}

void open_check_access(struct open_task *open, void (*then)(struct task *task))
{
    struct task *task = &open->task;
    struct inode *inode = task->inode;
    bool reads = (task->fi.flags & O_ACCMODE) != O_WRONLY;
    bool may_change = handle_may_change(task->fi.flags);
    if (may_change || content_current(inode) == NULL || inode->ahead.unread_bytes != 0) {
        (void)task_caller(task); /* The open file, or reading ahead, will ask the replica. */
    }
    if (caller_is_squashed_root(task->caller, &inode->attr, reads, may_change)) {
        task_fail(task, ERR_ACCESS);
    } else if (needs_replica_check(task)) {
        Wire__Address *at = AT_INO(inode->ino);
        open->permitted = then;
        task_call(task, reads ? REQUEST_DATA(at, .bytes_max = 0) : REQUEST_LOOKUP(at),
                  check_answered);
    } else {
        then(task);
    }
}
