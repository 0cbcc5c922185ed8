/* SPDX-License-Identifier: Apache-2.0
 *
 * Executes the lines written to `.quorumfs/ctl` in order and collects their answers. ctl_change.c executes the
 * lines that change the tree.
 *
 * Invariant: an open file has at most one write in progress (ctl->task).
 */
#include "fs/mount/own/ctl.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/check.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/kernel/device.h"
#include "fs/mount/own/ctl_internal.h"

#define LINES_MIN 8u

/* Takes ownership of the line. ERR_TOO_BIG: the transaction would not fit in one log entry. */
static enum err lines_add(struct ctl *ctl, struct ctl_line *line)
{
    size_t bytes = line->path.len + line->to.len + line->data.len;
    enum err err = ERR_OK;
    if (ctl->line_count == MULTI_PARTS_MAX || bytes > FILE_BYTES_MAX - ctl->line_bytes) {
        err = ERR_TOO_BIG;
    } else if (ctl->line_count == ctl->line_capacity) {
        size_t capacity = ctl->line_capacity != 0 ? ctl->line_capacity * 2 : LINES_MIN;
        struct ctl_line *lines = realloc(ctl->lines, capacity * sizeof *lines);
        err = lines != NULL ? ERR_OK : ERR_MEMORY;
        ctl->lines = lines != NULL ? lines : ctl->lines;
        ctl->line_capacity = lines != NULL ? capacity : ctl->line_capacity;
    }
    if (err != ERR_OK) {
        ctl_line_done(line);
        return err;
    }
    ctl->lines[ctl->line_count++] = *line;
    ctl->line_bytes += bytes;
    return ERR_OK;
}

/* ---- answers ---- */

/* Runs at the end of every write task, and adds any error to the answer. */
static void write_ended(struct task *task)
{
    struct ctl *ctl = ctl_of(&task->fi);
    enum err err = task->err;
    ctl->task = NULL;
    caller_unref(ctl->caller);
    ctl->caller = NULL;
    if (err == ERR_OK) {
        return;
    }
    if (ctl->executing) {
        ctl_lines_clear(ctl);
    }
    const char *name = strerrorname_np(err_errno(err));
    const char *text = ctl->reason != NULL ? ctl->reason : err_text(err);
    /* If memory runs out, only the errno of the write reports the error. */
    if (ctl->failed_part != 0) {
        (void)buffer_printf(&ctl->answer, "error %s line %zu: %s\n", name, ctl->failed_part, text);
    } else {
        (void)buffer_printf(&ctl->answer, "error %s %s\n", name, text);
    }
}

static void reply_write(struct task *task)
{
    (void)fuse_reply_write(task->req, ctl_of(&task->fi)->text.len);
    task_end(task);
}

/* ---- barrier ---- */

static void synced(struct task *task, enum err err, const Wire__Answer *answer)
{
    struct ctl *ctl = ctl_of(&task->fi);
    if (err == ERR_OK) {
        err = buffer_printf(&ctl->answer, "ok %llu\n", (unsigned long long)answer->zxid);
    } else if (err == ERR_NO_LEADER) {
        err = ERR_TIMEOUT; /* A sync changes nothing: report a timeout, not a refusal. */
    }
    if (err != ERR_OK) {
        task_fail_in_order(task, err);
    } else {
        ctl_go_on(ctl);
    }
}

static void synchronize(struct ctl *ctl)
{
    task_call(ctl->task, REQUEST_SYNC(), synced);
}

/* ---- lines ---- */

static enum err refuse(struct ctl *ctl, const char *reason)
{
    ctl->reason = reason;
    return ERR_INVALID;
}

/* Handles a line that changes or checks a node. *out_waits: execution has started and will end the write. */
static enum err take_change(struct ctl *ctl, struct ctl_line *line, bool *out_waits)
{
    if (ctl->mount->options->read_only && line->verb != CTL_CHECK) {
        ctl_line_done(line);
        ctl->reason = "the mount is read-only";
        return ERR_NO_LEADER; /* EROFS */
    }
    enum err err = lines_add(ctl, line);
    if (err != ERR_OK) {
        return err;
    }
    if (ctl->multi) {
        return buffer_printf(&ctl->answer, "ok queued\n");
    }
    *out_waits = true;
    ctl_change(ctl);
    return ERR_OK;
}

static enum err take_commit(struct ctl *ctl, bool *out_waits)
{
    if (!ctl->multi) {
        return refuse(ctl, "no transaction is open: begin one with multi");
    }
    if (ctl->refused) {
        ctl_lines_clear(ctl);
        return refuse(ctl, "a line of the transaction was refused: nothing was done");
    }
    if (ctl->line_count == 0) {
        ctl_lines_clear(ctl);
        return buffer_printf(&ctl->answer, "ok\n");
    }
    *out_waits = true;
    ctl_change(ctl);
    return ERR_OK;
}

/* Allowed only for root and for the user who mounted. */
static enum err set_read_only(struct ctl *ctl, bool read_only)
{
    static struct mount_options changed; /* A process has one mount. */
    uid_t uid = fuse_req_ctx(ctl->task->req)->uid;
    if (uid != 0 && uid != geteuid()) {
        return ERR_PERM;
    }
    changed = *ctl->mount->options;
    changed.read_only = read_only;
    ctl->mount->options = &changed;
    ctl->mount->handover->head->remounted = read_only ? REMOUNTED_READ_ONLY : REMOUNTED_READ_WRITE;
    return buffer_printf(&ctl->answer, "ok\n");
}

static enum err take_line(struct ctl *ctl, struct ctl_line *line, bool *out_waits)
{
    if (ctl_line_has_part(line)) {
        return take_change(ctl, line, out_waits);
    }
    if (line->verb == CTL_COMMIT) {
        return take_commit(ctl, out_waits);
    }
    if (line->verb == CTL_SYNC) {
        *out_waits = true;
        synchronize(ctl);
        return ERR_OK;
    }
    if (line->verb == CTL_READ_ONLY || line->verb == CTL_READ_WRITE) {
        return set_read_only(ctl, line->verb == CTL_READ_ONLY);
    }
    if (line->verb == CTL_MULTI && ctl->multi) {
        return refuse(ctl, "a transaction is already open: end it with commit or abort");
    }
    ctl_lines_clear(ctl);
    ctl->multi = line->verb == CTL_MULTI;
    return buffer_printf(&ctl->answer, "ok\n");
}

/* Returns the next non-empty line of the text. False: there is none. */
static bool next_line(struct ctl *ctl, const char **out, size_t *out_len)
{
    while (ctl->at < ctl->text.len) {
        const char *from = (const char *)ctl->text.data + ctl->at;
        const char *end = memchr(from, '\n', ctl->text.len - ctl->at);
        size_t len = end != NULL ? (size_t)(end - from) : ctl->text.len - ctl->at;
        ctl->at += len + 1;
        if (len > 0) {
            *out = from;
            *out_len = len;
            return true;
        }
    }
    return false;
}

void ctl_go_on(struct ctl *ctl)
{
    const char *text = NULL;
    size_t len = 0;
    while (next_line(ctl, &text, &len)) {
        struct ctl_line line;
        bool waits = false;
        enum err err = ctl_line_parse(text, len, &line, &ctl->reason);
        if (err == ERR_OK) {
            ctl->reason = NULL;
            err = take_line(ctl, &line, &waits);
        } else {
            ctl_line_done(&line);
        }
        if (waits) {
            return;
        }
        if (err != ERR_OK) {
            ctl->refused = ctl->multi;
            task_fail(ctl->task, err);
            return;
        }
    }
    task_reply(ctl->task, reply_write);
}

/* ---- operations ---- */

static void ctl_open(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    (void)nodeid;
    struct ctl *ctl = calloc(1, sizeof *ctl);
    if (ctl == NULL) {
        (void)fuse_reply_err(req, ENOMEM);
        return;
    }
    ctl->mount = task_mount(req);
    fi->fh = (uint64_t)(uintptr_t)ctl;
    fi->direct_io = 1;
    fi->nonseekable = 1;
    fi->noflush = 1;
    device_mark_stream(ctl->mount->device);
    if (fuse_reply_open(req, fi) != 0) {
        free(ctl);
    }
}

static void ctl_read(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t offset,
                     struct fuse_file_info *fi)
{
    (void)nodeid, (void)offset;
    struct ctl *ctl = ctl_of(fi);
    size_t rest = ctl->task == NULL ? ctl->answer.len - ctl->read : 0;
    size_t len = rest < size ? rest : size;
    if (fuse_reply_buf(req, (const char *)ctl->answer.data + ctl->read, len) == 0) {
        ctl->read += len;
    }
}

static void ctl_write(fuse_req_t req, fuse_ino_t nodeid, const char *text, size_t len, off_t offset,
                      struct fuse_file_info *fi)
{
    (void)nodeid, (void)offset;
    struct ctl *ctl = ctl_of(fi);
    if (ctl->task != NULL) {
        (void)fuse_reply_err(req, EAGAIN);
        return;
    }
    struct task *task = task_new(req, NULL, sizeof *task);
    if (task == NULL) {
        return;
    }
    task->fi = *fi;
    task->ended = write_ended;
    ctl->task = task;
    ctl->caller = task_read_caller(req);
    ctl->at = 0;
    ctl->reason = NULL;
    ctl->failed_part = 0;
    ctl->read = 0;
    buffer_clear(&ctl->answer);
    buffer_clear(&ctl->text);
    enum err err = ctl->caller != NULL ? buffer_append(&ctl->text, text, len) : ERR_MEMORY;
    if (err != ERR_OK) {
        task_fail(task, err);
        return;
    }
    ctl->caller->identity.trusted = ctl->caller->identity.uid == 0;
    ctl_go_on(ctl);
}

static void ctl_release(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    (void)nodeid;
    struct ctl *ctl = ctl_of(fi);
    CHECK(ctl->task == NULL);
    ctl_lines_clear(ctl);
    free(ctl->lines);
    buffer_done(&ctl->text);
    buffer_done(&ctl->answer);
    free(ctl);
    (void)fuse_reply_err(req, 0);
}

const struct fuse_lowlevel_ops ctl_operations = {
    .open = ctl_open,
    .read = ctl_read,
    .write = ctl_write,
    .release = ctl_release,
};
