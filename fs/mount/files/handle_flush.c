/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which close(2) of an open file publishes it (handle_flush_effect). The kernel does not say whether other
 * copies of a descriptor exist. So this file remembers the processes that have written, and looks for copies in /proc.
 */
#include "fs/mount/files/handle.h"

#include <fcntl.h>

#include "common/base/clock.h"
#include "fs/mount/base/process_files.h"
#include "fs/mount/kernel/device.h"

/* Forgets writers that have exited. */
static void drop_gone_writers(struct writing *writing)
{
    size_t kept = 0;
    for (size_t i = 0; i < writing->count; i++) {
        if (process_is_gone(&writing->processes[i])) {
            process_close(&writing->processes[i]);
        } else {
            writing->processes[kept++] = writing->processes[i];
        }
    }
    writing->count = kept;
}

static bool has_writer(const struct writing *writing, pid_t tgid)
{
    for (size_t i = 0; i < writing->count; i++) {
        if (writing->processes[i].tgid == tgid) {
            return true;
        }
    }
    return false;
}

void handle_note_write(struct handle *handle, pid_t tid)
{
    struct writing *writing = &handle->writing;
    handle->unsent = UNSENT_WRITES;
    handle->written_ms = clock_boottime_ms();
    /* Most callers are the main thread of their process, so try the tid as a pid first. This saves reading /proc. */
    if (tid == 0 || has_writer(writing, tid)) {
        return;
    }
    if (writing->count == HANDLE_WRITERS_MAX) {
        drop_gone_writers(writing);
    }
    struct process writer =
        writing->count < HANDLE_WRITERS_MAX ? process_open(tid) : (struct process){.pidfd = -1};
    if (writer.pidfd < 0) {
        writing->has_unknown = true;
    } else if (has_writer(writing, writer.tgid)) {
        process_close(&writer);
    } else {
        writing->processes[writing->count++] = writer;
    }
}

void handle_note_page(struct inode *inode)
{
    FOR_EACH_CHANGER(inode, handle)
    {
        if ((handle->flags & O_ACCMODE) == O_RDWR) {
            handle->unsent = UNSENT_WRITES;
        }
    }
}

/* Tells whether this process or one of its children appears to have a copy of the handle's descriptor. /proc does not show
 * which handle a descriptor belongs to. So the function counts the writable descriptors that these processes have on
 * the file. It also counts the process's other handles on the file. If there are more descriptors than handles, one
 * descriptor is assumed to be a copy. */
static enum answer has_copy(const struct mount *mount, const struct handle *handle, pid_t tgid)
{
    const struct inode *inode = handle->inode;
    size_t other_handles = 0;
    FOR_EACH_CHANGER(inode, other)
    {
        other_handles +=
            other != handle && handle_is_writer(other) && other->opener.tgid == tgid ? 1 : 0;
    }
    return process_has_writers(tgid, inode_nodeid(mount, inode->ino, FACE_FILE), other_handles);
}

static bool writes_new_content(const struct handle *handle)
{
    return (handle->flags & (O_TRUNC | O_EXCL)) != 0;
}

/* Selects the descriptors that look like those of the handle: at any position, until it has been written. */
static struct descriptor_filter copies_of(const struct mount *mount, const struct handle *handle)
{
    return (struct descriptor_filter){.st_ino = inode_nodeid(mount, handle->inode->ino, FACE_FILE),
                                      .access_modes = ACCESS_MODE(handle->flags),
                                      .position = handle->writing.end,
                                      .device = device_number(mount->device)};
}

void handle_note_open(const struct mount *mount, struct handle *handle)
{
    if (!writes_new_content(handle)) {
        return;
    }
    handle->opener_had_file = ANSWER_NO;
    FOR_EACH_CHANGER(handle->inode, other)
    {
        if (other != handle) {
            handle->opener_had_file =
                process_has_descriptors(handle->opener.tgid, copies_of(mount, handle), 0);
            return;
        }
    }
}

/* Tells whether the process may have a descriptor of another handle that looks like a copy of this one. */
static enum answer may_have_alike(const struct handle *handle, pid_t tgid)
{
    enum answer answer = ANSWER_NO;
    FOR_EACH_CHANGER(handle->inode, other)
    {
        if (other != handle && ACCESS_MODE(other->flags) == ACCESS_MODE(handle->flags) &&
            (other->writing.end == handle->writing.end || (other->flags & O_ACCMODE) == O_RDWR)) {
            if (tgid != handle->opener.tgid || tgid == other->opener.tgid) {
                return ANSWER_YES;
            }
            answer = handle->opener_had_file;
        }
    }
    return answer;
}

/* Tells whether the handle is writing new content, and the process certainly has a copy of its descriptor. A false alarm
 * would let close(2) return before the publish, and the process may have inherited descriptors of other handles. So a
 * copy must also stand where this handle's last write has ended, and no other handle of the process may look the same. */
static enum answer has_certain_copy(const struct mount *mount, const struct handle *handle,
                                    pid_t tgid)
{
    /* A script keeps a lock file or a registration open, and others must see what it says: `echo $$ >&9`. */
    bool is_held = handle->locks != NULL || handle->inode->attr.owner != 0;
    if (!writes_new_content(handle) || handle->writing.end == 0 || is_held) {
        return ANSWER_NO;
    }
    enum answer alike = may_have_alike(handle, tgid);
    if (alike == ANSWER_YES || alike == ANSWER_HIDDEN) {
        return ANSWER_NO;
    }
    enum answer answer = process_has_descriptors(tgid, copies_of(mount, handle), 0);
    return answer == ANSWER_YES && alike == ANSWER_UNKNOWN ? ANSWER_UNKNOWN : answer;
}

/* Tells whether a process that could have inherited the descriptor still has it open. Checks the opener and its children. If
 * the FLUSH comes from another process (the "flusher"), also checks the flusher, its children, its parent and its
 * siblings. */
static enum answer is_copy_left(const struct mount *mount, const struct handle *handle,
                                struct process_family flusher)
{
    pid_t opener = handle->opener.tgid;
    enum answer answer = has_copy(mount, handle, opener);
    if (answer == ANSWER_YES || flusher.tgid == opener) {
        return answer;
    }
    answer = answer_or(answer, has_copy(mount, handle, flusher.tgid));
    if (answer == ANSWER_YES || flusher.parent == opener) {
        return answer;
    }
    return answer_or(answer, has_copy(mount, handle, flusher.parent));
}

/* The checks that read /proc prove nothing if the process exits meanwhile. That is why the exit is checked again. */
static enum answer can_write(const struct mount *mount, const struct handle *handle,
                             const struct process *writer)
{
    if (process_is_gone(writer)) {
        return ANSWER_NO;
    }
    switch (process_other_is_ending(writer->tgid)) {
    case ANSWER_YES:
        return ANSWER_NO;
    case ANSWER_UNKNOWN:
        return ANSWER_UNKNOWN;
    case ANSWER_NO:
    case ANSWER_HIDDEN:
        break;
    }

    enum answer answer = has_copy(mount, handle, writer->tgid);
    return process_is_gone(writer) ? ANSWER_NO : answer;
}

/* Tells whether a process other than `flusher` has written, and has not exited or closed the file since. */
static enum answer has_other_writer(const struct mount *mount, const struct handle *handle,
                                    pid_t flusher)
{
    enum answer answer = ANSWER_NO;
    for (size_t i = 0; i < handle->writing.count && answer != ANSWER_YES; i++) {
        if (handle->writing.processes[i].tgid != flusher) {
            answer = answer_or(answer, can_write(mount, handle, &handle->writing.processes[i]));
        }
    }
    return answer;
}

/* Tells whether more may be written after this close. */
static enum answer stays_open(const struct mount *mount, const struct handle *handle,
                              struct process_family flusher)
{
    bool is_opener = flusher.tgid == handle->opener.tgid;
    bool is_opener_gone = process_is_gone(&handle->opener);
    bool has_written = handle->writing.has_unknown || has_writer(&handle->writing, flusher.tgid);
    enum answer answer = has_other_writer(mount, handle, flusher.tgid);
    if (answer == ANSWER_YES) {
        return answer;
    }
    if (handle->unsent == UNSENT_WRITES && (is_opener || (is_opener_gone && has_written))) {
        return answer_or(answer, has_certain_copy(mount, handle, flusher.tgid));
    }
    if (is_opener_gone) {
        return ANSWER_YES;
    }
    answer = answer_or(answer, is_copy_left(mount, handle, flusher));
    /* A process that has only inherited the descriptor has no result to wait for. */
    return answer == ANSWER_HIDDEN && !is_opener && !has_written ? ANSWER_YES : answer;
}

/* Asks `question` about the process of the blocked thread `tid`. */
static enum answer ask_for_flusher(
    const struct mount *mount, const struct handle *handle, pid_t tid,
    enum answer (*question)(const struct mount *, const struct handle *, struct process_family))
{
    struct process_family flusher = {.tgid = tid};
    if (handle->opener.tgid == 0) {
        return ANSWER_HIDDEN;
    }
    switch (tid == handle->opener.tgid ? ANSWER_YES : process_read_family(tid, &flusher)) {
    case ANSWER_NO:
    case ANSWER_HIDDEN:
        return ANSWER_HIDDEN;
    case ANSWER_UNKNOWN:
        return ANSWER_UNKNOWN;
    case ANSWER_YES:
        break;
    }
    return question(mount, handle, flusher);
}

enum flush_effect handle_flush_effect(const struct mount *mount, const struct handle *handle,
                                      pid_t tid)
{
    if (!handle_has_changes(handle)) {
        return handle->has_permissions ? FLUSH_PUBLISHES : FLUSH_KEEPS;
    }
    switch (ask_for_flusher(mount, handle, tid, stays_open)) {
    case ANSWER_YES:
        return FLUSH_KEEPS;
    case ANSWER_HIDDEN:
        /* Each close may be the last. But a truncation alone must not use up the condition of the writes after it. */
        return handle->unsent == UNSENT_WRITES || !handle->is_conditional ? FLUSH_PUBLISHES
                                                                          : FLUSH_KEEPS;
    case ANSWER_UNKNOWN:
        /* /proc would not answer before execve(2) has its reply. If no copy is left, RELEASE follows at once. */
        return process_is_executing(tid) ? FLUSH_KEEPS : FLUSH_UNKNOWN;
    case ANSWER_NO:
        break;
    }
    return FLUSH_PUBLISHES;
}

enum answer handle_is_abandoned(const struct mount *mount, const struct handle *handle, pid_t tid)
{
    bool is_unfinished = handle->unsent == UNSENT_TRUNCATION ||
                         (handle->is_conditional && handle_has_changes(handle));
    if (!is_unfinished || !process_is_killed(tid)) {
        return ANSWER_NO;
    }
    switch (ask_for_flusher(mount, handle, tid, is_copy_left)) {
    case ANSWER_NO:
        return ANSWER_YES;
    case ANSWER_UNKNOWN:
        return ANSWER_UNKNOWN;
    case ANSWER_YES:
    case ANSWER_HIDDEN:
        break;
    }
    return ANSWER_NO;
}
