/* SPDX-License-Identifier: Apache-2.0
 *
 * Rebuilds inodes and open files from the handover, before the first request is served.
 */
#include "fs/mount/life/adopt.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <stdlib.h>

#include "common/base/logging.h"
#include "fs/mount/base/caller.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/changes/changes.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/locks/fence.h"
#include "fs/mount/mirror_copy/answers.h"
#include "fs/mount/mirror_copy/copy.h"
#include "fs/mount/nodes/fetch.h"
#include "fs/mount/nodes/inode.h"
#include "fs/mount/nodes/stale.h"
#include "fs/mount/publish/condition.h"
#include "fs/mount/publish/parts.h"
#include "fs/mount/publish/publish.h"
#include "fs/mount/publish/reader.h"
#include "fs/mount/tasks/inherited.h"
#include "fs/mount/tasks/retry.h"

/* Adopts the additional kernel inodes of files. Call after the inodes have been created. */
static void adopt_kinodes(struct mount *mount)
{
    struct handover *handover = mount->handover;
    for (uint64_t i = 0; i < handover->head->node_count; i++) {
        struct handover_node *record = &handover->nodes[i];
        if (kinode_record_ino(record) == 0) {
            continue;
        }
        struct inode *inode = inode_find(mount, kinode_record_ino(record));
        if (inode != NULL) {
            kinode_adopt(mount, inode, record);
        } else {
            handover_node_free(handover, record);
        }
    }
}

/* Does without a replica what a reclaim does. The nodes that the saved copy lacks count as removed. */
static void take_from_copy(struct mount *mount, const struct client_promise *nodes, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct copy_node *node = copy_find(mount->copy, nodes[i].ino);
        changes_event(mount, WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_RESYNC,
                                  .ino = nodes[i].ino, .attr = node != NULL ? &node->attr : NULL));
    }
}

enum err adopt_nodes(struct mount *mount, void (*done)(void *arg, enum err err), void *arg)
{
    struct handover *handover = mount->handover;
    size_t count = 0;
    AUTO_FREE struct client_promise *promises =
        xcalloc(handover->head->node_count, sizeof *promises);
    for (uint64_t i = 0; i < handover->head->node_count; i++) {
        struct handover_node *record = &handover->nodes[i];
        if (record->ino == 0 || kinode_record_ino(record) != 0) {
            continue;
        }
        if (kinode_is_temporary(record->ino << 1)) {
            /* A file without a name does not survive the restart. */
            handover_node_free(handover, record);
            continue;
        }
        struct inode *inode = inode_find(mount, record->ino);
        if (inode != NULL) {
            /* The root already has an inode, with a record of its own. */
            if (inode->record != record) {
                inode->record->is_layer = record->is_layer;
                handover_node_free(handover, record);
            }
            continue;
        }
        inode = inode_adopt(mount, record);
        inode->promised = true;
        promises[count++] = (struct client_promise){.ino = record->ino};
    }
    adopt_kinodes(mount);
    enum err err = ERR_OK;
    if (!mount->is_offline) {
        err = client_reclaim(mount->client, promises, count, done, arg);
    }
    log_info("adopt", "nodes", "count=%zu err=%s", count, err_name(err));
    if (mount->is_offline) {
        take_from_copy(mount, promises, count);
        done(arg, ERR_OK);
    }
    return err;
}

/* A fetch of the content of a file that has readers. */
struct recovery {
    struct fetch_waiter waiter;
    struct mount *mount;
    struct inode *inode;
};

static void use_content(struct mount *mount, struct inode *inode)
{
    versions_recover(mount, inode);
    readers_catch_up(mount, inode);
}

static void content_fetched(struct fetch_waiter *waiter, enum err err)
{
    struct recovery *recovery = (void *)waiter;
    if (err == ERR_OK) {
        use_content(recovery->mount, recovery->inode);
    }
    free(recovery);
}

/* Fetches the file's content at once, so that its readers can keep it at the next replacement. The content also shows
 * which inherited versions can still be served. If the fetch fails, the next read tries again. */
static void recover_content(struct mount *mount, struct inode *inode)
{
    if (content_current(inode) != NULL || mirror_give_content(mount, inode)) {
        use_content(mount, inode);
        return;
    }
    struct recovery *recovery = xcalloc(1, sizeof *recovery);
    *recovery = (struct recovery){.waiter.done = content_fetched, .mount = mount, .inode = inode};
    if (content_fetch(mount, inode, &recovery->waiter) != ERR_OK) {
        free(recovery);
    }
}

static void resume_readers(struct mount *mount, struct inode *inode)
{
    versions_resume(mount, inode);
    /* Writers come first in the list, and its head links back to the last open file. */
    if (!handle_may_change(inode->handles->previous->flags)) {
        readers_catch_up(mount, inode);
        recover_content(mount, inode);
    }
}

/* Recreates the handle of an inherited open file. Returns NULL if the file can no longer be used. */
static struct handle *open_file(struct mount *mount, struct handover_file *record, bool has_crashed)
{
    enum face face = FACE_FILE;
    struct inode *inode = inode_of_nodeid(mount, record->nodeid, &face);
    struct kinode *kinode = inode != NULL ? kinode_find(inode, record->nodeid) : NULL;
    if (kinode == NULL) {
        return NULL;
    }
    int flags = record->flags & ~(O_CREAT | O_EXCL | O_TRUNC);
    struct handle *handle = handle_open(mount, inode, flags, record->opener_tid);
    handle->record = record;
    handle->caller = caller_load(mount, record);
    handle->lacks_opener = handle->caller == NULL;
    handle_load_parts(mount, handle);
    inode->is_wanted = true;
    reader_adopt(mount, handle, kinode);
    handle->direct = (record->open_flags & FOPEN_DIRECT_IO) != 0;
    handle->flushes = (record->open_flags & FOPEN_NOFLUSH) == 0;
    /* The supervisor has killed the jobs that had locks, but they write back their mappings while they exit. */
    handle->has_stale_pages =
        has_crashed && (flags & O_ACCMODE) == O_RDWR && handle_user_is_ending(handle->opener.tgid);
    if (handle->has_stale_pages || (record->locked != 0 && !mount->options->nolock)) {
        handle_kill(handle);
    }
    if ((record->locked & HANDOVER_LOCKED_EXCLUSIVE) != 0 && !mount->options->nolock) {
        fence_adopt(mount, handle);
    }
    handle_load_loss(handle, handle_is_writer(handle) &&
                                 (inode->record->unpublished & HANDOVER_NODE_CHANGES) != 0);
    handle->room_bytes = (record->open_flags & HANDOVER_FILE_WRITTEN) != 0 ? UINT64_MAX : 0;
    return handle;
}

/* A reload must not make a later write count as the first. */
static void save_flags(const struct handle *handle)
{
    if (handle->record != NULL && handle->room_bytes != 0) {
        handle->record->open_flags |= HANDOVER_FILE_WRITTEN;
    }
}

void adopt_prepare(struct mount *mount)
{
    for (const struct handle *handle = mount->handles; handle != NULL; handle = handle->all_next) {
        save_flags(handle);
        conditions_settle(mount, handle->inode->ino);
    }
    client_get_key(mount->client, &mount->handover->access->left_session);
    versions_save(mount);
    inherited_save(mount);
    size_t count = 0;
    struct handover_dentry *dentries = xcalloc(HASH_COUNT(mount->inodes) + 1, sizeof *dentries);
    for (const struct inode *dir = mount->inodes; dir != NULL; dir = dir->hh.next) {
        if (dir->nlookup[FACE_DIR] > 0) {
            /* No path leads through OWN_NODEID, so the next process expects a move too. */
            dentries[count++] = (struct handover_dentry){
                .ino = dir->ino,
                .parent_nodeid = dir->dentry.is_moving ? OWN_NODEID : dir->dentry.parent};
        }
    }
    handover_save_list(mount->handover, &mount->handover->head->dentries, dentries, count,
                       sizeof *dentries);
    free(dentries);
}

/* A killed process saves no dentries. Each dentry is then assumed to be where the tree has its directory. */
static void adopt_dentries(struct mount *mount)
{
    for (struct inode *inode = mount->inodes; inode != NULL; inode = inode->hh.next) {
        inode->dentry.parent = inode_nodeid(mount, inode->attr.parent, FACE_DIR);
    }
    size_t count = 0;
    struct handover_dentry *dentries = handover_load_list(
        mount->handover, &mount->handover->head->dentries, sizeof *dentries, &count);
    for (size_t i = 0; i < count; i++) {
        struct inode *dir = inode_find(mount, dentries[i].ino);
        if (dir != NULL) {
            dir->dentry.parent = dentries[i].parent_nodeid;
        }
    }
    free(dentries);
}

static void adopt_unpublished(struct mount *mount, struct inode *inode)
{
    if ((inode->record->unpublished & HANDOVER_NODE_CHANGES) != 0) {
        publish_note_crash(mount, inode);
        inode->record->unpublished = 0;
    } else if (inode->record->unpublished != 0) {
        parts_adopt_report(mount, inode);
    }
}

void adopt_files(struct mount *mount, bool has_crashed)
{
    struct handover *handover = mount->handover;
    size_t files = 0;
    size_t lost = 0;
    bool has_openers = false;
    mount->has_taken_over = true;
    for (uint64_t i = 0; i < handover->head->file_count; i++) {
        struct handover_file *record = &handover->files[i];
        if (record->nodeid != 0 && record->handle_address != 0) {
            struct handle *handle = open_file(mount, record, has_crashed);
            record->handle_address = (uint64_t)(uintptr_t)handle;
            files++;
            has_openers = has_openers || (handle != NULL && !handle->lacks_opener);
            lost += handle == NULL || handle->dead || handle_blocking_error(handle) != ERR_OK;
        } else if (record->nodeid != 0) {
            handover_file_free(handover, record); /* The file's OPEN had not been answered. */
        }
    }
    for (struct inode *inode = mount->inodes; inode != NULL; inode = inode->hh.next) {
        adopt_unpublished(mount, inode);
        if (inode->handles != NULL) {
            resume_readers(mount, inode);
        }
        stale_inode(mount, inode, false /* attr_only */);
    }
    adopt_dentries(mount);
    conditions_adopt(mount, has_crashed);
    retries_adopt(mount);
    inherited_adopt(mount, has_crashed);
    handover_drop_saved(handover);
    if (!has_openers) {
        handover_drop_openers(handover); /* An older program saves contents in their place. */
    }
    log_info("adopt", "files", "count=%zu lost=%zu", files, lost);
}
