/* SPDX-License-Identifier: Apache-2.0
 *
 * LINK: a file gets one more name, in one log entry. Programs use it as a lock: if several link to the same name,
 * only one succeeds.
 */
#include "fs/mount/ops/ops.h"

#include <errno.h>

#include "fs/mount/files/unnamed.h"

/* As on Linux: ENOENT for a file that has no name left, and EPERM if the filesystem does not support links. */
static enum err link_error(enum err err)
{
    if (err == ERR_STALE) {
        return ERR_NO_NODE;
    }
    return err == ERR_UNSUPPORTED ? ERR_PERM : err;
}

static void linked(struct task *task, enum err err, const Wire__Answer *answer)
{
    const struct named_task *named = (void *)task;
    if (answer != NULL) {
        (void)task_take_answer(task->mount, answer, false /* make: it is known */);
    }
    if (err != ERR_OK) {
        task_fail_in_order(task, link_error(err));
        return;
    }
    ops_notify_other_kinodes(task->mount, task->inode, REPLAY_ATTR, task->inode->named);
    ops_name_changed(task->mount, named->parent, named->name, named->name_len);
    task_reply(task, ops_reply_entry);
}

static void link_call(struct task *task, enum err err)
{
    struct named_task *named = (void *)task;
    if (unnamed_is(task->inode)) {
        ops_unnamed_link(named); /* An earlier link may have been refused. */
        return;
    }
    if (err != ERR_OK) {
        task_fail_in_order(task, err);
        return;
    }
    task_call(task,
              REQUEST_LINK(AT_INO(task->inode->ino),
                           .to = AT_NAME(named->parent->ino, named->name, named->name_len)),
              linked);
}

void ops_link(fuse_req_t req, fuse_ino_t nodeid, fuse_ino_t parent, const char *name)
{
    enum face face = FACE_FILE;
    struct inode *inode = ops_name_is_free(req, name) ? ops_inode(req, nodeid, &face) : NULL;
    if (inode == NULL) {
        return;
    }
    if (face == FACE_DIR || inode_is_data(inode, face)) {
        (void)fuse_reply_err(req, EPERM);
        return;
    }
    if (inode->gone && !unnamed_is(inode)) {
        (void)fuse_reply_err(req, ENOENT);
        return;
    }
    struct named_task *named = ops_name_task(req, parent, name, sizeof *named);
    if (named == NULL) {
        return;
    }
    struct task *task = &named->task;
    task->inode = inode;
    inode_ref(inode);
    if (inode->publish == NULL) {
        link_call(task, ERR_OK);
        return;
    }
    /* Publish first, as for a rename, so that other hosts never see a half-written file under the new name. */
    task->publish.ignores_error = true;
    task_publish(task, link_call);
}
