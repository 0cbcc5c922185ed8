/* SPDX-License-Identifier: Apache-2.0
 *
 * WRITE, FALLOCATE and COPY_FILE_RANGE: changes of a file's data. WRITE and FALLOCATE add to the inode's patch, which
 * holds its unpublished changes (publish.c).
 */
#include "fs/mount/ops/ops.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "common/limits.h"
#include "common/version.h"
#include "fs/mount/files/mapped.h"
#include "fs/mount/files/unnamed.h"
#include "fs/mount/files/writer.h"
#include "fs/mount/kernel/device.h"
#include "fs/mount/locks/owner.h"
#include "fs/mount/nodes/stale.h"
#include "fs/mount/past/view_node.h"
#include "fs/mount/replay/replay.h"
#include "fs/mount/tasks/quota.h"

/* A WRITE request that has to wait. */
struct write_task {
    struct task task;
    uint64_t offset;
    size_t size;
    char *bytes; /* a copy of the data, or NULL if it is already in the patch */
};

bool ops_is_sgid_member(fuse_req_t req, const struct inode *inode)
{
    if ((inode->attr.mode & S_ISGID) == 0) {
        return false;
    }
    struct caller *caller = task_read_caller(req);
    bool is_member = caller != NULL && caller_is_member(caller, inode->attr.gid);
    caller_unref(caller);
    return is_member;
}

void ops_kill_privilege(fuse_req_t req, struct inode *inode)
{
    publish_kill_suid_sgid(inode, ops_is_sgid_member(req, inode));
}

void ops_note_change(fuse_req_t req, struct handle *handle, bool kills_privilege)
{
    const struct fuse_ctx *caller = fuse_req_ctx(req);
    handle_note_write(handle, caller->pid);
    owner_guard(handle);
    publish_note_author(handle->inode, handle->caller, caller->pid, caller->uid);
    if (kills_privilege) {
        ops_kill_privilege(req, handle->inode);
    }
}

/* ---- write ---- */

static bool is_synchronous(const struct mount *mount, const struct fuse_file_info *fi)
{
    return mount->options->sync || (fi->flags & (O_SYNC | O_DSYNC)) != 0;
}

static void write_reply(struct task *task)
{
    (void)fuse_reply_write(task->req, ((struct write_task *)(void *)task)->size);
    task_end(task);
}

/* Makes the kernel drop its cached pages of the file if this write bypasses the page cache. Linux 6.6 and later drop the
 * pages themselves before the write, which suffices unless another program can read them again meanwhile. Returns true
 * if there is an invalidation to wait for. */
static bool forget_pages(struct mount *mount, const struct fuse_file_info *fi)
{
    struct inode *inode = task_handle(fi)->inode;
    return (!mount->direct_maps || kinodes_have_readers(inode)) && task_handle(fi)->direct &&
           !fi->writepage && mapped_forget(mount, inode);
}

/* Replies once the pages of other programs show the write. */
static void write_done(struct task *task, enum err err)
{
    if (err != ERR_OK) {
        task_fail(task, err);
    } else if (forget_pages(task->mount, &task->fi)) {
        task_reply(task, write_reply);
    } else if (task->fi.writepage) {
        write_reply(task); /* An invalidation may be waiting for this page. */
    } else {
        ops_reply_when_shown(task, write_reply);
    }
}

/* True if the write must go to the end of the file. The offset of such a write is ignored, because the kernel derives
 * it from a cached length that may be stale. A page written back from a mapping always keeps its offset. */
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
    if (offset + size > UPLOAD_BYTES_MIN) {
        (void)ops_has_level(mount,
                            FEATURE_PIECES); /* Uploads use the level once they know of it. */
    }
    err = is_append(fi) ? publish_append(mount, inode, bytes, size)
                        : publish_write(mount, inode, offset, bytes, size);
    if (err == ERR_OK) {
        task_handle(fi)->write_end = offset + size;
    }
    if (err == ERR_OK && is_append(fi)) {
        /* The offset is the kernel's length. The kernel adds the size only when the writer next runs, so the publish
         * tells it the new length, unless that could undo a change through a writable mapping (mapped_tell_length). */
        kinode_find(inode, task_handle(fi)->nodeid)->told_bytes =
            inode->mapped == NULL ? offset : offset + size;
    }
    if (err == ERR_OK && !task_handle(fi)->direct) {
        mapped_note_write(inode, offset, bytes, size);
    }
    return err;
}

/* Records who made a successful write and under which lock, and removes the file's privileges. */
static void note_write(fuse_req_t req, struct handle *handle, bool writepage, bool kills_privilege)
{
    if (writepage) {
        handle_note_page(handle->inode);
        owner_guard_pages(handle->inode);
    } else {
        handle_note_write(handle, fuse_req_ctx(req)->pid);
        owner_guard(handle);
    }
    publish_note_author(handle->inode, handle->caller, fuse_req_ctx(req)->pid,
                        fuse_req_ctx(req)->uid);
    /* A write removes the file's capabilities. For named files the replicas remove them. */
    if (unnamed_is(handle->inode)) {
        (void)unnamed_set_xattr(handle->inode, "security.capability", NULL, 0);
    }
    if (kills_privilege) {
        ops_kill_privilege(req, handle->inode);
    }
}

/* True if the quota may be too small for this write. A synchronous write needs no check. It is published at once, so
 * the program gets the replica's error. A page written back from a mapping is not checked either, because no program
 * would see the error. */
static bool may_exceed_quota(struct mount *mount, const struct inode *inode, size_t size,
                             uint64_t offset, const struct fuse_file_info *fi)
{
    uint64_t end = (is_append(fi) ? publish_length(inode, task_handle(fi)) : offset) + size;
    return !fi->writepage && !is_synchronous(mount, fi) && quota_may_be_full(mount, inode, end);
}

/* Replies to a write that is in the patch. */
static void write_finish(struct task *task)
{
    if (is_synchronous(task->mount, &task->fi)) {
        /* Drop the cached pages once more, because a reader may have filled them while the write waited. */
        (void)forget_pages(task->mount, &task->fi);
        publish_mark_complete(task->handle);
        task_publish(task, write_done);
    } else {
        write_done(task, ERR_OK);
    }
}

/* Finishes a write that had to wait. */
static void write_end(struct task *task, enum err err)
{
    if (err != ERR_OK) {
        task_fail(task, err);
        return;
    }
    note_write(task->req, task->handle, task->fi.writepage, task->kills_privilege);
    write_finish(task);
}

static enum err write_of_task(const struct write_task *io)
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
static void write_within_quota(struct task *task)
{
    const struct write_task *io = (void *)task;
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

/* True if an append must wait for a read, which in turn waits for earlier appends (ops_read.c). */
static bool yields_to_read(const struct mount *mount, const struct fuse_file_info *fi)
{
    const struct handle *handle = task_handle(fi);
    return is_append(fi) && handle->direct && handle->inode->waiting_reads > 0 &&
           mount_is_up_to_date(mount);
}

static bool must_pause(const struct mount *mount, const struct fuse_file_info *fi, size_t size)
{
    return yields_to_read(mount, fi) ||
           (publish_will_have_room(mount, size) && mount_is_up_to_date(mount));
}

/* Continues after the kernel has dropped its pages of the file. */
static void write_check_quota(struct task *task)
{
    const struct write_task *io = (void *)task;
    if (must_pause(task->mount, &task->fi, io->size)) {
        task_pause(task, write_check_quota);
    } else if (may_exceed_quota(task->mount, task->inode, io->size, io->offset, &task->fi)) {
        quota_ask(task, write_within_quota);
    } else {
        write_within_quota(task);
    }
}

/* Records that the program got an error for these bytes. */
static void note_refused(struct handle *handle, size_t size, uint64_t offset,
                         const struct fuse_file_info *fi, enum err err)
{
    uint64_t at = is_append(fi) ? publish_length(handle->inode, handle) : offset;
    publish_refuse_write(handle, at, size, err);
}

static void write_ended(struct task *task)
{
    const struct write_task *io = (void *)task;
    if (task->err != ERR_OK && task->handle != NULL) {
        note_refused(task->handle, io->size, io->offset, &task->fi, task->err);
    }
    free(io->bytes);
}

/* Creates the task for a write. Returns NULL if it has already replied to the request. */
static struct write_task *write_task_new(fuse_req_t req, const struct fuse_file_info *fi,
                                         size_t size, uint64_t offset)
{
    struct write_task *io = task_new_for_file(req, fi, sizeof *io);
    if (io != NULL) {
        io->size = size;
        io->offset = offset;
        io->task.ended = write_ended;
    }
    return io;
}

/* Defers a write, keeping a copy of its bytes. */
static void write_later(fuse_req_t req, const struct fuse_file_info *fi, const char *bytes,
                        size_t size, uint64_t offset, void (*wait)(struct task *task))
{
    struct write_task *io = write_task_new(req, fi, size, offset);
    if (io == NULL) {
        return;
    }
    io->bytes = malloc(size);
    if (io->bytes == NULL) {
        task_fail(&io->task, ERR_MEMORY);
        return;
    }
    memcpy(io->bytes, bytes, size);
    wait(&io->task);
}

static void wait_for_pages(struct task *task)
{
    task->holds_pages = task->fi.writepage;
    task_reply(task, write_check_quota);
}

static void wait_for_quota(struct task *task)
{
    quota_ask(task, write_within_quota);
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
    if (err == ERR_OK && (forget_pages(mount, fi) || must_pause(mount, fi, size))) {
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
        (void)fuse_reply_err(req, err_errno(err));
        return;
    }
    note_write(req, handle, fi->writepage, device_kills_privilege(mount->device));
    if (!is_synchronous(mount, fi) && !kinodes_will_show_write(mount, handle->inode)) {
        (void)fuse_reply_write(req, size);
        return;
    }
    struct write_task *io = write_task_new(req, fi, size, (uint64_t)offset);
    if (io != NULL) {
        write_finish(&io->task);
    }
}

/* ---- fallocate ----
 *
 * Extends a file or zeroes a range, as write(2) would. No space is reserved, because a file never takes more space than
 * its length. A length above the maximum or above a quota is refused. */

struct allocate_task {
    struct task task;
    int mode;
    uint64_t from;
    uint64_t to;
};

/* Zeroes the range, but not beyond the current end of the file. */
static enum err write_zeros(const struct allocate_task *allocate, uint64_t length)
{
    const struct task *task = &allocate->task;
    uint64_t to = allocate->to < length ? allocate->to : length;
    if (allocate->from >= to) {
        return ERR_OK;
    }
    size_t len = (size_t)(to - allocate->from);
    void *zeros = calloc(1, len);
    enum err err = zeros != NULL
                       ? publish_write(task->mount, task->inode, allocate->from, zeros, len)
                       : ERR_MEMORY;
    free(zeros);
    return err;
}

static enum err allocate_in_patch(const struct allocate_task *allocate)
{
    const struct task *task = &allocate->task;
    uint64_t length = publish_length(task->inode, task->handle);
    enum err err = writer_begin(task->mount, task->inode, task->handle, ops_tid(task));
    if (err == ERR_OK) {
        err = publish_touch(task->mount, task->inode);
    }
    if (err != ERR_OK) {
        return err;
    }
    /* Record the change first, so that close publishes it even if it fails halfway. Like a write, the change clears
     * suid and sgid, although the kernel does not request that for FALLOCATE. */
    ops_note_change(task->req, task->handle, fuse_req_ctx(task->req)->uid != 0);
    if ((allocate->mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) != 0) {
        err = write_zeros(allocate, length);
    }
    if (err == ERR_OK && (allocate->mode & FALLOC_FL_KEEP_SIZE) == 0 && allocate->to > length) {
        err = publish_set_length(task->mount, task->inode, allocate->to);
    }
    return err;
}

static void allocate_now(struct task *task);

/* Retries after the committed content has been fetched. A patch with too many ranges needs that content to merge
 * them. */
static void allocate_again(struct task *task, enum err err)
{
    if (err == ERR_OK) {
        allocate_now(task);
    } else {
        task_fail(task, err);
    }
}

static void allocate_now(struct task *task)
{
    enum err err = allocate_in_patch((void *)task);
    if (err == ERR_LIMIT && content_current(task->inode) == NULL) {
        task_fetch(task, allocate_again);
    } else if (err != ERR_OK) {
        task_fail(task, err);
    } else {
        ops_reply_when_shown(task, task_reply_ok);
    }
}

/* Continues after the quota check. */
static void allocate_within_quota(struct task *task)
{
    if (quota_may_be_full(task->mount, task->inode, ((struct allocate_task *)(void *)task)->to)) {
        task_fail(task, ERR_QUOTA);
    } else {
        allocate_now(task);
    }
}

void ops_fallocate(fuse_req_t req, fuse_ino_t nodeid, int mode, off_t offset, off_t length,
                   struct fuse_file_info *fi)
{
    struct mount *mount = task_mount(req);
    struct handle *handle = task_handle(fi);
    (void)nodeid;
    if ((mode & ~(FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) != 0) {
        (void)fuse_reply_err(req, EOPNOTSUPP);
        return;
    }
    if (task_is_refused(req, handle)) {
        return;
    }
    struct allocate_task *allocate = task_new_for_file(req, fi, sizeof *allocate);
    if (allocate == NULL) {
        return;
    }
    struct task *task = &allocate->task;
    allocate->mode = mode;
    allocate->from = (uint64_t)offset;
    allocate->to = (uint64_t)offset + (uint64_t)length;
    bool may_grow = (mode & FALLOC_FL_PUNCH_HOLE) == 0;
    if (handle->lost != ERR_OK || mount_is_without_leader(mount)) {
        task_fail(task, handle->lost != ERR_OK ? handle->lost : ERR_NO_LEADER);
    } else if (may_grow && allocate->to > mount_file_bytes_max(mount)) {
        task_fail(task, ERR_FILE_TOO_BIG);
    } else if (may_grow && quota_may_be_full(mount, handle->inode, allocate->to)) {
        quota_ask(task, allocate_within_quota);
    } else {
        allocate_now(task);
    }
}

/* ---- copy_file_range ----
 *
 * If a whole file is copied into a new one, as by cp(1), the ensemble makes the copy with one log entry that carries no
 * data. All other copies get EOPNOTSUPP, and the kernel then reads and writes the data itself. Such writes go into the
 * patch, so a copy that takes several calls is still published as one change. */

/* The minimum size for a copy on the replica. A new file is published at close anyway. So for a small file, it is
 * cheaper to send the data than to add a log entry for the copy. */
#define COPY_BYTES_MIN (64u * KIB)

/* True if the cached inode is current and has no unpublished changes. */
static bool is_published(const struct inode *inode)
{
    return inode->promised && !inode->gone && inode->publish == NULL;
}

static bool is_whole_copy(const struct handle *from, off_t offset_from, const struct handle *to,
                          off_t offset_to, size_t len)
{
    return offset_from == 0 && offset_to == 0 && len >= from->inode->attr.data_bytes &&
           kinode_is_current(kinode_find(from->inode, from->nodeid)) &&
           to->inode->attr.kind == WIRE__KIND__KIND_FILE && from->inode != to->inode &&
           is_published(from->inode) && is_published(to->inode) &&
           from->inode->attr.data_bytes >= COPY_BYTES_MIN && to->inode->attr.data_bytes == 0 &&
           to->lost == ERR_OK && to->locks == NULL;
}

/* True if the two ranges overlap in the same file. The kernel checks for an overlap only if both descriptors use the
 * same kernel inode. */
static bool overlaps(const struct handle *from, off_t offset_from, const struct handle *to,
                     off_t offset_to, size_t len)
{
    return from->inode == to->inode && offset_from < offset_to + (off_t)len &&
           offset_to < offset_from + (off_t)len;
}

static void copied(struct task *task, enum err err, const Wire__Answer *answer)
{
    if (err == ERR_OK && (answer->n_parts != 2 || answer->parts[1]->attr == NULL)) {
        err = ERR_MALFORMED;
    }
    if (err != ERR_OK) {
        /* Make the kernel copy the data itself if either file was written meanwhile, or if the replicas cannot copy
         * it. */
        bool is_for_kernel =
            err == ERR_BAD_VERSION || err == ERR_STALE || err == ERR_NO_NODE || err == ERR_ACCESS;
        task_fail(task, is_for_kernel ? ERR_UNSUPPORTED : err);
        return;
    }
    (void)ops_take_answer(task, answer);
    stale_other_face(task->mount, task->inode, FACE_FILE, false /* had_data */);
    kinodes_invalidate_pages(task->mount, task->inode, NULL);
    replay_published(task->mount, task->inode);
    (void)fuse_reply_write(task->req, answer->parts[1]->attr->data_bytes);
    task_end(task);
}

/* NOLINTNEXTLINE(readability-function-size): libfuse wants these parameters */
void ops_copy_file_range(fuse_req_t req, fuse_ino_t nodeid_from, off_t offset_from,
                         struct fuse_file_info *fi_from, fuse_ino_t nodeid_to, off_t offset_to,
                         struct fuse_file_info *fi_to, size_t len, int flags)
{
    (void)flags;
    if (view_has(nodeid_from) || inode_is_own(nodeid_from) || inode_is_own(nodeid_to)) {
        (void)fuse_reply_err(req, EOPNOTSUPP);
        return;
    }
    struct handle *from = task_handle(fi_from);
    struct handle *to = task_handle(fi_to);
    if (task_is_refused(req, from) || task_is_refused(req, to)) {
        return;
    }
    if (overlaps(from, offset_from, to, offset_to, len)) {
        (void)fuse_reply_err(req, EINVAL);
        return;
    }
    if (!is_whole_copy(from, offset_from, to, offset_to, len)) {
        (void)fuse_reply_err(req, EOPNOTSUPP);
        return;
    }
    struct task *task = task_new_for_file(req, fi_to, sizeof *task);
    if (task == NULL) {
        return;
    }
    Wire__Part *parts[] = {
        WIRE(Part, part, .body_case = WIRE__PART__BODY_CHECK,
             .check = WIRE(CheckOp, check_op, .at = AT_INO(from->inode->ino), .if_version = true,
                           .version = from->inode->attr.version)),
        WIRE(Part, part, .body_case = WIRE__PART__BODY_WRITE,
             .write = WIRE(WriteOp, write_op, .at = AT_INO(to->inode->ino),
                           .from = AT_INO(from->inode->ino), .if_version = true,
                           .version = to->inode->attr.version,
                           .kill_suid_sgid = fuse_req_ctx(req)->uid != 0,
                           .by_group_member = ops_is_sgid_member(req, to->inode))),
    };
    task_call(task, REQUEST_MULTI(parts, 2), copied);
}
