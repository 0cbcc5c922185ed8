/* SPDX-License-Identifier: Apache-2.0
 *
 * Publishes local writes before an unlock, in three phases:
 *
 * 1. Data from write(2) is published.
 * 2. The kernel writes back and drops the pages of mappings.
 * 3. Those pages are published, and all publishes are awaited.
 *
 * The order matters to databases, which write data to one file with write(2) and then announce the data in a mapped
 * file. Other programs might read the mapped file without a lock, so the data must be published first. Sending the data
 * first is usually enough, because the log entries of a session keep their order. But a publish that is sent in several
 * parts could be overtaken, so the flush waits for such a publish before it starts the next phase.
 *
 * Two kinds of changes stay unpublished, because their writers are not finished and the lock does not cover them:
 * - new content that another program is writing, because no reader may see half of it;
 * - a change that is conditional on a version, or that is incomplete because a write was refused.
 *
 * Invariant 1: a patch is sent as soon as this module decides to publish it. Otherwise a program could start to write
 * new content into the patch between the decision and the sending. So if another publish of the file is in flight, this
 * module waits for that publish first, and decides afterwards.
 */
#include "fs/mount/locks/unlock_flush.h"

#include <stddef.h>
#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

#include "common/base/check.h"
#include "fs/mount/base/process.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/files/mapped.h"
#include "fs/mount/publish/parts.h"
#include "fs/mount/publish/publish_internal.h"

/* The state of a flush's wait for the publish of one file. */
struct unlock_flush_file {
    struct publish_waiter waiter;
    struct unlock_flush *flush;
    struct inode *inode; /* one reference */
    bool publishes_next; /* publish the pending patch once the publish in flight has ended */
    struct unlock_flush_file *prev;
    struct unlock_flush_file *next;
};

/* ---- changes that stay unpublished ---- */

static bool is_pid(void *wanted, pid_t pid)
{
    return *(const pid_t *)wanted == pid;
}

/* Either mistake does harm here. So the parent's list of children, which is slower but cannot block, is the second source. */
static bool is_child(pid_t tgid, pid_t parent)
{
    struct process_family family;
    switch (process_other_family(tgid, &family)) {
    case ANSWER_YES:
        return family.parent == parent;
    case ANSWER_UNKNOWN:
        return process_find_child(parent, is_pid, &tgid) != ANSWER_NO;
    case ANSWER_NO:
    case ANSWER_HIDDEN:
        break;
    }
    return false;
}

/* True if the process is the lock holder, or the holder's parent or child. Also true if the mount cannot see
 * one of the two (pid 0). */
static bool is_relative(const struct process_family *holder, pid_t tgid)
{
    return tgid == 0 || holder->tgid == 0 || tgid == holder->tgid || tgid == holder->parent ||
           is_child(tgid, holder->tgid);
}

/* Classifies the processes that might still write to a file. If the file has writers of several classes, the highest
 * value applies. */
enum writers {
    WRITERS_GONE,
    WRITERS_OTHER,
    WRITERS_RELATIVE, /* the lock holder, its parent or its child */
};

/* A holder without relatives has ended, so all writers that are left are others. */
static enum writers writers_through(const struct handle *handle,
                                    const struct process_family *holder)
{
    enum writers found = WRITERS_GONE;
    bool has_relatives = holder->tgid != UNLOCK_FLUSH_NOBODY.tgid;
    if (handle->writing.has_unknown) {
        return has_relatives ? WRITERS_RELATIVE : WRITERS_OTHER;
    }
    for (size_t i = 0; i <= handle->writing.count && found != WRITERS_RELATIVE; i++) {
        const struct process *writer = i == 0 ? &handle->opener : &handle->writing.processes[i - 1];
        if (has_relatives && is_relative(holder, writer->tgid)) {
            found = WRITERS_RELATIVE;
        } else if (!process_is_gone(writer)) {
            found = WRITERS_OTHER;
        }
    }
    return found;
}

/* True if the next change of the file has living writers, and none of them is a relative of the lock's holder. That is
 * the change in flight, or else the pending one. */
static bool is_of_others(const struct publish *publish, const struct process_family *holder)
{
    enum writers found = WRITERS_GONE;
    FOR_EACH_CHANGER(publish->inode, handle)
    {
        if (publish->in_flight ? handle->sent : handle_has_changes(handle)) {
            enum writers more = writers_through(handle, holder);
            found = MAX(more, found);
        }
    }
    return found == WRITERS_OTHER;
}

/* True if the holder's exit will wait for the next change of the file. An exit closes descriptors by their numbers, and so often
 * unlocks first. On a full disk the unlock must then wait like that close, or the change is dropped and nobody hears of it. */
static bool is_of_exit(const struct unlock_flush *flush, const struct publish *publish)
{
    if (!flush->is_for_exit) {
        return false;
    }
    FOR_EACH_CHANGER(publish->inode, handle)
    {
        if ((publish->in_flight ? handle->sent : handle_has_changes(handle)) &&
            handle_is_used_by(handle, flush->holder.tgid)) {
            return true;
        }
    }
    return false;
}

/* True if the pending patch replaces all of the old content, or if the file has never had content. */
static bool is_new_content(const struct publish *publish)
{
    return !patch_needs_base(&publish->pending.patch) || publish->inode->attr.version == 0;
}

/* True if the pending patch must stay unpublished. Call only while nothing is in flight. */
static bool stays_unpublished(const struct unlock_flush *flush, const struct publish *publish)
{
    bool waits_for_pages = flush->phase <= PHASE_PAGES && mapped_is_written(publish->inode);
    return waits_for_pages || publish->pending.precondition.is_set ||
           publish->pending.refused.err != ERR_OK ||
           (is_new_content(publish) && (flush->holder.tgid == UNLOCK_FLUSH_NOBODY.tgid ||
                                        is_of_others(publish, &flush->holder)));
}

/* Lets the unlock ask for the next change if that may be the holder's. After a failure, such a change must not
 * replace the next holder's (fate.h). */
static void ask_for_holder(const struct unlock_flush *flush, struct publish *publish)
{
    struct change *change = publish->in_flight ? &publish->sent : &publish->pending;
    if (!is_of_others(publish, &flush->holder)) {
        change->is_asked = true;
        change->precedes_unlock = change->precedes_unlock || !is_of_exit(flush, publish);
    }
    if (flush->is_for_name && !publish->in_flight && is_new_content(publish)) {
        parts_note_overdue(publish->inode); /* Only its close gives CLOSE_WRITE. */
    }
}

/* ---- phases ---- */

static void resume(struct unlock_flush *flush);

static void file_free(struct unlock_flush_file *file)
{
    /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): the first has a next unless it is alone. */
    DL_DELETE(file->flush->files, file);
    inode_unref(file->flush->mount, file->inode);
    free(file);
}

/* Publishes the pending patch. If a publish is already in flight, only waits for that publish. Returns false if there
 * is nothing to wait for. */
static bool file_publish(struct unlock_flush_file *file)
{
    struct publish *publish = file->inode->publish;
    if (publish == NULL || (!publish->in_flight && stays_unpublished(file->flush, publish))) {
        return false;
    }
    ask_for_holder(file->flush, publish);
    file->waiter.is_close = is_of_exit(file->flush, publish);
    if (publish->in_flight) {
        return publish_await(file->inode, &file->waiter);
    }
    file->publishes_next = false;
    mapped_note_published(file->inode);
    return publish_begin(file->inode, &file->waiter);
}

static void file_done(struct publish_waiter *waiter, enum err err)
{
    struct unlock_flush_file *file = (void *)waiter;
    struct unlock_flush *flush = file->flush;
    bool publishes_next = file->publishes_next;
    (void)err; /* The writer gets the error. */
    /* The patch in flight has ended. Publish at most one more patch, because the next patch holds all remaining writes
     * from before the unlock. */
    file->publishes_next = false;
    if (!publishes_next || !file_publish(file)) {
        file_free(file);
        resume(flush);
    }
}

/* Waits for the inode's patch that is in flight. Also publishes the pending patch and waits for it. */
static void wait_for(struct unlock_flush *flush, struct inode *inode)
{
    struct unlock_flush_file *file = xmalloc(sizeof *file);
    *file = (struct unlock_flush_file){.waiter = {.done = file_done, .ignores_error = true},
                                       .flush = flush,
                                       .inode = inode,
                                       .publishes_next = true};
    inode_ref(inode);
    DL_APPEND(flush->files, file);
    if (!file_publish(file)) {
        file_free(file);
    }
}

/* True if the publish is so large that it may be sent in several parts. */
static bool is_uploaded(const struct publish *publish)
{
    return patch_bytes(&publish->pending.patch) > UPLOAD_BYTES_MIN ||
           (publish->in_flight && patch_bytes(&publish->sent.patch) > UPLOAD_BYTES_MIN);
}

static void publish_writes(struct unlock_flush *flush)
{
    struct publish *publish = NULL;
    struct publish *next = NULL;
    DL_FOREACH_SAFE2(flush->mount->publishes->first, publish, next, next)
    {
        bool is_behind_another = publish->in_flight && publish_is_pending(publish->inode);
        if (is_behind_another || is_uploaded(publish) || is_of_exit(flush, publish)) {
            wait_for(flush, publish->inode);
        } else if (!publish->in_flight && !stays_unpublished(flush, publish)) {
            ask_for_holder(flush, publish);
            (void)publish_begin(publish->inode, NULL);
        }
    }
}

static void publish_rest(struct unlock_flush *flush)
{
    struct publish *publish = NULL;
    struct publish *next = NULL;
    DL_FOREACH_SAFE2(flush->mount->publishes->first, publish, next, next)
    {
        wait_for(flush, publish->inode);
    }
}

static void pages_written_back(struct order_waiter *waiter)
{
    resume((void *)((char *)waiter - offsetof(struct unlock_flush, pages)));
}

static bool waits(const struct unlock_flush *flush)
{
    return flush->files != NULL || flush->pages.list != NULL;
}

/* Runs phases until one has to wait. Returns true if all phases are done. */
static bool run(struct unlock_flush *flush)
{
    flush->runs = true;
    while (!waits(flush) && flush->phase != PHASE_DONE) {
        switch (flush->phase++) {
        case PHASE_WRITES:
            publish_writes(flush);
            break;
        case PHASE_PAGES:
            mapped_write_back(flush->mount);
            (void)order_await(flush->mount, &flush->pages);
            break;
        case PHASE_ALL:
            publish_rest(flush);
            break;
        case PHASE_DONE:
            break;
        }
    }
    flush->runs = false;
    if (!waits(flush)) {
        flush->mount = NULL;
    }
    return flush->mount == NULL;
}

static void resume(struct unlock_flush *flush)
{
    /* A publish might complete while run() is still starting it. This function is then called from within run(). `runs`
     * keeps run() from being entered twice. */
    if (!flush->runs && run(flush)) {
        flush->done(flush);
    }
}

bool unlock_flush_begin(struct unlock_flush *flush, struct mount *mount,
                        struct process_family holder)
{
    flush->mount = mount;
    flush->holder = holder;
    flush->phase = PHASE_WRITES;
    flush->pages.done = pages_written_back;
    return !run(flush);
}

void unlock_flush_cancel(struct unlock_flush *flush)
{
    if (flush->mount == NULL) {
        return;
    }
    order_leave(&flush->pages);
    while (flush->files != NULL) {
        publish_cancel(&flush->files->waiter);
        file_free(flush->files);
    }
    flush->mount = NULL;
}

uint64_t unlock_flush_progress_ms(const struct unlock_flush *flush)
{
    const struct unlock_flush_file *file = NULL;
    uint64_t progress_ms = 0;
    DL_FOREACH(flush->files, file)
    {
        uint64_t ms = publish_progress_ms(file->inode);
        progress_ms = ms > progress_ms ? ms : progress_ms;
    }
    return progress_ms;
}
