/* SPDX-License-Identifier: Apache-2.0
 *
 * Handles READ. An old kernel inode is served from its version (nodes/version.h). A current one gets the committed
 * content (content.c) with the unpublished changes applied.
 *
 * Unpublished appends are the exception. Another host's append might be committed first and take their offset. A
 * program that follows the file would then see some lines twice and miss others. So a read of such bytes publishes them
 * first, and new appends wait until the read is answered. A follower that reads each line at once would thus limit the
 * writer to one line per commit. So its next read is delayed while appends keep coming.
 */
#include "fs/mount/ops/ops.h"

#include <errno.h>
#include <sys/param.h>

#include "fs/mount/files/mapped.h"
#include "fs/mount/files/reader.h"

/* After a read has held up appends, they run freely for this multiple of that time, and at most for FREE_MS_MAX. */
#define FREE_FACTOR 8u
#define FREE_MS_MAX 500u

/* A waiting READ. */
struct read_task {
    struct task task;
    uint64_t offset;
    size_t size;
    uint64_t began_ms;
};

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

/* Replies from the newest content. The committed data of the range must already have been fetched. */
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

/* Replies from the content that the kernel inode shows. The committed data must already have been fetched. */
static void reply(fuse_req_t req, const struct fuse_file_info *fi, uint64_t offset, size_t size)
{
    struct handle *handle = task_handle(fi);
    struct kinode *kinode = kinode_find(handle->inode, handle->nodeid);
    if (kinode_is_current(kinode)) {
        read_newest(req, fi, offset, size);
    } else if (version_is_lost(&kinode->version) ||
               content_missing(kinode->version.content, offset, size) != 0) {
        (void)fuse_reply_err(req, EIO);
    } else {
        const struct buffer bytes = slice(kinode->version.content, offset, size);
        reader_note_old_read(task_mount(req), handle, kinode);
        (void)fuse_reply_buf(req, (const char *)bytes.data, bytes.len);
    }
}

static struct fetch_range range_of(const struct handle *handle, uint64_t offset, size_t size)
{
    return (struct fetch_range){.nodeid = handle->nodeid, .offset = offset, .size = size};
}

static bool needs_fetch(struct handle *handle, uint64_t offset, size_t size)
{
    const struct kinode *kinode = kinode_find(handle->inode, handle->nodeid);
    if (kinode_is_current(kinode) && !publish_needs_base(handle->inode, handle)) {
        return false;
    }
    return version_is_lost(&kinode->version) ||
           !fetch_may_read(handle->inode, range_of(handle, offset, size));
}

/* True if the read includes unpublished appends. Without a leader it gets them as they are, because no other host can
 * append either. */
static bool needs_publish(const struct mount *mount, struct handle *handle, uint64_t end)
{
    struct inode *inode = handle->inode;
    return publish_has_appends(inode) && end > inode->attr.data_bytes && !inode->gone &&
           kinode_is_current(kinode_find(inode, handle->nodeid)) && mount_is_up_to_date(mount);
}

static void read_fetched(struct task *task, enum err err)
{
    const struct read_task *read = (void *)task;
    if (err == ERR_OK &&
        version_is_lost(&kinode_find(task->inode, task->handle->nodeid)->version)) {
        versions_recover(task->mount, task->inode);
    }
    if (err == ERR_OK || !needs_fetch(task->handle, read->offset, read->size)) {
        reply(task->req, &task->fi, read->offset, read->size);
        task_end(task);
    } else if (err == ERR_STALE && read->offset >= task->inode->attr.data_bytes) {
        (void)fuse_reply_buf(task->req, NULL, 0); /* the reader was at end of file already */
        task_end(task);
    } else {
        task_fail(task, err);
    }
}

static void read_start(struct task *task)
{
    const struct read_task *read = (void *)task;
    uint64_t now_ms = uv_now(task->mount->loop);
    if (needs_publish(task->mount, task->handle, read->offset + read->size) &&
        now_ms - read->began_ms < task->mount->options->timeo_ms) {
        task->handle->waited_ms = now_ms - read->began_ms + 1;
        task->handle->waited_until_ms = now_ms;
        /* Poll instead of waiting for the result, because the read must not wait during an outage. */
        (void)publish_now(task->inode, NULL);
        task_pause(task, read_start);
    } else if (version_is_lost(&kinode_find(task->inode, task->handle->nodeid)->version)) {
        task_fetch(task, read_fetched);
    } else if (needs_fetch(task->handle, read->offset, read->size)) {
        const struct fetch_range range = range_of(task->handle, read->offset, read->size);
        task_fetch_range(task, &range, read_fetched);
    } else {
        read_fetched(task, ERR_OK);
    }
}

static void read_ended(struct task *task)
{
    task->inode->waiting_reads--;
}

bool ops_read_is_early(const struct mount *mount, const struct handle *handle)
{
    uint64_t now_ms = uv_now(mount->loop);
    return now_ms - publish_appended_ms(handle->inode) <= handle->waited_ms &&
           now_ms - handle->waited_until_ms < MIN(FREE_FACTOR * handle->waited_ms, FREE_MS_MAX);
}

void ops_read(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t offset,
              struct fuse_file_info *fi)
{
    struct handle *handle = task_handle(fi);
    (void)nodeid;
    if (task_is_refused(req, handle)) {
        return;
    }
    if (!needs_fetch(handle, (uint64_t)offset, size) &&
        !needs_publish(task_mount(req), handle, (uint64_t)offset + size)) {
        reply(req, fi, (uint64_t)offset, size);
        return;
    }
    struct read_task *read = task_new_for_file(req, fi, sizeof *read);
    if (read != NULL) {
        read->offset = (uint64_t)offset;
        read->size = size;
        read->began_ms = uv_now(read->task.mount->loop);
        read->task.ended = read_ended;
        read->task.inode->waiting_reads++;
        read_start(&read->task);
    }
}
