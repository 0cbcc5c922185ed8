/* SPDX-License-Identifier: Apache-2.0
 *
 * COPY_FILE_RANGE: if a whole file is copied into a new one, as by cp(1), the ensemble makes the copy with one log
 * entry that carries no data. All other copies get EOPNOTSUPP. The kernel then reads and writes the data itself, so the
 * result of several calls is also published as one change.
 */
#include "fs/mount/ops/ops.h"

#include <errno.h>

#include "common/limits.h"
#include "fs/mount/nodes/stale.h"
#include "fs/mount/replay/replay.h"
#include "fs/mount/view/view_node.h"

/* For a smaller file, sending the data is cheaper than the extra log entry: a new file is published at close anyway. */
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

/* True if the two ranges overlap in the same file. The kernel checks this only if both use the same kinode. */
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
        /* The kernel copies the data itself if either file was written meanwhile, or if the replicas cannot copy it. */
        bool is_for_kernel =
            err == ERR_BAD_VERSION || err == ERR_STALE || err == ERR_NO_NODE || err == ERR_ACCESS;
        task_fail(task, is_for_kernel ? ERR_UNSUPPORTED : err);
        return;
    }
    (void)task_take_answer(task->mount, answer, false /* make */);
    stale_other_face(task->mount, task->inode, FACE_FILE, false /* had_data */);
    kinodes_invalidate_pages(task->mount, task->inode);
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
                           .kill_suid_sgid = fuse_req_ctx(req)->uid != 0)),
    };
    task_call(task, REQUEST_MULTI(parts, 2), copied);
}
