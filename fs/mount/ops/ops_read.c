/* SPDX-License-Identifier: Apache-2.0
 *
 * Handles READ. A reader either keeps one version of the file (files/version.h) or sees every change. A reader that
 * sees every change gets the committed content (content.c) with the unpublished changes applied.
 *
 * The kernel does not cache the attributes of an old version, so it sends a GETATTR before each read. The mount
 * compares the version with the file at that GETATTR. As a result, no content is fetched for a file that nobody reads.
 */
#include "fs/mount/ops/ops.h"

#include <errno.h>

#include <utlist.h>

#include "fs/mount/files/mapped.h"
#include "fs/mount/files/shown.h"
#include "fs/mount/files/version.h"

/* A waiting READ, or a waiting GETATTR of a file version. */
struct read_task {
    struct task task;
    uint64_t nodeid;
    uint64_t offset; /* READ */
    size_t size;
};

static struct kinode *kinode_of(struct task *task)
{
    return kinode_find(task->inode, ((struct read_task *)(void *)task)->nodeid);
}

/* ---- getattr of a version ---- */

static void reply_attr(struct task *task)
{
    struct stat stat;
    double timeout = shown_attr(task->mount, task->inode, kinode_of(task)->nodeid, &stat);
    (void)fuse_reply_attr(task->req, &stat, timeout);
    task_end(task);
}

static void fetch(struct task *task, void (*done)(struct task *task, enum err err))
{
    if (publish_needs_base(task->inode, NULL) && content_current(task->inode) == NULL) {
        task_fetch(task, done);
    } else {
        done(task, ERR_OK);
    }
}

static void replace(struct task *task, enum err err)
{
    if (err != ERR_OK) {
        task_fail(task, err);
        return;
    }
    version_replace(task->mount, task->inode, kinode_of(task));
    task_reply(task, reply_attr);
}

/* Handles a GETATTR of an old version. A caller that behaves like `tail -f` would wait forever for that version to
 * grow. So once such a caller has read the whole version, it is switched to the newest content. Other readers keep the
 * version. */
static void follow_for_tail(struct task *task)
{
    const struct kinode *kinode = kinode_of(task);
    pid_t tid = ops_tid(task);
    struct handle *handle =
        task->handle == NULL ? handle_find_reader(task->inode, kinode->nodeid, tid) : NULL;
    if (handle == NULL || task->mount->events_missing ||
        !process_polls_end(tid, inode_nodeid(task->mount, task->inode->ino, FACE_FILE),
                           kinode->version.bytes)) {
        reply_attr(task);
    } else if (kinode->readers > 1) {
        version_leave(task->mount, handle);
        reply_attr(task);
    } else {
        fetch(task, replace);
    }
}

/* Compares the version with the file after the fetch. If the fetch failed or was skipped, the version stays
 * unchanged. */
static void check(struct task *task, enum err err)
{
    struct kinode *kinode = kinode_of(task);
    if (err == ERR_OK) {
        version_check(task->mount, task->inode, kinode);
    }
    if (version_is_growing(task->mount, kinode)) {
        task_reply(task, reply_attr);
    } else if (kinode_is_current(kinode)) {
        reply_attr(task);
    } else {
        follow_for_tail(task);
    }
}

/* True if the caller has requested a lock through this kinode. For fstat(2) the kernel does not say which open file is
 * used, so the answer is a guess. The result is false if the calling thread is known to be a plain reader. Otherwise it
 * is true if any open file of the kinode has requested a lock. */
static bool is_caller_locker(struct task *task, const struct kinode *kinode)
{
    const struct handle *handle = NULL;
    bool is_reader = false;
    bool has_locker = false;
    if (task->handle != NULL || kinode->opens == kinode->readers) {
        return task->handle != NULL && task->handle->is_locker;
    }
    DL_FOREACH2(task->inode->handles, handle, next)
    {
        bool is_callers = handle->opener_tid == ops_tid(task);
        if (handle->nodeid != kinode->nodeid) {
            continue;
        }
        if (is_callers && handle->is_locker) {
            return true;
        }
        has_locker = has_locker || handle->is_locker;
        is_reader = is_reader || is_callers;
    }
    return has_locker && !is_reader;
}

static bool is_caller_nfs(struct task *task, struct kinode *kinode)
{
    pid_t tid = ops_tid(task);
    if (tid != kinode->version.reader_tid && process_serves_nfs(tid)) {
        return true;
    }
    kinode->version.reader_tid = tid;
    return false;
}

/* A program that has requested a lock must see the newest content. The same holds for an NFS server, which keeps one
 * open file for many successive clients. Other readers of the same kinode get a short time to finish, and are then
 * switched to the newest content too. */
static void getattr_start(struct task *task)
{
    struct kinode *kinode = kinode_of(task);
    pid_t tid = ops_tid(task);
    bool is_old = kinode->readers > 0 && kinode->version.state != VERSION_CURRENT;
    if (is_old && (is_caller_locker(task, kinode) || is_caller_nfs(task, kinode))) {
        if (handle_users_may_leave(task->mount, task->inode, kinode, tid)) {
            task_pause(task, getattr_start);
        } else {
            fetch(task, replace);
        }
    } else if (version_may_grow(task->inode, kinode) && !task->mount->events_missing) {
        fetch(task, check);
    } else if (kinode->readers > 0) {
        check(task, ERR_STALE);
    } else {
        task_reply(task, reply_attr); /* The readers have closed the file meanwhile. */
    }
}

void ops_version_getattr(fuse_req_t req, struct inode *inode, uint64_t nodeid,
                         const struct fuse_file_info *fi)
{
    struct read_task *get =
        fi != NULL ? task_new_for_file(req, fi, sizeof *get) : task_new(req, inode, sizeof *get);
    if (get != NULL) {
        get->nodeid = nodeid;
        getattr_start(&get->task);
    }
}

/* ---- read ---- */

/* True if the kernel sent the READ to fill its page cache. Such requests have no lock owner. */
static bool is_for_pages(const struct fuse_file_info *fi)
{
    return fi->lock_owner == 0;
}

/* The part of the content that a read covers. The buffer points into the content. */
static struct buffer slice(struct content *content, uint64_t offset, size_t size)
{
    size_t from = offset < content->len ? (size_t)offset : content->len;
    size_t rest = content->len - from;
    return (struct buffer){.data = content->data + from, .len = rest < size ? rest : size};
}

static void read_version(fuse_req_t req, struct content *content, uint64_t offset, size_t size)
{
    const struct buffer bytes = slice(content, offset, size);
    (void)fuse_reply_buf(req, (const char *)bytes.data, bytes.len);
}

/* Replies from the newest content. The committed data must already have been fetched. */
static void read_newest(fuse_req_t req, const struct fuse_file_info *fi, uint64_t offset,
                        size_t size)
{
    const struct handle *handle = task_handle(fi);
    struct inode *inode = handle->inode;
    struct buffer patched = {0};
    if (inode->publish != NULL && publish_read(inode, handle, offset, size, &patched) != ERR_OK) {
        (void)fuse_reply_err(req, ENOMEM);
        buffer_done(&patched);
        return;
    }
    const struct buffer bytes =
        inode->publish != NULL ? patched : slice(inode->content, offset, size);
    inode->pages = inode->pages || is_for_pages(fi);
    if (is_for_pages(fi) && kinode_find(inode, handle->nodeid)->writers > 0) {
        mapped_note_read(inode, offset, bytes.data, bytes.len, size);
    }
    (void)fuse_reply_buf(req, (const char *)bytes.data, bytes.len);
    buffer_done(&patched);
}

static void read_fetched(struct task *task, enum err err)
{
    const struct read_task *read = (void *)task;
    if (err == ERR_OK) {
        read_newest(task->req, &task->fi, read->offset, read->size);
        task_end(task);
    } else if (err == ERR_STALE && read->offset >= task->inode->attr.data_bytes) {
        (void)fuse_reply_buf(task->req, NULL, 0); /* the reader was at end of file already */
        task_end(task);
    } else {
        task_fail(task, err);
    }
}

/* Continues a read of an inherited version. An earlier mount process passed on the version, but not its content. The
 * content can be recovered only if the version is still a prefix of the file. */
static void read_recovered(struct task *task, enum err err)
{
    const struct read_task *read = (void *)task;
    struct kinode *kinode = kinode_of(task);
    if (err == ERR_OK) {
        version_check(task->mount, task->inode, kinode);
    }
    if (kinode->version.content == NULL) {
        task_fail(task, ERR_IO);
        return;
    }
    read_version(task->req, kinode->version.content, read->offset, read->size);
    task_end(task);
}

void ops_read(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t offset,
              struct fuse_file_info *fi)
{
    struct handle *handle = task_handle(fi);
    struct inode *inode = handle->inode;
    if (task_is_refused(req, handle)) {
        return;
    }
    bool is_of_version =
        handle->keeps_version ||
        (is_for_pages(fi) && kinode_find(inode, nodeid)->version.state != VERSION_NONE);
    struct content *version =
        is_of_version ? kinode_find(inode, handle->nodeid)->version.content : NULL;
    if (version != NULL) {
        read_version(req, version, (uint64_t)offset, size);
        return;
    }
    if (!is_of_version && (!publish_needs_base(inode, handle) || content_current(inode) != NULL)) {
        read_newest(req, fi, (uint64_t)offset, size);
        return;
    }
    struct read_task *read = task_new_for_file(req, fi, sizeof *read);
    if (read == NULL) {
        return;
    }
    read->nodeid = handle->nodeid;
    read->offset = (uint64_t)offset;
    read->size = size;
    if (is_of_version) {
        fetch(&read->task, read_recovered);
    } else {
        task_fetch(&read->task, read_fetched);
    }
}
