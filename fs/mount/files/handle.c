/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks open files from OPEN or CREATE to RELEASE, and collects the facts that decide when to publish.
 */
#include "fs/mount/files/handle.h"

#include <fcntl.h>
#include <stdlib.h>

#include <utlist.h>

#include "common/base/logging.h"
#include "common/base/text.h"
#include "fs/mount/files/mapped.h"
#include "fs/mount/files/reader.h"
#include "fs/mount/kernel/device.h"

/* A program that only reads or replaces a file is assumed to close it within this time. */
#define SHORT_USE_MS 200u

#define FLAG_EXEC 0x20 /* __FMODE_EXEC of Linux */

struct handle *handle_open(struct mount *mount, struct inode *inode, int flags, pid_t tid)
{
    struct handle *handle = malloc(sizeof *handle);
    if (handle == NULL) {
        return NULL;
    }
    *handle = (struct handle){
        .id = ++mount->last_handle_id,
        .inode = inode,
        .flags = flags,
        .opened_ms = uv_now(mount->loop),
        .opened_mzxid = inode->attr.mzxid,
        /* Request FLUSH for writers, and for readers of a file with byte-range locks. Those readers need it because a
         * process releases such locks at its first close(2). */
        .flushes = handle_may_change(flags) || inode->has_range_locks,
        .opener_tid = tid,
        .opener = handle_may_change(flags) ? process_open(tid) : (struct process){.pidfd = -1},
    };
    if ((flags & O_ACCMODE) == O_RDWR) {
        mapped_open(mount, inode);
    }
    if (handle_may_change(flags)) {
        DL_PREPEND2(inode->handles, handle, previous, next);
    } else {
        DL_APPEND2(inode->handles, handle, previous, next);
    }
    DL_APPEND2(mount->handles, handle, all_previous, all_next);
    inode_ref(inode);
    content_note_use(mount, inode);
    return handle;
}

void handle_close(struct mount *mount, struct handle *handle)
{
    handle->inode->dead_handles -= handle->dead ? 1 : 0;
    reader_close(mount, handle);
    DL_DELETE2(handle->inode->handles, handle, previous, next);
    DL_DELETE2(mount->handles, handle, all_previous, all_next);
    process_close(&handle->opener);
    for (size_t i = 0; i < handle->writing.count; i++) {
        process_close(&handle->writing.processes[i]);
    }
    if ((handle->flags & O_ACCMODE) == O_RDWR) {
        mapped_close(handle->inode);
    }
    caller_unref(handle->caller);
    inode_unref(mount, handle->inode);
    free(handle);
}

void handle_close_all(struct mount *mount)
{
    while (mount->handles != NULL) {
        handle_close(mount, mount->handles);
    }
}

bool handle_has_changers(const struct inode *inode)
{
    return inode->handles != NULL && handle_may_change(inode->handles->flags);
}

void handle_kill(struct handle *handle)
{
    handle->inode->dead_handles += handle->dead ? 0 : 1;
    handle->dead = true;
}

pid_t handle_opener(struct handle *handle)
{
    if (handle->opener.tgid == 0) {
        handle->opener.tgid = process_other_tgid(handle->opener_tid);
    }
    return handle->opener.tgid;
}

void handle_warn(struct mount *mount, struct handle *handle, const char *event, const char *action)
{
    struct buffer path = {0};
    struct buffer word = {0};
    if (inode_path(mount, handle->inode, &path) == ERR_OK &&
        text_escape(&word, path.data, path.len, true /* blanks_too */) == ERR_OK) {
        log_warn(handle_may_change(handle->flags) ? "writer" : "reader", event,
                 "path=%.*s pid=%d action=\"%s\"", (int)word.len, (const char *)word.data,
                 (int)handle_opener(handle), action);
    }
    buffer_done(&path);
    buffer_done(&word);
}

static bool is_young(const struct mount *mount, const struct handle *handle)
{
    return uv_now(mount->loop) - handle->opened_ms < SHORT_USE_MS;
}

bool handle_users_may_leave(const struct mount *mount, const struct inode *inode,
                            const struct kinode *kinode, pid_t tid)
{
    for (const struct handle *handle = inode->handles; handle != NULL; handle = handle->next) {
        if (handle->nodeid == kinode->nodeid &&
            (handle->opener_tid == tid || !is_young(mount, handle))) {
            return false;
        }
    }
    return kinode->opens > 0;
}

bool handle_has_young_sharer(const struct mount *mount, const struct handle *handle)
{
    for (const struct handle *other = handle->inode->handles; other != NULL; other = other->next) {
        if (other->nodeid == handle->nodeid && other->opener_tid != handle->opener_tid &&
            is_young(mount, other)) {
            return true;
        }
    }
    return false;
}

bool handle_is_inherited_by(const struct mount *mount, struct inode *inode, pid_t tgid)
{
    size_t opened = 0;
    for (struct handle *handle = inode->handles; handle != NULL; handle = handle->next) {
        opened += !handle_is_writer(handle) && handle_opener(handle) == tgid ? 1 : 0;
    }
    const struct descriptor_filter readers = {.st_ino = inode_nodeid(mount, inode->ino, FACE_FILE),
                                              .access_modes = ACCESS_MODE(O_RDONLY)};
    return process_descriptors(tgid, readers) > opened;
}

bool handle_has_failed_truncation(const struct inode *inode, const struct kinode *kinode)
{
    if (kinode->replacers == 0) {
        return false;
    }
    FOR_EACH_CHANGER(inode, handle)
    {
        if (handle->nodeid == kinode->nodeid && (handle->flags & O_TRUNC) != 0 &&
            handle->lost != ERR_OK) {
            return true;
        }
    }
    return false;
}

struct handle *handle_find_changer(const struct inode *inode, uint64_t id)
{
    FOR_EACH_CHANGER(inode, handle)
    {
        if (handle->id == id) {
            return handle;
        }
    }
    return NULL;
}

struct handle *handle_find_reader(const struct inode *inode, uint64_t nodeid, pid_t tid)
{
    struct handle *handle = inode->handles;
    while (handle != NULL && !(handle->nodeid == nodeid && handle->role != ROLE_TAILING_READER &&
                               handle->opener_tid == tid)) {
        handle = handle->next;
    }
    return handle;
}

struct handle *handle_find_unwritten(const struct inode *inode, pid_t tid)
{
    struct handle *handle = inode->publish == NULL ? inode->handles : NULL;
    while (handle != NULL && !(handle_is_writer(handle) && handle->opener_tid == tid &&
                               handle->opened_mzxid == inode->attr.mzxid)) {
        handle = handle->next;
    }
    return handle;
}

bool handle_is_written_by(const struct inode *inode, pid_t tid)
{
    pid_t tgid = process_tgid(tid);
    FOR_EACH_CHANGER(inode, handle)
    {
        if (handle_has_changes(handle) && handle->opener.tgid == tgid) {
            return true;
        }
    }
    return false;
}

bool handle_is_writer(const struct handle *handle)
{
    return (handle->flags & O_ACCMODE) != O_RDONLY;
}

bool handle_may_change(int flags)
{
    return (flags & O_ACCMODE) != O_RDONLY || (flags & O_TRUNC) != 0;
}

bool handle_executes(int flags)
{
    return (flags & FLAG_EXEC) != 0;
}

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

/* True if this process or one of its children appears to have a copy of the handle's descriptor. /proc does not show
 * which handle a descriptor belongs to. So the function counts the writable descriptors that these processes have on
 * the file. It also counts the process's other handles on the file. If there are more descriptors than handles, one
 * descriptor is assumed to be a copy. Returns `if_unknown` if there may be one that /proc does not show. */
static bool has_copy(const struct mount *mount, const struct handle *handle, pid_t tgid,
                     bool if_unknown)
{
    const struct inode *inode = handle->inode;
    size_t other_handles = 0;
    FOR_EACH_CHANGER(inode, other)
    {
        other_handles +=
            other != handle && handle_is_writer(other) && other->opener.tgid == tgid ? 1 : 0;
    }
    const struct descriptor_count count =
        process_writers(tgid, inode_nodeid(mount, inode->ino, FACE_FILE));
    return count.most > other_handles || (count.is_partial && if_unknown);
}

/* True if the handle is writing new content, and the process certainly has a copy of its descriptor. A false alarm
 * would let close(2) return before the publish, and the process may have inherited descriptors of other handles. So a
 * copy must also stand where this handle's last write has ended, and no other handle may look the same. */
static bool has_certain_copy(const struct mount *mount, const struct handle *handle, pid_t tgid)
{
    const struct inode *inode = handle->inode;
    const struct descriptor_filter copies = {.st_ino = inode_nodeid(mount, inode->ino, FACE_FILE),
                                             .access_modes = ACCESS_MODE(handle->flags),
                                             .position = handle->writing.end,
                                             .device = device_number(mount->device)};
    /* A script keeps a lock file or a registration open, and others must see what it says: `echo $$ >&9`. */
    bool is_held = handle->locks != NULL || inode->attr.owner != 0;
    if ((handle->flags & (O_TRUNC | O_EXCL)) == 0 || copies.position == 0 || is_held) {
        return false;
    }
    FOR_EACH_CHANGER(inode, other)
    {
        if (other != handle && ACCESS_MODE(other->flags) == copies.access_modes &&
            (other->writing.end == copies.position || (other->flags & O_ACCMODE) == O_RDWR)) {
            return false;
        }
    }
    size_t count = process_descriptors(tgid, copies);
    /* /proc hides the descriptors of a process in execve(2). If it has no copy, RELEASE follows at once. */
    return count != SIZE_MAX ? count > 0 : process_is_executing(tgid);
}

/* True if no process that could have inherited the descriptor still has it open. Checks the opener and its children. If
 * the FLUSH comes from another process (the "flusher"), also checks the flusher, its children, its parent and its
 * siblings. Returns `if_unknown` if that depends on what /proc does not show. */
static bool is_last_copy_closed(const struct mount *mount, const struct handle *handle,
                                pid_t flusher, bool if_unknown)
{
    pid_t opener = handle->opener.tgid;
    if (has_copy(mount, handle, opener, !if_unknown)) {
        return false;
    }
    pid_t parent = flusher == opener ? opener : process_parent(flusher);
    return (flusher == opener || !has_copy(mount, handle, flusher, !if_unknown)) &&
           (parent == opener || !has_copy(mount, handle, parent, !if_unknown));
}

/* True if a process other than `flusher` has written, and has not exited or closed the file since. The checks that read
 * /proc prove nothing if the process exits meanwhile. That is why the exit is checked again. */
static bool has_other_writer(const struct mount *mount, const struct handle *handle, pid_t flusher)
{
    for (size_t i = 0; i < handle->writing.count; i++) {
        const struct process *writer = &handle->writing.processes[i];
        if (writer->tgid != flusher && !process_is_gone(writer) &&
            !process_other_is_ending(writer->tgid) &&
            has_copy(mount, handle, writer->tgid, false /* if_unknown */) &&
            !process_is_gone(writer)) {
            return true;
        }
    }
    return false;
}

bool handle_flush_publishes(const struct mount *mount, const struct handle *handle, pid_t tid)
{
    if (!handle_has_changes(handle)) {
        return handle->has_permissions;
    }
    pid_t opener = handle->opener.tgid;
    pid_t flusher = tid == opener ? tid : process_tgid(tid);
    /* Without /proc each close may be the last. But a truncation alone must not use up the condition of the writes
     * that follow it. */
    bool publishes_blindly = handle->unsent == UNSENT_WRITES || !handle->is_conditional;
    bool is_opener_gone = opener != 0 && process_is_gone(&handle->opener);
    if (flusher == 0 || opener == 0) {
        return publishes_blindly;
    }
    if (has_other_writer(mount, handle, flusher)) {
        return false;
    }
    if (handle->unsent == UNSENT_WRITES &&
        (flusher == opener || (is_opener_gone && (handle->writing.has_unknown ||
                                                  has_writer(&handle->writing, flusher))))) {
        return !has_certain_copy(mount, handle, flusher);
    }
    return !is_opener_gone && is_last_copy_closed(mount, handle, flusher, publishes_blindly);
}

bool handle_is_abandoned(const struct mount *mount, const struct handle *handle, pid_t tid)
{
    return (handle->unsent == UNSENT_TRUNCATION ||
            (handle->is_conditional && handle_has_changes(handle))) &&
           process_is_killed(tid) &&
           is_last_copy_closed(mount, handle, process_tgid(tid), false /* if_unknown */);
}

bool handle_has_changes(const struct handle *handle)
{
    return handle->lost == ERR_OK && handle->unsent != UNSENT_NOTHING;
}

enum err handle_resize(struct handle *handle, off_t length)
{
    handle->lost = length == 0 && handle->lost != ERR_BAD_VERSION ? ERR_OK : handle->lost;
    return handle->lost;
}

void handle_changes_sent(struct inode *inode)
{
    FOR_EACH_CHANGER(inode, handle)
    {
        handle->sent = handle_has_changes(handle) || handle->has_permissions;
        handle->has_permissions = false;
        handle->is_conditional = handle->is_conditional && !handle->sent;
        handle->unsent = UNSENT_NOTHING;
    }
}

bool handle_changes_failed(struct inode *inode, enum err err)
{
    bool is_any = false;
    FOR_EACH_CHANGER(inode, handle)
    {
        handle->failed = handle->sent ? err : handle->failed;
        is_any = is_any || handle->sent;
    }
    return is_any;
}

void handle_changes_lost(struct inode *inode, enum err lost)
{
    FOR_EACH_CHANGER(inode, handle)
    {
        handle->lost = handle->sent ? lost : handle->lost;
    }
}

void handle_changes_dropped(struct inode *inode, enum err err, enum err lost)
{
    FOR_EACH_CHANGER(inode, handle)
    {
        if (handle_has_changes(handle) && lost != ERR_OK) {
            handle->lost = lost;
        } else if ((handle_has_changes(handle) || handle->has_permissions) && !handle->dead) {
            /* A dead handle needs no stored error, because it always returns EIO. */
            handle->failed = err;
        }
        handle->has_permissions = false;
        handle->unsent = UNSENT_NOTHING;
    }
}

enum err handle_take_error(struct handle *handle)
{
    enum err err = handle->failed;
    handle->failed = ERR_OK;
    return err == ERR_OK ? handle->lost : err;
}
