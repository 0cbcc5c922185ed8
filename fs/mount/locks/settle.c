/* SPDX-License-Identifier: Apache-2.0
 *
 * Publishes local writes before an unlock, in three stages:
 *
 * 1. Data from write(2) is published.
 * 2. The kernel writes back and drops the pages of mappings.
 * 3. Those pages are published, and all publishes are awaited.
 *
 * A database writes data to one file with write(2) and then announces it in a mapped file. Others may read that file
 * without a lock, so the data goes first. Entries of a session keep their order, so only publishes that go in
 * several parts have to be awaited between the stages.
 *
 * Two kinds of changes stay unpublished, because their writers are not finished and the lock does not cover them:
 * - a new content that another program is writing, as no reader may see half of it;
 * - a change that is conditional on a version, or has a missing part.
 *
 * Invariant 1: a patch is sent at the moment of the decision to publish it. If it queued after a publish under way,
 * a new content could begin in it meanwhile. So the publish under way is awaited first, and the pending patch is
 * examined then.
 */
#include "fs/mount/locks/settle.h"

#include <stddef.h>
#include <stdlib.h>

#include <utlist.h>

#include "common/check.h"
#include "fs/mount/base/process.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/files/mapped.h"
#include "fs/mount/files/publish_internal.h"

enum stage {
    STAGE_WRITES,
    STAGE_PAGES,
    STAGE_ALL,
    STAGE_DONE
};

/* The wait for one file. */
struct settle_part {
    struct publish_waiter waiter;
    struct settle *settle;
    struct inode *inode; /* one reference */
    bool looks_again;    /* examine the pending patch when the wait ends */
    struct settle_part *prev;
    struct settle_part *next;
};

/* ---- changes that stay unpublished ---- */

/* True if the process is the lock's holder, its parent or its child. All processes that the mount cannot see count
 * as one. */
static bool is_kin(const struct process_family *holder, pid_t tgid)
{
    return tgid == holder->tgid ||
           (tgid != 0 && (tgid == holder->parent || process_parent(tgid) == holder->tgid));
}

/* The writers of a file that may still write more. The highest value found wins. */
enum writers {
    WRITERS_GONE,
    WRITERS_OTHER,
    WRITERS_KIN, /* the holder, its parent or its child */
};

static enum writers writers_through(const struct handle *handle,
                                    const struct process_family *holder)
{
    enum writers found = WRITERS_GONE;
    if (!handle_has_changes(handle)) {
        return found;
    }
    if (handle->writers_unknown) {
        found = holder->tgid == 0 ? WRITERS_KIN : WRITERS_OTHER;
    }
    for (size_t i = 0; i <= handle->writer_count && found != WRITERS_KIN; i++) {
        const struct process *writer = i == 0 ? &handle->opener : &handle->writers[i - 1];
        if (is_kin(holder, writer->tgid)) {
            found = WRITERS_KIN;
        } else if (!process_is_gone(writer)) {
            found = WRITERS_OTHER;
        }
    }
    return found;
}

static bool is_of_others(const struct inode *inode, const struct process_family *holder)
{
    const struct handle *handle = NULL;
    enum writers found = WRITERS_GONE;
    DL_FOREACH2(inode->handles, handle, next)
    {
        enum writers more = writers_through(handle, holder);
        found = more > found ? more : found;
    }
    return found == WRITERS_OTHER;
}

/* True if nothing is left of the old content, or there was none. */
static bool is_new_content(const struct publish *publish)
{
    return !patch_needs_base(&publish->pending.patch) || publish->inode->attr.version == 0;
}

/* True if the pending patch must stay unpublished. Call only while nothing is under way. */
static bool stays_behind(const struct settle *settle, const struct publish *publish)
{
    bool waits_for_pages = settle->stage <= STAGE_PAGES && mapped_is_written(publish->inode);
    return waits_for_pages || publish->pending.judged.is ||
           publish->pending.refused.err != ERR_OK ||
           (is_new_content(publish) && is_of_others(publish->inode, &settle->holder));
}

/* ---- stages ---- */

static void go_on(struct settle *settle);

static void part_free(struct settle_part *part)
{
    DL_DELETE(part->settle->parts, part);
    inode_unref(part->settle->mount, part->inode);
    free(part);
}

/* Keeps invariant 1. False: there is nothing to wait for. */
static bool part_publish(struct settle_part *part)
{
    const struct publish *publish = part->inode->publish;
    if (publish == NULL || publish->under_way) {
        return publish_await(part->inode, &part->waiter);
    }
    if (stays_behind(part->settle, publish)) {
        return false;
    }
    part->looks_again = false;
    mapped_is_published(part->inode);
    return publish_now(part->inode, &part->waiter);
}

static void part_done(struct publish_waiter *waiter, enum err err)
{
    struct settle_part *part = (struct settle_part *)(void *)waiter;
    struct settle *settle = part->settle;
    bool looks_again = part->looks_again;
    (void)err;                 /* The writer gets the error. */
    part->looks_again = false; /* Writes from before the unlock are under way now. */
    if (!looks_again || !part_publish(part)) {
        part_free(part);
        go_on(settle);
    }
}

/* Waits for the inode's patch under way; with `publishes`, also publishes and awaits the pending one. */
static void wait_for(struct settle *settle, struct inode *inode, bool publishes)
{
    struct settle_part *part = calloc(1, sizeof *part);
    CHECK(part != NULL); /* An early unlock would lose other programs' data. */
    part->settle = settle;
    part->inode = inode;
    part->looks_again = publishes;
    part->waiter = (struct publish_waiter){.done = part_done, .deaf = true};
    inode_ref(inode);
    DL_APPEND(settle->parts, part);
    if (publishes ? !part_publish(part) : !publish_await(inode, &part->waiter)) {
        part_free(part);
    }
}

static bool is_in_parts(const struct publish *publish)
{
    return patch_bytes(&publish->pending.patch) > FILE_BYTES_MAX ||
           (publish->under_way && patch_bytes(&publish->sent.patch) > FILE_BYTES_MAX);
}

static void publish_writes(struct settle *settle)
{
    struct publish *publish = NULL;
    struct publish *next = NULL;
    DL_FOREACH_SAFE2(settle->mount->publishes->first, publish, next, next)
    {
        bool is_behind_another = publish->under_way && publish_is_pending(publish->inode);
        if (is_behind_another || is_in_parts(publish)) {
            wait_for(settle, publish->inode, true /* publishes */);
        } else if (!publish->under_way && !stays_behind(settle, publish)) {
            (void)publish_now(publish->inode, NULL);
        }
    }
}

static void publish_rest(struct settle *settle)
{
    struct publish *publish = NULL;
    struct publish *next = NULL;
    DL_FOREACH_SAFE2(settle->mount->publishes->first, publish, next, next)
    {
        wait_for(settle, publish->inode, true /* publishes */);
    }
}

static void pages_are_back(struct order_waiter *waiter)
{
    go_on((struct settle *)(void *)((char *)waiter - offsetof(struct settle, pages)));
}

static bool waits(const struct settle *settle)
{
    return settle->parts != NULL || settle->pages.list != NULL;
}

/* Runs stages until one has to wait. True: all are done. */
static bool run(struct settle *settle)
{
    settle->runs = true;
    while (!waits(settle) && settle->stage != STAGE_DONE) {
        switch ((enum stage)settle->stage++) {
        case STAGE_WRITES:
            publish_writes(settle);
            break;
        case STAGE_PAGES:
            mapped_write_back(settle->mount);
            (void)order_await(settle->mount, &settle->pages);
            break;
        case STAGE_ALL:
            publish_rest(settle);
            break;
        case STAGE_DONE:
            break;
        }
    }
    settle->runs = false;
    return !waits(settle);
}

static void go_on(struct settle *settle)
{
    /* A publish may complete inside the call that starts it; `runs` prevents re-entry. */
    if (!settle->runs && run(settle)) {
        settle->mount = NULL;
        settle->done(settle);
    }
}

bool settle_begin(struct settle *settle, struct mount *mount, struct process_family holder)
{
    settle->mount = mount;
    settle->holder = holder;
    settle->stage = STAGE_WRITES;
    settle->pages.done = pages_are_back;
    if (run(settle)) {
        settle->mount = NULL;
    }
    return settle->mount != NULL;
}

bool settle_await_sent(struct settle *settle, struct mount *mount, struct inode *inode)
{
    settle->mount = mount;
    settle->stage = STAGE_DONE;
    wait_for(settle, inode, false /* publishes */);
    if (!waits(settle)) {
        settle->mount = NULL;
    }
    return settle->mount != NULL;
}

void settle_cancel(struct settle *settle)
{
    if (settle->mount == NULL) {
        return;
    }
    order_leave(&settle->pages);
    while (settle->parts != NULL) {
        publish_cancel(&settle->parts->waiter);
        part_free(settle->parts);
    }
    settle->mount = NULL;
}

uint64_t settle_progress_ms(const struct settle *settle)
{
    const struct settle_part *part = NULL;
    uint64_t progress_ms = 0;
    DL_FOREACH(settle->parts, part)
    {
        uint64_t ms = publish_progress_ms(part->inode);
        progress_ms = ms > progress_ms ? ms : progress_ms;
    }
    return progress_ms;
}
