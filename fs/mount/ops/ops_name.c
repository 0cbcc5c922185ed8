/* SPDX-License-Identifier: Apache-2.0
 *
 * UNLINK, RMDIR, RENAME. Each is one log entry, atomic for the ensemble, and its reply keeps the order of answers
 * (order.h).
 */
#include "fs/mount/ops/ops.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fs/mount/locks/lifetime.h"
#include "fs/mount/nodes/names.h"
#include "fs/mount/nodes/stale.h"
#include "fs/mount/replay/replay.h"

/* ---- removing ---- */

void ops_name_changed(struct mount *mount, struct inode *parent, const char *name, size_t len)
{
    stale_name(mount, parent, name, len);
    replay_touch(mount, parent->ino, name, len);
}

/* The kernel itself updates only the kinode that the name led to. `inode` may be NULL. */
static void notify_other_kinodes(struct mount *mount, struct inode *inode, enum replay_kind kind)
{
    if (inode != NULL) {
        ops_notify_other_kinodes(mount, inode, kind, inode->named);
    }
}

static void removed(struct task *task, enum err err, const Wire__Answer *answer)
{
    struct named_task *named = (void *)task;
    /* Set if the file still has other names. */
    struct inode *left =
        answer != NULL ? task_take_answer(task->mount, answer, false /* make */) : NULL;
    if (err != ERR_OK) {
        task_fail_in_order(task, err);
        return;
    }
    uint64_t removed_ino = answer != NULL ? answer->removed_ino : 0;
    lifetime_removed(task->mount, removed_ino);
    notify_other_kinodes(task->mount, left != NULL ? left : inode_find(task->mount, removed_ino),
                         REPLAY_UNLINK);
    if (left != NULL) {
        inode_lose_name(left, named->parent->ino, named->name, named->name_len);
    }
    ops_name_changed(task->mount, named->parent, named->name, named->name_len);
    task_reply(task, task_reply_ok);
}

static void remove_name(fuse_req_t req, fuse_ino_t parent, const char *name, Wire__RemoveWhat what)
{
    if (strcmp(name, OWN_NAME) == 0) {
        (void)fuse_reply_err(req, EPERM);
        return;
    }
    struct named_task *named = ops_name_task(req, parent, name, sizeof *named);
    if (named != NULL) {
        task_call(
            &named->task,
            REQUEST_REMOVE(AT_NAME(named->parent->ino, named->name, named->name_len), .what = what),
            removed);
    }
}

void ops_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    if (ops_data_is_name(name)) {
        ops_data_unlink(req, parent);
        return;
    }
    remove_name(req, parent, name, WIRE__REMOVE_WHAT__REMOVE_NOT_DIR);
}

void ops_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    if (ops_data_is_name(name)) {
        (void)fuse_reply_err(req, ENOTDIR);
        return;
    }
    remove_name(req, parent, name, WIRE__REMOVE_WHAT__REMOVE_DIR);
}

/* ---- renaming ---- */

static void rename_ended(struct task *task)
{
    inode_unref(task->mount, ((struct rename_task *)(void *)task)->to_parent);
    ops_name_ended(task);
}

/* Handles the lookup after RENAME_EXCHANGE, and updates the second of the two nodes. */
static void exchanged(struct task *task, enum err err, const Wire__Answer *answer)
{
    const struct named_task *from = (void *)task;
    if (err == ERR_OK && answer != NULL) {
        struct inode *other = task_take_answer(task->mount, answer, false /* make */);
        if (other != NULL) {
            inode_set_name(other, from->parent->ino, from->name, from->name_len);
            notify_other_kinodes(task->mount, other, REPLAY_RENAME);
        }
    }
    task_reply(task, task_reply_ok);
}

/* Records that the rename has replaced the node at the target name. That node is removed unless it has another name. */
static void note_replaced(const struct rename_task *rename, const Wire__Answer *answer)
{
    struct mount *mount = rename->from.task.mount;
    const struct inode *dir = rename->to_parent;
    uint64_t ino = 0;
    if (answer != NULL && answer->replaced_attr != NULL) {
        struct inode *left = inode_take(mount, answer->replaced_attr, 0, false /* make */);
        if (left != NULL) {
            inode_lose_name(left, dir->ino, rename->to_name, rename->to_name_len);
            notify_other_kinodes(mount, left, REPLAY_UNLINK);
        }
        return;
    }
    if (names_know(mount, dir, rename->to_name, rename->to_name_len, &ino) &&
        ino != NAMES_NO_NODE) {
        struct inode *known = inode_find(mount, ino);
        if (known != NULL && known->attr.links > 1) { /* A cancel's answer has no replaced_attr. */
            inode_lose_name(known, dir->ino, rename->to_name, rename->to_name_len);
        } else {
            lifetime_removed(mount, ino);
        }
        notify_other_kinodes(mount, inode_find(mount, ino), REPLAY_UNLINK);
    }
    /* The cache still has the names from before the rename, so only the replaced file has this name. */
    handle_note_replaced(mount, dir->ino, rename->to_name, rename->to_name_len);
    lifetime_note_replaced(mount, dir->ino, rename->to_name, rename->to_name_len);
}

static void renamed(struct task *task, enum err err, const Wire__Answer *answer)
{
    struct rename_task *rename = (void *)task;
    const struct named_task *from = &rename->from;
    struct mount *mount = task->mount;
    struct inode *inode = answer != NULL ? task_take_answer(mount, answer, false /* make */) : NULL;
    if (err != ERR_OK) {
        task_fail_in_order(task, err);
        return;
    }
    bool exchange = (rename->flags & RENAME_EXCHANGE) != 0;
    if (!exchange) {
        note_replaced(rename, answer);
    }
    ops_name_changed(mount, from->parent, from->name, from->name_len);
    ops_name_changed(mount, rename->to_parent, rename->to_name, rename->to_name_len);
    if (inode != NULL) {
        inode_set_name(inode, rename->to_parent->ino, rename->to_name, rename->to_name_len);
        inode->gone = false;
        notify_other_kinodes(mount, inode, REPLAY_RENAME);
    }
    /* The answer describes only one node of an exchange. The rename is committed, so it succeeds even if the lookup
     * of the other node cannot start. */
    Wire__Request *other = REQUEST_LOOKUP(AT_NAME(from->parent->ino, from->name, from->name_len));
    if (!exchange || task_try_call(task, other, exchanged) != ERR_OK) {
        task_reply(task, task_reply_ok);
    }
}

static void rename_call(struct task *task, enum err err)
{
    const struct rename_task *rename = (void *)task;
    const struct named_task *from = &rename->from;
    const struct fuse_ctx *caller = fuse_req_ctx(task->req);
    if (err != ERR_OK) {
        task_fail_in_order(task, err);
        return;
    }
    task_call(
        task,
        REQUEST_RENAME(AT_NAME(from->parent->ino, from->name, from->name_len),
                       .to = AT_NAME(rename->to_parent->ino, rename->to_name, rename->to_name_len),
                       .no_replace = (rename->flags & RENAME_NOREPLACE) != 0,
                       .exchange = (rename->flags & RENAME_EXCHANGE) != 0,
                       .whiteout = (rename->flags & RENAME_WHITEOUT) != 0, .uid = caller->uid,
                       .gid = caller->gid),
        renamed);
}

/* The file of this name, if it has changes that are not published. */
static struct inode *find_changed(struct mount *mount, const struct inode *dir, const char *name,
                                  size_t name_len)
{
    uint64_t ino = 0;
    if (names_know(mount, dir, name, name_len, &ino)) {
        struct inode *inode = ino != NAMES_NO_NODE ? inode_find(mount, ino) : NULL;
        return inode != NULL && inode->publish != NULL && !inode->gone ? inode : NULL;
    }
    return publish_find(mount, dir->ino, name, name_len);
}

static void publish_before(struct task *task, struct inode *inode,
                           void (*then)(struct task *task, enum err err))
{
    if (inode == NULL) {
        then(task, ERR_OK);
        return;
    }
    inode_ref(inode);
    inode_unref(task->mount, task->inode);
    task->inode = inode;
    task->publish.ignores_error = true; /* The writer must get the error too. */
    task_publish(task, then);
}

/* In an exchange each file replaces the other, so the second is published too. */
static void first_published(struct task *task, enum err err)
{
    const struct rename_task *rename = (void *)task;
    if (err == ERR_OK && (rename->flags & RENAME_EXCHANGE) != 0) {
        publish_before(
            task,
            find_changed(task->mount, rename->to_parent, rename->to_name, rename->to_name_len),
            rename_call);
    } else {
        rename_call(task, err);
    }
}

/* A program may rename a file over another before it closes the file. Publish its writes first: otherwise other
 * hosts see the new file empty, and the old content is lost if there is no room for the new content. */
static void rename_start(struct task *task)
{
    const struct named_task *from = (void *)task;
    publish_before(task, find_changed(task->mount, from->parent, from->name, from->name_len),
                   first_published);
}

void ops_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t to_parent_nodeid,
                const char *to_name, unsigned int flags)
{
    if (strcmp(name, OWN_NAME) == 0) {
        (void)fuse_reply_err(req, EPERM);
        return;
    }
    struct inode *to_parent =
        ops_name_fits(req, to_name) ? ops_inode(req, to_parent_nodeid, NULL) : NULL;
    if (to_parent == NULL || (!ops_data_is_name(to_name) && !ops_name_is_free(req, to_name))) {
        return;
    }
    if ((flags & ~(unsigned)(RENAME_NOREPLACE | RENAME_EXCHANGE | RENAME_WHITEOUT)) != 0) {
        (void)fuse_reply_err(req, EINVAL);
        return;
    }
    struct rename_task *rename = ops_name_task(req, parent, name, sizeof *rename);
    if (rename == NULL) {
        return;
    }
    rename->flags = flags;
    rename->to_parent = to_parent;
    inode_ref(to_parent);
    rename->to_name_len = strlen(to_name);
    memcpy(rename->to_name, to_name, rename->to_name_len + 1);
    rename->from.task.ended = rename_ended;
    if (ops_data_is_name(name) || ops_data_is_name(to_name)) {
        ops_data_rename(rename);
    } else {
        rename_start(&rename->from.task);
    }
}
