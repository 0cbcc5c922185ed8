/* SPDX-License-Identifier: Apache-2.0
 *
 * READ and WRITE. Writes go into the inode's patch, its unpublished changes (publish.c). A reader either keeps one
 * version of the file (ops_version.c) or follows the file, which means that it sees every change. A following reader
 * gets the committed content (content.c) with the patch applied.
 */
#include "fs/mount/ops/ops.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "fs/mount/files/mapped.h"
#include "fs/mount/files/unnamed.h"
#include "fs/mount/files/writer.h"
#include "fs/mount/kernel/device.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/locks/owner.h"
#include "fs/mount/tasks/quota.h"

/* A READ or WRITE request that has to wait. */
struct io_task {
    struct task task;
    uint64_t offset;
    size_t size;
    char *bytes; /* WRITE: a copy of the data, if the write has to wait */
};

/* ---- read ---- */

/* True if the newest content that this host knows of must be fetched first. */
static bool needs_fetch(struct inode *inode, const struct handle *viewer)
{
    return publish_needs_base_for(inode, viewer) && content_current(inode) == NULL;
}

/* Reads through the page cache have no lock owner. */
static bool is_for_pages(const struct fuse_file_info *fi)
{
    return fi->lock_owner == 0;
}

static void reply_bytes(fuse_req_t req, const struct fuse_file_info *fi, const struct buffer *bytes,
                        uint64_t offset, size_t size)
{
    struct handle *handle = task_handle(fi);
    if (is_for_pages(fi)) {
        handle->inode->pages = true;
    }
    if (is_for_pages(fi) && kinode_find(handle->inode, handle->nodeid)->writers > 0) {
        mapped_read(handle->inode, offset, bytes->data, bytes->len, size);
    }
    (void)fuse_reply_buf(req, (const char *)bytes->data, bytes->len);
}

/* Answers from the newest content. Its committed part must already be fetched. */
static void read_newest(fuse_req_t req, const struct fuse_file_info *fi, uint64_t offset,
                        size_t size)
{
    const struct handle *handle = task_handle(fi);
    struct content *content = handle->inode->content;
    struct buffer bytes = {0};
    if (handle->inode->publish == NULL) {
        size_t from = offset < content->len ? (size_t)offset : content->len;
        bytes.data = content->data + from;
        bytes.len = content->len - from < size ? content->len - from : size;
        reply_bytes(req, fi, &bytes, offset, size);
        return;
    }
    if (publish_read(handle->inode, handle, offset, size, &bytes) == ERR_OK) {
        reply_bytes(req, fi, &bytes, offset, size);
    } else {
        (void)fuse_reply_err(req, ENOMEM);
    }
    buffer_done(&bytes);
}

static void read_fetched(struct task *task, enum err err)
{
    const struct io_task *io = (void *)task;
    if (err == ERR_OK) {
        read_newest(task->req, &task->fi, io->offset, io->size);
        task_end(task);
    } else if (err == ERR_STALE && io->offset >= task->inode->attr.data_bytes) {
        (void)fuse_reply_buf(task->req, NULL, 0); /* the reader was at end of file already */
        task_end(task);
    } else {
        task_fail(task, err);
    }
}

/* NULL: the request has been answered. */
static struct task *io_task(fuse_req_t req, const struct fuse_file_info *fi, size_t size,
                            uint64_t offset)
{
    struct io_task *io = task_new_for_file(req, fi, sizeof *io);
    if (io == NULL) {
        return NULL;
    }
    io->size = size;
    io->offset = offset;
    return &io->task;
}

void ops_read(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t offset,
              struct fuse_file_info *fi)
{
    struct handle *handle = task_handle(fi);
    if (task_is_refused(req, handle)) {
        return;
    }
    const struct kinode *kinode = kinode_find(handle->inode, nodeid);
    if (handle->keeps_version || (is_for_pages(fi) && kinode->version.state != VERSION_NONE)) {
        ops_version_read(req, size, offset, fi);
    } else if (!needs_fetch(handle->inode, handle)) {
        read_newest(req, fi, (uint64_t)offset, size);
    } else {
        struct task *task = io_task(req, fi, size, (uint64_t)offset);
        if (task != NULL) {
            task_fetch(task, read_fetched);
        }
    }
}

/* ---- write ---- */

static bool is_synchronous(const struct mount *mount, const struct fuse_file_info *fi)
{
    return mount->options->sync || (fi->flags & (O_SYNC | O_DSYNC)) != 0;
}

static void write_reply(struct task *task)
{
    (void)fuse_reply_write(task->req, ((struct io_task *)(void *)task)->size);
    task_end(task);
}

static void write_published(struct task *task, enum err err)
{
    if (err != ERR_OK) {
        task_fail(task, err);
    } else {
        write_reply(task);
    }
}

/* Makes the kernel drop its pages of the file if this write bypasses the page cache. Linux 6.6 and later do so by
 * themselves. False: there are no pages to drop. */
static bool forget_pages(struct mount *mount, const struct fuse_file_info *fi)
{
    return !mount->direct_maps && task_handle(fi)->direct && !fi->writepage &&
           mapped_forget(mount, task_handle(fi)->inode);
}

/* The kernel derives the offset of an append from its cached length, which may be stale. A page written back from a
 * mapping keeps its offset. */
static bool is_append(const struct fuse_file_info *fi)
{
    return (fi->flags & O_APPEND) != 0 && !fi->writepage;
}

static enum err write_to_patch(fuse_req_t req, const char *bytes, size_t size, uint64_t offset,
                               const struct fuse_file_info *fi)
{
    struct mount *mount = task_mount(req);
    struct inode *inode = task_handle(fi)->inode;
    enum err err = writer_begin(mount, inode, task_handle(fi), fuse_req_ctx(req)->pid);
    if (err != ERR_OK) {
        return err;
    }
    if (fi->writepage) {
        return mapped_write(mount, inode, offset, bytes, size);
    }
    err = is_append(fi) ? publish_append(mount, inode, bytes, size)
                        : publish_write(mount, inode, offset, bytes, size);
    if (err == ERR_OK && !task_handle(fi)->direct) {
        mapped_written(inode, offset, bytes, size);
    }
    return err;
}

/* Bookkeeping after a successful write. */
static void note_write(fuse_req_t req, struct handle *handle, bool writepage, bool kills_privilege)
{
    if (writepage) {
        handle_note_page(handle->inode);
        owner_guard_pages(handle->inode);
    } else {
        handle_note_write(handle, fuse_req_ctx(req)->pid);
        owner_guard(handle);
    }
    publish_made_by(handle->inode, handle->caller, fuse_req_ctx(req)->pid, fuse_req_ctx(req)->uid);
    if (unnamed_is(handle->inode)) { /* for named files the replicas do this */
        (void)unnamed_set_xattr(handle->inode, "security.capability", NULL, 0);
    }
    if (kills_privilege) {
        publish_kill_suid_sgid(handle->inode);
    }
}

/* True if the quota may be too small for this write. A synchronous write needs no check, because it is published at
 * once. A page written back from a mapping is not checked either, because no program would see the error. */
static bool may_exceed_quota(struct mount *mount, const struct inode *inode, size_t size,
                             uint64_t offset, const struct fuse_file_info *fi)
{
    uint64_t end = (is_append(fi) ? publish_length_for(inode, task_handle(fi)) : offset) + size;
    return !fi->writepage && !is_synchronous(mount, fi) && quota_may_be_full(mount, inode, end);
}

/* Finishes a write that had to wait. */
static void write_end(struct task *task, enum err err)
{
    if (err != ERR_OK) {
        task_fail(task, err);
        return;
    }
    note_write(task->req, task->handle, task->fi.writepage, task->kills_privilege);
    /* Mappings may have read old pages again while the write waited. */
    bool has_pages = forget_pages(task->mount, &task->fi);
    if (is_synchronous(task->mount, &task->fi)) {
        publish_is_whole(task->handle);
        task_publish(task, write_published);
    } else if (has_pages) {
        task_reply(task, write_reply);
    } else {
        write_published(task, ERR_OK);
    }
}

static enum err write_of_task(const struct io_task *io)
{
    return write_to_patch(io->task.req, io->bytes, io->size, io->offset, &io->task.fi);
}

/* Retries after the committed content has been fetched. A patch with too many ranges needs that content to merge
 * them. */
static void write_again(struct task *task, enum err err)
{
    write_end(task, err == ERR_OK ? write_of_task((void *)task) : err);
}

/* Continues after the quota check. */
static void write_asked(struct task *task)
{
    const struct io_task *io = (void *)task;
    if (may_exceed_quota(task->mount, task->inode, io->size, io->offset, &task->fi)) {
        task_fail(task, ERR_QUOTA);
        return;
    }
    enum err err = write_of_task(io);
    if (err == ERR_LIMIT) {
        task_fetch(task, write_again);
    } else {
        write_end(task, err);
    }
}

/* Continues after the kernel has dropped its pages of the file. */
static void write_alone(struct task *task)
{
    const struct io_task *io = (void *)task;
    if (may_exceed_quota(task->mount, task->inode, io->size, io->offset, &task->fi)) {
        quota_ask(task, write_asked);
    } else {
        write_asked(task);
    }
}

/* Records that the program got an error for these bytes. */
static void note_refused(struct handle *handle, size_t size, uint64_t offset,
                         const struct fuse_file_info *fi, enum err err)
{
    uint64_t at = is_append(fi) ? publish_length_for(handle->inode, handle) : offset;
    publish_refuse_write(handle, at, size, err);
}

static void write_ended(struct task *task)
{
    const struct io_task *io = (void *)task;
    if (task->err != ERR_OK && task->handle != NULL) {
        note_refused(task->handle, io->size, io->offset, &task->fi, task->err);
    }
    free(io->bytes);
}

static struct task *write_task(fuse_req_t req, const struct fuse_file_info *fi, size_t size,
                               uint64_t offset)
{
    struct task *task = io_task(req, fi, size, offset);
    if (task != NULL) {
        task->ended = write_ended;
    }
    return task;
}

/* Defers a write, keeping a copy of its bytes. */
static void write_later(fuse_req_t req, const struct fuse_file_info *fi, const char *bytes,
                        size_t size, uint64_t offset, void (*wait)(struct task *task))
{
    struct task *task = write_task(req, fi, size, offset);
    if (task == NULL) {
        return;
    }
    char *kept = malloc(size);
    if (kept == NULL) {
        task_fail(task, ERR_MEMORY);
        return;
    }
    memcpy(kept, bytes, size);
    ((struct io_task *)(void *)task)->bytes = kept;
    wait(task);
}

static void wait_for_pages(struct task *task)
{
    task_reply(task, write_alone);
}

static void wait_for_quota(struct task *task)
{
    quota_ask(task, write_asked);
}

static void wait_for_base(struct task *task)
{
    task_fetch(task, write_again);
}

void ops_write(fuse_req_t req, fuse_ino_t nodeid, const char *bytes, size_t size, off_t offset,
               struct fuse_file_info *fi)
{
    struct mount *mount = task_mount(req);
    struct handle *handle = task_handle(fi);
    (void)nodeid;
    if (task_is_refused(req, handle)) {
        return;
    }
    enum err err = mount_is_without_leader(mount) ? ERR_NO_LEADER : handle->lost;
    if (err == ERR_OK && forget_pages(mount, fi)) {
        write_later(req, fi, bytes, size, (uint64_t)offset, wait_for_pages);
        return;
    }
    if (err == ERR_OK && may_exceed_quota(mount, handle->inode, size, (uint64_t)offset, fi)) {
        write_later(req, fi, bytes, size, (uint64_t)offset, wait_for_quota);
        return;
    }
    if (err == ERR_OK) {
        err = write_to_patch(req, bytes, size, (uint64_t)offset, fi);
    }
    if (err == ERR_LIMIT) {
        write_later(req, fi, bytes, size, (uint64_t)offset, wait_for_base);
        return;
    }
    if (err != ERR_OK) {
        note_refused(handle, size, (uint64_t)offset, fi, err);
        (void)fuse_reply_err(req, task_errno(err));
        return;
    }
    note_write(req, handle, fi->writepage, device_kills_privilege(mount->device));
    if (is_synchronous(mount, fi)) {
        struct task *task = write_task(req, fi, size, (uint64_t)offset);
        if (task != NULL) {
            publish_is_whole(handle);
            task_publish(task, write_published);
        }
        return;
    }
    (void)fuse_reply_write(req, size);
}
