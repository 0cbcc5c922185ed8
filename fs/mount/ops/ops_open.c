/* SPDX-License-Identifier: Apache-2.0
 *
 * OPEN: which content a descriptor begins with, and whether it is read through the page cache. A file
 * that another host has replaced or removed meanwhile is opened for reading as it was (removed.h).
 *
 * The kernel opens what it knows by a name, and another host may just have removed or renamed that. What is written to
 * it then would be lost, or in the wrong file, and a lock on it would exclude nobody. So the open of a file for writing,
 * or of an empty one, as lock files are, is a read barrier. ESTALE makes the kernel look up the name again, once for
 * each open(2). If that file is gone too, its removal came within the call: it is opened as it was. So is a file without
 * a name that is opened through /proc or a bind mount.
 */
#include "fs/mount/ops/ops.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "fs/mount/files/mapped.h"
#include "fs/mount/files/writer.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/locks/lease.h"
#include "fs/mount/locks/owner.h"
#include "fs/mount/nodes/moved.h"
#include "fs/mount/nodes/versions.h"

/* Files up to one page are read through the page cache, as long as no change is to be expected: one read(2) sees all
 * of them, and so one version. */
#define CACHED_BYTES_MAX 4096u

/* For the second try of the kernel, and for it to hear of a changed name: both take a moment, but the machine may be
 * busy. */
#define AGAIN_MS 1000u

/* An empty file that is only read is opened as it is known if the leader says nothing for so long. */
#define LOCK_FILE_MS 1000u

static bool is_read_cached(const struct mount *mount, const struct inode *inode, int flags)
{
    return (flags & O_ACCMODE) == O_RDONLY && !mount->options->read_pinned &&
           !mount->options->linearizable && inode->promised && inode->publish == NULL &&
           inode->attr.data_bytes <= CACHED_BYTES_MAX && !inode_is_busy(inode) &&
           !lease_spoils_pages(inode);
}

/* Before Linux 6.6 only what is read and written through the page cache can be mapped as shared. Each reader
 * sees one version all the same (versions.h). What is written on condition of a version stays out of it: other
 * programs see neither that nor its length before it is committed. */
static bool is_direct(const struct mount *mount, const struct inode *inode, int flags)
{
    if (mount->direct_maps) {
        return !is_read_cached(mount, inode, flags);
    }
    return (flags & O_ACCMODE) == O_WRONLY || publish_judged_by(inode) != NULL ||
           lease_spoils_pages(inode);
}

enum err ops_file_open(struct task *task, bool created)
{
    struct mount *mount = task->mount;
    struct inode *inode = task->inode;
    int flags = task->fi.flags;
    struct handle *handle = handle_open(mount, inode, flags, fuse_req_ctx(task->req)->pid);
    if (handle == NULL) {
        return ERR_MEMORY;
    }
    handle->caller = caller_ref(task->caller);
    if ((flags & O_TRUNC) != 0 && !created) {
        enum err err = writer_opens_empty(mount, handle);
        if (err != ERR_OK) {
            handle_close(mount, handle);
            return err;
        }
        if (handle->truncated) { /* Else what is pending is the change of others. */
            owner_guard(handle);
            publish_made_by(inode, handle->caller, fuse_req_ctx(task->req)->pid,
                            fuse_req_ctx(task->req)->uid);
        }
        if (handle->truncated && task->kills_privilege) {
            publish_kill_suid_sgid(inode);
        }
    } else if (!handle_is_writer(handle) &&
               (!publish_needs_base(inode) || inode->content != NULL)) {
        handle_pin(handle, publish_content(inode));
    }
    task->fi.fh = (uint64_t)(uintptr_t)handle;
    task->fi.keep_cache = inode->promised; /* changes.c tells the kernel to forget old pages. */
    task->fi.direct_io = is_direct(mount, inode, flags);
    handle->direct = task->fi.direct_io;
    inode->pages = inode->pages || !task->fi.direct_io;
    task->fi.noflush = !handle->flushes;
    return ERR_OK;
}

/* Pages that programs have changed before O_TRUNC must not come behind it: the file would be longer again. */
static void pages_are_back(struct task *task)
{
    task->done(task, ERR_OK);
}

void ops_open_fetch(struct task *task, void (*done)(struct task *task, enum err err))
{
    int flags = task->fi.flags;
    const struct inode *inode = task->inode;
    /* Only this host knows what is appended to a removed file, so it needs the content. */
    bool appends = (flags & O_APPEND) != 0 && (flags & O_ACCMODE) == O_WRONLY && !inode->gone;
    bool blind = (flags & O_TRUNC) != 0 || appends;
    if ((flags & O_TRUNC) != 0 && mapped_write_back_of(task->mount, task->inode)) {
        task->done = done;
        task_reply(task, pages_are_back);
    } else if (!blind && publish_needs_base(inode) && content_current(task->inode) == NULL) {
        task_fetch(task, done);
    } else {
        done(task, ERR_OK);
    }
}

/* ---- open ---- */

struct open_task {
    struct task task;
    uint64_t nodeid; /* by which the file is opened */
    bool is_checked; /* behind a read barrier, so that its name meant this file */
};

static void open_reply(struct task *task)
{
    if (fuse_reply_open(task->req, &task->fi) != 0) {
        struct handle *handle = task_handle(&task->fi);
        if (handle->truncated) {
            (void)publish_now(task->inode, NULL);
        }
        handle_close(task->mount, handle);
        versions_closed(task->mount, ((struct open_task *)(void *)task)->nodeid);
    }
    task_end(task);
}

static void open_ready(struct task *task, enum err err)
{
    err = err == ERR_OK ? ops_file_open(task, false /* created */) : err;
    if (err != ERR_OK) {
        task_fail_in_order(task, err);
        return;
    }
    const struct open_task *open = (void *)task;
    task_handle(&task->fi)->names_unchecked = !open->is_checked;
    versions_opened(task->mount, open->nodeid);
    task_reply(task, open_reply);
}

/* The place of this thread; tid 0: a free one. NULL: there is none. */
static struct open_again *open_again_of(struct mount *mount, pid_t tid)
{
    uint64_t now_ms = uv_now(mount->loop);
    for (size_t i = 0; i < sizeof mount->opens_again / sizeof *mount->opens_again; i++) {
        struct open_again *again = &mount->opens_again[i];
        if (tid == 0 ? again->until_ms <= now_ms : again->tid == tid && again->until_ms > now_ms) {
            return again;
        }
    }
    return NULL;
}

bool ops_open_is_again(const struct task *task)
{
    pid_t tid = fuse_req_ctx(task->req)->pid;
    struct open_again *again = tid != 0 ? open_again_of(task->mount, tid) : NULL;
    if (again != NULL) {
        again->until_ms = 0;
    }
    return again != NULL;
}

/* The kernel is to look up the name and try once more. False: the next try could not be told from a first one, and the
 * program would get ESTALE. */
static bool try_again(struct task *task)
{
    pid_t tid = fuse_req_ctx(task->req)->pid;
    struct open_again *again = tid != 0 ? open_again_of(task->mount, 0) : NULL;
    if (again != NULL) {
        *again = (struct open_again){.tid = tid, .until_ms = uv_now(task->mount->loop) + AGAIN_MS};
        task_fail(task, ERR_STALE);
    }
    return again != NULL;
}

static bool must_be_there(const struct task *task)
{
    return handle_may_change(task->fi.flags) || task->inode->attr.data_bytes == 0;
}

static void open_start(struct task *task)
{
    if (ops_open_is_again(task) || !moved_lately(task->mount, task->inode) || !try_again(task)) {
        ops_open_fetch(task, open_ready);
    }
}

static void sync_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    (void)answer;
    if (err != ERR_OK && handle_may_change(task->fi.flags)) {
        task_fail(task, err == ERR_TIMEOUT ? ERR_NO_LEADER : err); /* It has changed nothing. */
    } else {
        ((struct open_task *)(void *)task)->is_checked = err == ERR_OK;
        /* What is only read can be opened without a leader, too. After a reconnect its turn comes when the mount
         * knows what has been removed since. */
        task_reply(task, open_start);
    }
}

/* A replica is connected that knows a leader. */
static bool is_up_to_date(const struct mount *mount)
{
    struct client_status status;
    client_status(mount->client, &status);
    return status.stale_since_ms == 0;
}

void ops_open(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    struct mount *mount = task_mount(req);
    bool may_change = handle_may_change(fi->flags);
    enum face face = FACE_FILE;
    if (may_change && !ops_may_change(req)) {
        return;
    }
    struct inode *inode = ops_inode(req, nodeid, &face);
    if (inode == NULL) {
        return;
    }
    if (face == FACE_DIR) {
        (void)fuse_reply_err(req, ESTALE);
        return;
    }
    if (may_change && mount_is_without_leader(mount)) {
        (void)fuse_reply_err(req, EROFS);
        return;
    }
    struct open_task *open = task_new(req, inode, sizeof *open);
    if (open == NULL) {
        return;
    }
    open->task.fi = *fi;
    open->nodeid = nodeid;
    if (caller_is_shut_out(open->task.caller, &inode->attr, (fi->flags & O_ACCMODE) != O_WRONLY,
                           may_change)) {
        task_fail(&open->task, ERR_ACCESS);
        return;
    }
    if (mount->options->linearizable && !may_change) {
        task_barrier(&open->task, open_start);
    } else if (may_change || (must_be_there(&open->task) && is_up_to_date(mount))) {
        open->task.call_ms = may_change ? 0 : LOCK_FILE_MS;
        task_call(&open->task, REQUEST_SYNC(), sync_answered);
    } else {
        open_start(&open->task);
    }
}
