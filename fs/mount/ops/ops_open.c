/* SPDX-License-Identifier: Apache-2.0
 *
 * Handles OPEN, in these steps:
 *
 * 1. The name is checked. The kernel opens the file that a lookup has found, but another host may just have
 *    removed or renamed that file. Writes to the file would then be lost, and a lock would exclude nobody. So a read
 *    barrier precedes every open for writing. The same goes for an empty file, which might be a lock file. If the name
 *    has changed, the kernel is made to retry the open (attempt.h). If the retry also finds a removed file, that file was
 *    removed during the open(2). The program then gets the file's last content (removed.h).
 * 2. A reader waits briefly if the content is being written.
 * 3. The whole content is fetched, so that no outage can take it from the open file.
 * 4. Programs share the file's current kernel inode (kinode). There are three exceptions, in which the kernel is made to
 *    retry and gets another kinode: the kinode is old, O_TRUNC would hit readers, or a reader would see a file that
 *    was just emptied. If the path ends in a bind mount, the retry reaches the same kinode. The open then waits briefly
 *    for the other programs to close the file, and otherwise behaves as on a local disk.
 */
#include "fs/mount/ops/ops.h"

#include <errno.h>
#include <fcntl.h>

#include "common/base/clock.h"
#include "fs/mount/files/mapped.h"
#include "fs/mount/files/recognized.h"
#include "fs/mount/inject/inject.h"
#include "fs/mount/locks/lease.h"
#include "fs/mount/locks/opened_path.h"
#include "fs/mount/locks/owner.h"
#include "fs/mount/nodes/prefetch.h"
#include "fs/mount/publish/reader.h"
#include "fs/mount/publish/stat.h"
#include "fs/mount/publish/unfinished.h"
#include "fs/mount/publish/writer.h"
#include "fs/mount/tasks/path_check.h"

/* A read-only open of an empty file uses the cached state if the leader does not answer within this time. */
#define LOCK_FILE_MS 1000u

struct open_task {
    struct task task;
    uint64_t nodeid;
    uint64_t mark;     /* mount->change_count when the request came */
    uint64_t began_ns; /* CLOCK_MONOTONIC */
};

/* ---- the open file ---- */

/* True if the open file bypasses the page cache. Writers normally do. The exception is O_RDWR before Linux 6.6, because
 * those kernels cannot map a file that bypasses the cache. During a conditional change even O_RDWR bypasses the cache,
 * because other programs must not see the change before the commit. */
static bool is_direct(const struct mount *mount, const struct inode *inode, int flags)
{
    if (lease_forbids_page_cache(inode) || (flags & O_ACCMODE) == O_WRONLY) {
        return true;
    }
    return handle_may_change(flags) &&
           (mount->direct_maps || publish_conditional_writer(inode) != NULL);
}

/* `replaced` is the version that a reader has fetched while the file was replaced, or NULL. */
static enum err open_file(struct task *task, struct kinode *kinode, bool created, uint64_t began_ns,
                          const struct version *replaced)
{
    struct mount *mount = task->mount;
    struct inode *inode = task->inode;
    int flags = task->fi.flags;
    struct handle *handle = handle_open(mount, inode, flags, ops_tid(task));
    if (handle == NULL) {
        return ERR_MEMORY;
    }
    handle->caller = caller_ref(task->caller);
    enum err err = reader_open(mount, handle, kinode, began_ns, replaced);
    if (err == ERR_OK && (flags & O_TRUNC) != 0 && !created) {
        err = writer_truncate_at_open(mount, handle);
    }
    /* If this open did not truncate, any pending change belongs to another writer. */
    if (handle->unsent == UNSENT_TRUNCATION) {
        owner_guard(handle);
        ops_note_author(task->req, handle, task->kills_privilege);
    }
    if (err != ERR_OK) {
        handle_close(mount, handle);
        return err;
    }
    versions_record(mount, inode);
    task->fi.fh = (uint64_t)(uintptr_t)handle;
    /* Cached pages can be kept, because every change invalidates them. */
    task->fi.keep_cache = inode->promised;
    task->fi.direct_io = is_direct(mount, inode, flags);
    handle->direct = task->fi.direct_io;
    inode->pages = inode->pages || (!handle->direct && kinode_is_current(kinode));
    task->fi.noflush = !handle->flushes;
    return ERR_OK;
}

enum purpose ops_open_purpose(const struct task *task)
{
    int flags = task->fi.flags;
    if (task->inode != NULL && !reader_may_keep(task->mount, task->inode)) {
        return FOR_ANYTHING;
    }
    if ((flags & O_TRUNC) != 0) {
        return FOR_REPLACING;
    }
    return handle_may_change(flags) ? FOR_ANYTHING : FOR_READING;
}

enum err ops_file_open(struct task *task, bool created)
{
    struct kinode *kinode = kinode_choose(task->mount, task->inode, ops_open_purpose(task));
    (void)task_caller(task);
    return open_file(task, kinode, created, clock_monotonic_ns(), NULL);
}

static bool needs_content(const struct inode *inode, int flags)
{
    if (!handle_may_change(flags)) {
        return publish_needs_base(inode, NULL) || publish_replaces_since_ns(inode) != 0;
    }
    /* A program that only appends needs no content, unless the file has been removed. The appends to a removed file are
     * applied on this host, which needs the old content for that. */
    bool appends = (flags & O_APPEND) != 0 && (flags & O_ACCMODE) == O_WRONLY && !inode->gone;
    if ((flags & O_TRUNC) != 0 || appends) {
        /* Readers need a complete content to keep it across a replacement by this host, and to see the appends after a
         * removal. */
        return content_begun(inode) != NULL && kinodes_have_readers(inode);
    }
    return publish_needs_base(inode, NULL);
}

static bool has_content(const struct task *task)
{
    return !needs_content(task->inode, task->fi.flags) || content_current(task->inode) != NULL;
}

static void fetch_content(struct task *task)
{
    if (has_content(task)) {
        task->done(task, ERR_OK);
    } else {
        task_fetch(task, task->done);
    }
}

void ops_open_fetch(struct task *task, void (*done)(struct task *task, enum err err))
{
    task->done = done;
    if ((task->fi.flags & O_TRUNC) != 0 && mapped_write_back_of(task->mount, task->inode)) {
        /* Dirty pages must be written back first, because a later writeback would extend the file again. */
        task_reply(task, fetch_content);
    } else {
        fetch_content(task);
    }
}

/* ---- open ---- */

static void open_reply(struct task *task)
{
    if (fuse_reply_open(task->req, &task->fi) != 0) {
        struct handle *handle = task_handle(&task->fi);
        if (handle->unsent == UNSENT_TRUNCATION) {
            (void)publish_now(task->inode, NULL);
        }
        handle_close(task->mount, handle);
    }
    task_end(task);
}

static void open_start(struct task *task);

static bool may_wait(const struct open_task *open)
{
    return (clock_monotonic_ns() - open->began_ns) / 1000000 < READER_WAIT_MS_MAX;
}

/* True if the open can use the kinode that it has reached, and disturbs no other program. */
static bool suits(const struct open_task *open, const struct kinode *kinode)
{
    const struct task *task = &open->task;
    enum purpose purpose = ops_open_purpose(task);
    bool is_free = !kinode_is_reserved_otherwise(task->mount, kinode, purpose);
    switch (purpose) {
    case FOR_ANYTHING:
        break;
    case FOR_READING:
        return is_free &&
               (kinode->opens == 0 ||
                (kinode_is_current(kinode) && !reader_needs_old(task->inode, open->began_ns) &&
                 !handle_has_failed_truncation(task->inode, kinode)));
    case FOR_REPLACING:
        /* Readers have nothing to lose if the file is empty. */
        return is_free && kinode_is_current(kinode) &&
               (kinode->readers == 0 || publish_length(task->inode, NULL) == 0);
    }
    return kinode_is_current(kinode);
}

/* Handles an open that has reached an unsuitable kinode. Returns true if the task has ended or is waiting. */
static bool avoid_kinode(struct open_task *open, struct kinode *kinode)
{
    struct task *task = &open->task;
    enum purpose purpose = ops_open_purpose(task);
    pid_t tid = ops_tid(task);
    if (recognized_serves_nfs(kinode, tid)) {
        readers_move_on(task->mount, task->inode, kinode);
        return false;
    }
    enum second_try second_try = path_check_second_try(task);
    if (second_try == SECOND_TRY_IMPOSSIBLE) {
        return false;
    }
    /* All writers share one kinode, so a retry would lead a writer back to it. */
    bool is_for_writers = purpose != FOR_READING && kinode->writers > 0;
    if (!is_for_writers && second_try == SECOND_TRY_LEFT && retry_ask(task, purpose)) {
        return true;
    }
    /* A reader can use this kinode if the open has been retried with a new lookup. That lookup chose the kinode while
     * it was current, so its version is no older than this open(2). */
    if (purpose == FOR_READING && second_try == SECOND_TRY_LOOKED_UP && kinode->writers == 0) {
        return false;
    }
    if (may_wait(open) && handle_users_may_leave(task->mount, task->inode, kinode, tid)) {
        task_pause(task, open_start);
        return true;
    }
    /* Otherwise a program that keeps the file open would hide all changes from programs that open it later. */
    if (!reader_needs_old(task->inode, open->began_ns)) {
        readers_move_on(task->mount, task->inode, kinode);
    }
    return false;
}

/* True if another program on this host was already replacing the content when the open began, and is halfway done. */
static bool is_half_written(const struct open_task *open)
{
    const struct task *task = &open->task;
    return publish_replaces_since_ns(task->inode) <= open->began_ns &&
           reader_may_keep(task->mount, task->inode) &&
           reader_must_wait(task->inode, ops_tid(task));
}

static void open_finish(struct open_task *open, struct kinode *kinode,
                        const struct version *replaced)
{
    struct task *task = &open->task;
    bool wants_newest = replaced == NULL && !kinode_is_current(kinode) && retry_is_impossible(task);
    enum err err = open_file(task, kinode, false /* created */, open->began_ns, replaced);
    if (err != ERR_OK) {
        task_fail_in_order(task, err);
        return;
    }
    task_handle(&task->fi)->wants_newest = wants_newest;
    opened_path_begin(task->mount, task_handle(&task->fi), task->path);
    task_reply(task, open_reply);
}

static void open_fetched(struct task *task, enum err err)
{
    struct open_task *open = (void *)task;
    struct kinode *kinode = kinode_find(task->inode, open->nodeid);
    if (err != ERR_OK || kinode == NULL) {
        task_fail_in_order(task, err != ERR_OK ? err : ERR_STALE);
        return;
    }
    if (!handle_may_change(task->fi.flags) && is_half_written(open) && may_wait(open)) {
        task_pause(task, open_start);
        return;
    }
    if (!kinode_is_temporary(open->nodeid) && !suits(open, kinode) && avoid_kinode(open, kinode)) {
        return;
    }
    open_finish(open, kinode, NULL);
}

/* True if the open can do without the changes that are made while it fetches the file (fetch_goal.opens). A running
 * program must keep a complete content at the next change, and changes by this host are built on the newest one. */
static bool may_lag(const struct task *task)
{
    return !handle_may_change(task->fi.flags) && !handle_executes(task->fi.flags) &&
           task->inode->publish == NULL && !handle_has_changers(task->inode);
}

static void lagging_fetched(struct task *task, enum err err)
{
    const struct version *replaced = &task->fetch.replaced;
    struct kinode *kinode = task->fetch.goal.opens;
    if (err != ERR_OK || (replaced->content == NULL && may_lag(task))) {
        open_fetched(task, err);
    } else if (reader_may_open_late(task->mount, task->inode, kinode, replaced)) {
        open_finish((void *)task, kinode, replaced);
    } else {
        ops_open_fetch(task, open_fetched);
    }
}

static bool must_wait(const struct open_task *open)
{
    const struct task *task = &open->task;
    if (handle_may_change(task->fi.flags)) {
        return false;
    }
    /* An injection might open the file for writing, which would make execve(2) fail with ETXTBSY. So execve(2) waits for
     * that injection. */
    bool is_busy = handle_executes(task->fi.flags) && inject_will_open(task->mount, task->inode);
    return (is_busy || unfinished_is_awaited(task->mount, task->inode)) && may_wait(open);
}

/* Returns the bits of the mode that can apply to the caller. With an ACL, those of the group are an upper limit. */
static unsigned granted_at_most(const struct task *task, const struct caller *caller)
{
    struct stat shown;
    shown_stat(task->mount, task->inode, FACE_FILE, &shown);
    if (caller->identity.uid == shown.st_uid) {
        return shown.st_mode >> 6;
    }
    if (caller_is_member(caller, shown.st_gid)) {
        return shown.st_mode >> 3;
    }
    bool is_other = caller->groups_known == GROUPS_ALL && !task->inode->attr.has_xattrs;
    return is_other ? shown.st_mode : shown.st_mode | shown.st_mode >> 3;
}

/* True if the kernel has let the caller pass by an old mode. That happens if the mode changes during the request. It
 * also happens beside a writer, because the kernel ignores the attributes that a write overtakes. */
static bool is_shut_out(const struct open_task *open)
{
    const struct task *task = &open->task;
    const struct inode *inode = task->inode;
    int flags = task->fi.flags;
    bool may_be_old = inode->permissions_mark > (handle_has_changers(inode) ? 0 : open->mark);
    if (!may_be_old || !task->mount->options->default_permissions ||
        fuse_req_ctx(task->req)->uid == 0) {
        return false;
    }
    unsigned wanted = handle_may_change(flags) ? W_OK : 0;
    if ((flags & O_ACCMODE) != O_WRONLY) {
        wanted |= handle_executes(flags) ? X_OK : R_OK;
    }
    struct caller *caller = task_read_caller(task->req);
    bool is_out = caller != NULL && !caller_is_squashed(caller) && !caller->is_capable_elsewhere &&
                  (wanted & ~granted_at_most(task, caller)) != 0;
    caller_unref(caller);
    return is_out && !retry_is_impossible(task);
}

static void open_start(struct task *task)
{
    struct open_task *open = (void *)task;
    if (!path_check_open(task, ops_open_purpose(task))) {
        return;
    }
    if (is_shut_out(open)) {
        task_fail(task, ERR_ACCESS);
        return;
    }
    if (must_wait(open)) {
        task_pause(task, open_start);
    } else if (may_lag(task) && !has_content(task)) {
        const struct fetch_goal goal = {.opens = kinode_find(task->inode, open->nodeid)};
        task_fetch_for(task, goal, lagging_fetched);
    } else {
        ops_open_fetch(task, open_fetched);
    }
}

static void open_synced(struct task *task)
{
    path_check_settle(task, open_start);
}

static void sync_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    (void)answer;
    if (err != ERR_OK && handle_may_change(task->fi.flags)) {
        task_fail(task, task_refusal(err));
    } else {
        if (err == ERR_OK) {
            path_check_note_barrier(task);
        }
        /* A reader can open the file even without a leader. After a reconnect, task_reply waits until the mount knows
         * which files were removed meanwhile. */
        bool settles = handle_may_change(task->fi.flags) || (err == ERR_OK && ops_tid(task) == 0);
        task_reply(task, settles ? open_synced : open_start);
    }
}

static void open_permitted(struct task *task)
{
    struct mount *mount = task->mount;
    struct inode *inode = task->inode;
    bool may_change = handle_may_change(task->fi.flags);
    prefetch_note_open(mount, inode, task->caller, needs_content(inode, task->fi.flags));
    if (mount->options->linearizable && !may_change) {
        task_barrier(task, open_start);
    } else if (may_change || (inode->attr.data_bytes == 0 && mount_is_up_to_date(mount))) {
        task->call_ms = may_change ? 0 : LOCK_FILE_MS;
        task_call(task, REQUEST_SYNC(), sync_answered);
    } else {
        open_start(task);
    }
}

/* True if the cached modes prove that the caller may reach the file and read it. */
static bool may_read(const struct task *task)
{
    const struct inode *node = task->inode;
    for (size_t depth = 0; node != NULL && depth < INODE_DEPTH_MAX; depth++) {
        int access = depth == 0 ? R_OK : X_OK;
        if (node->attr.has_xattrs || node->attr.links > 1 ||
            !caller_may(task->caller, &node->attr, access)) {
            return false;
        }
        if (node->ino == task->mount->root_ino) {
            return true;
        }
        node = inode_parent(task->mount, node);
    }
    return false;
}

/* True if the kernel has let a privileged caller pass, and the replicas might not. The caller could otherwise read what
 * another user has brought into the cache. */
static bool needs_replica_check(struct task *task)
{
    return task->caller != NULL && !may_read(task) && caller_is_squashed(task_caller(task));
}

static void check_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    if (err == ERR_OK) {
        (void)task_take_answer(task->mount, answer, false /* make */);
    }
    /* The replica does not know a file that is removed or has no name yet. */
    if (err == ERR_OK || err == ERR_STALE) {
        open_permitted(task);
    } else {
        task_fail(task, err);
    }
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
    if (face == FACE_DIR || (may_change && mount_is_without_leader(mount))) {
        (void)fuse_reply_err(req, face == FACE_DIR ? ESTALE : EROFS);
        return;
    }
    struct open_task *open = task_new(req, inode, sizeof *open);
    if (open == NULL) {
        return;
    }
    open->task.fi = *fi;
    open->nodeid = nodeid;
    retry_take(&open->task, &(struct walk_change){.ends = {inode}});
    open->mark = mount->change_count;
    open->began_ns = clock_monotonic_ns();
    if (may_change || content_current(inode) == NULL || inode->ahead.unread_bytes != 0) {
        (void)task_caller(&open->task); /* The open file, or reading ahead, will ask the replica. */
    }
    if (caller_is_squashed_root(open->task.caller, &inode->attr,
                                (fi->flags & O_ACCMODE) != O_WRONLY, may_change)) {
        task_fail(&open->task, ERR_ACCESS);
        return;
    }
    if (needs_replica_check(&open->task)) {
        Wire__Address *at = AT_INO(inode->ino);
        task_call(&open->task,
                  (fi->flags & O_ACCMODE) != O_WRONLY ? REQUEST_DATA(at, .bytes_max = 0)
                                                      : REQUEST_LOOKUP(at),
                  check_answered);
    } else {
        open_permitted(&open->task);
    }
}
