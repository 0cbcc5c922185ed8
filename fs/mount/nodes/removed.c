/* SPDX-License-Identifier: Apache-2.0
 *
 * Fetches the data of removed files that the kernel still references. content.c keeps that data regardless of the cache
 * limit.
 */
#include "fs/mount/nodes/removed.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "common/base/limits.h"
#include "fs/mount/base/timer.h"
#include "fs/mount/kernel/inval.h"
#include "fs/mount/nodes/fetch.h"
#include "fs/mount/nodes/name_cache.h"

/* The kernel is assumed to forget a removed file within this time, unless the file is in use. */
#define PAUSE_MS 1000u

/* A removed file that may still be in use. */
struct removed {
    struct removed *previous;
    struct removed *next;
    struct mount *mount;
    struct inode *inode; /* one reference */
    uint64_t due_ms;
    uint64_t until_ms; /* the replica drops the data at this time */
    struct fetch_waiter waiter;
};

static void removed_end(struct removed *removed)
{
    struct mount *mount = removed->mount;
    struct inode *inode = removed->inode;
    DL_DELETE2(mount->removals->first, removed, previous, next);
    free(removed);
    inode->awaits_copy = false;
    inode_unref(mount, inode);
}

static void copied(struct fetch_waiter *waiter, enum err err)
{
    struct removed *removed =
        (struct removed *)(void *)((char *)waiter - offsetof(struct removed, waiter));
    if (err == ERR_OK || err == ERR_STALE) {
        removed_end(removed);
    } /* Otherwise no replica was reachable: retry at the next tick. */
}

/* True if the file's data no longer needs to be copied, or cannot be copied. There are four cases:
 * - The kernel has forgotten the file.
 * - The mount already has the data.
 * - The file has unpublished changes.
 * - The replica no longer keeps the data. */
static bool is_finished(const struct removed *removed, uint64_t now_ms)
{
    const struct inode *inode = removed->inode;
    return inode->nlookup[FACE_FILE] == 0 || content_current(inode) != NULL ||
           inode->publish != NULL || removed->until_ms <= now_ms;
}

static void on_timer(struct mount *mount)
{
    uint64_t now_ms = uv_now(mount->loop);
    struct removed *removed = NULL;
    struct removed *next = NULL;
    DL_FOREACH_SAFE2(mount->removals->first, removed, next, next)
    {
        if (removed->due_ms > now_ms || removed->waiter.fetch != NULL) {
            continue;
        }
        removed->due_ms = now_ms + PAUSE_MS;
        if (is_finished(removed, now_ms)) {
            removed_end(removed);
        } else {
            (void)content_fetch(mount, removed->inode, &removed->waiter);
        }
    }
    if (mount->removals->first == NULL) {
        timer_stop(&mount->removals->timer);
    }
}

/* Drops the dentry of a removed file, because it would keep the inode in the kernel. The file's data would then be
 * copied as if the file were in use. */
static void forget_name(struct mount *mount, const struct inode *inode)
{
    if (mount->inval != NULL && inode->name != NULL &&
        !name_cache_drop_borrowed(mount, inode->ino)) {
        inval_name(mount->inval, inode_nodeid(mount, inode->attr.parent, FACE_DIR), inode->name,
                   strlen(inode->name));
    }
}

/* Returns true if the file now waits for a copy of its data. */
static bool note_gone(struct mount *mount, struct inode *inode)
{
    bool has_data = inode_type(&inode->attr, FACE_FILE) == S_IFREG ||
                    inode_type(&inode->attr, FACE_FILE) == S_IFLNK;
    inode->gone = true;
    if (inode->content != NULL && inode->content->mzxid != inode->attr.mzxid &&
        inode->publish == NULL) {
        content_drop(mount, inode); /* The cached content is outdated. */
    }
    if (!has_data || inode->nlookup[FACE_FILE] == 0 || inode->awaits_copy) {
        return false;
    }
    struct removed *removed = xmalloc(sizeof *removed);
    uint64_t due_ms = uv_now(mount->loop) + PAUSE_MS;
    *removed = (struct removed){.mount = mount,
                                .inode = inode,
                                .due_ms = due_ms,
                                .until_ms = due_ms + REMOVED_NODES_KEEP_MS,
                                .waiter.done = copied};
    inode->awaits_copy = true;
    inode_ref(inode);
    DL_APPEND2(mount->removals->first, removed, previous, next);
    timer_start(mount, &mount->removals->timer, PAUSE_MS, on_timer);
    return true;
}

void removed_note(struct mount *mount, struct inode *inode)
{
    if (note_gone(mount, inode)) {
        forget_name(mount, inode);
    }
}

/* It is harmless if the mount has already handled this removal. That happens if the replica has promised to report
 * changes of the node, because it then sends the removal event before it answers the operation. */
struct inode *removed_here(struct mount *mount, uint64_t ino)
{
    struct inode *inode = ino != 0 ? inode_find(mount, ino) : NULL;
    if (inode != NULL) {
        /* The kernel drops the dentry itself. After a rename, forget_name would hit that of the new file. */
        (void)note_gone(mount, inode);
        inode_end_dir(inode, DIR_REMOVED);
    }
    return inode;
}

void removed_done(struct mount *mount)
{
    while (mount->removals->first != NULL) {
        content_fetch_cancel(&mount->removals->first->waiter);
        removed_end(mount->removals->first);
    }
}
