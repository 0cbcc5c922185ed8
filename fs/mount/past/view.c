/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of operations for the view of the past, and the operations on its files.
 */
#include "fs/mount/past/view.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>

#include "fs/mount/nodes/virtual.h"
#include "fs/mount/past/view_task.h"
#include "fs/mount/tasks/xattr.h"

/* An open file. */
struct view_file {
    struct view_node *node; /* one reference */
    struct caller *caller;  /* the opener; one reference, or NULL */
};

static struct view_file *file_of(const struct fuse_file_info *fi)
{
    return (struct view_file *)(uintptr_t)fi->fh;
}

/* ---- names and attributes ---- */

static void view_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    /* The kernel looks up "." and ".." only to open an NFS file handle whose inode it has forgotten. */
    if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0) {
        (void)fuse_reply_err(req, ESTALE);
        return;
    }
    struct view_task *view = view_task_new(req, parent, name);
    if (view != NULL) {
        (view->node->key.kind == VIEW_PAST ? view_past_look_up : view_moments_look_up)(view);
    }
}

static void view_readdir(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t offset,
                         struct fuse_file_info *fi)
{
    (void)fi;
    struct view_task *view = view_task_new(req, nodeid, "");
    if (view != NULL) {
        view->dirents = dirents_begin(req, size, offset);
        (view->node->key.kind == VIEW_PAST ? view_past_list : view_moments_list)(view);
    }
}

static void reply_attr(struct task *task, const Wire__Attr *attr)
{
    const struct stat stat = view_stat(task->mount, view_of(task)->node, attr);
    (void)fuse_reply_attr(task->req, &stat, VIEW_CACHE_SECONDS);
    task_end(task);
}

static void attr_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    if (view_task_accept(task, err, answer)) {
        reply_attr(task, answer->attr);
    }
}

static void view_getattr(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    struct view_task *view = view_task_new(req, nodeid, "");
    (void)fi;
    if (view != NULL && view->node->key.kind == VIEW_PAST) {
        task_call(&view->task, REQUEST_LOOKUP(AT_VIEW(view->node)), attr_answered);
    } else if (view != NULL) {
        reply_attr(&view->task, NULL);
    }
}

static void target_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    if (view_task_accept(task, err, answer)) {
        reply_target(task, answer->data.data, answer->data.len);
    }
}

static void view_readlink(fuse_req_t req, fuse_ino_t nodeid)
{
    struct view_task *view = view_task_new(req, nodeid, "");
    if (view != NULL) {
        task_call(&view->task, REQUEST_LOOKUP(AT_VIEW(view->node)), target_answered);
    }
}

/* ---- extended attributes ----
 *
 * The view shows the stored attributes, including POSIX ACLs, and the virtual attributes (virtual.h). It leaves out
 * file capabilities, because they grant privileges as set-user-ID does. */

static void reply_xattrs(struct view_task *view, const Wire__Answer *answer)
{
    struct buffer out = {0};
    enum err err =
        answer != NULL && virtual_is_known(view->name)
            ? virtual_write(view->name, answer->attr, answer, &out)
            : xattr_write(view->task.req, view->name, answer, false /* has_capability */, &out);
    xattr_reply(view->task.req, view->size, err, &out);
    task_end(&view->task);
}

static void xattrs_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    if (view_task_accept(task, err, answer)) {
        reply_xattrs(view_of(task), answer);
    }
}

/* An empty name asks for the list of names. */
static void view_getxattr(fuse_req_t req, fuse_ino_t nodeid, const char *name, size_t size)
{
    struct view_task *view = view_task_new(req, nodeid, name);
    if (view == NULL) {
        return;
    }
    view->size = size;
    if (view->node->has_xattrs || (view->node->key.kind == VIEW_PAST && virtual_is_known(name))) {
        task_call(&view->task, REQUEST_XATTRS(AT_VIEW(view->node)), xattrs_answered);
    } else {
        reply_xattrs(view, NULL);
    }
}

static void view_listxattr(fuse_req_t req, fuse_ino_t nodeid, size_t size)
{
    view_getxattr(req, nodeid, "", size);
}

/* ---- open files ---- */

static void file_free(struct mount *mount, struct view_file *file)
{
    view_node_unref(mount, file->node);
    caller_unref(file->caller);
    free(file);
}

/* The reply does not set `keep_cache`, so the kernel drops the file's cached pages at each open. */
static void open_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    if (!view_task_accept(task, err, answer)) {
        return;
    }
    struct view_file *file = xmalloc(sizeof *file);
    *file = (struct view_file){.node = view_of(task)->node,
                               .caller = task->mount->names_callers ? caller_ref(task_caller(task))
                                                                    : NULL};
    view_node_ref(task->mount, file->node);
    const struct fuse_file_info fi = {.fh = (uint64_t)(uintptr_t)file, .noflush = 1};
    if (fuse_reply_open(task->req, &fi) != 0) {
        file_free(task->mount, file);
    }
    task_end(task);
}

/* Returns the ino of the directory in whose `.quorumfs` the node is. */
static uint64_t entrance_of(const struct view_node *node)
{
    while (node->key.kind == VIEW_PAST) {
        node = node->parent;
    }
    return node->key.ino;
}

/* Opens a file by reading zero bytes from the replica. The read checks that the moment still exists and that the user
 * has read permission. The kernel has checked the permissions of the past, but only the replica knows whether the data is
 * still that of a file which is now private. */
static void view_open(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    if (handle_may_change(fi->flags)) {
        (void)fuse_reply_err(req, EROFS);
        return;
    }
    struct view_task *view = view_task_new(req, nodeid, "");
    if (view == NULL) {
        return;
    }
    if (view_task_name_caller(view, entrance_of(view->node))) {
        task_call(&view->task, REQUEST_DATA(AT_VIEW(view->node), .bytes_max = 0), open_answered);
    }
}

static void read_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    if (view_task_accept(task, err, answer)) {
        (void)fuse_reply_buf(task->req, (const char *)answer->data.data, answer->data.len);
        task_end(task);
    }
}

/* Reads with a single call to the replica. The reply must be complete, because the kernel treats a short reply as the
 * end of the file. One call is enough, because the kernel requests at most max_write bytes, which fit into one
 * answer. */
static void view_read(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t offset,
                      struct fuse_file_info *fi)
{
    struct view_task *view = view_task_new(req, nodeid, "");
    if (view == NULL) {
        return;
    }
    caller_unref(view->task.caller);
    view->task.caller = caller_ref(file_of(fi)->caller);
    task_call(&view->task,
              REQUEST_DATA(AT_VIEW(view->node), .offset = (uint64_t)offset, .bytes_max = size),
              read_answered);
}

static void view_release(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    (void)nodeid;
    file_free(task_mount(req), file_of(fi));
    (void)fuse_reply_err(req, 0);
}

/* ---- locks ---- */

/* Grants every shared lock without recording it, because SQLite and Samba need shared locks. No conflict can arise,
 * because exclusive locks are refused. */
static void view_flock(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi, int operation)
{
    (void)nodeid, (void)fi;
    (void)fuse_reply_err(req, (operation & LOCK_EX) != 0 ? EROFS : 0);
}

static void view_setlk(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi,
                       struct flock *lock, int sleep)
{
    (void)sleep;
    view_flock(req, nodeid, fi, lock->l_type == F_WRLCK ? LOCK_EX : LOCK_SH);
}

static void view_getlk(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi,
                       struct flock *lock)
{
    (void)nodeid, (void)fi;
    lock->l_type = F_UNLCK;
    (void)fuse_reply_lock(req, lock);
}

const struct fuse_lowlevel_ops view_operations = {
    .lookup = view_lookup,
    .getattr = view_getattr,
    .readlink = view_readlink,
    .readdir = view_readdir,
    .getxattr = view_getxattr,
    .listxattr = view_listxattr,
    .open = view_open,
    .read = view_read,
    .release = view_release,
    .flush = reply_flush,
    .fsync = reply_fsync,
    .fsyncdir = reply_fsync,
    .poll = reply_poll,
    .flock = view_flock,
    .setlk = view_setlk,
    .getlk = view_getlk,
};
