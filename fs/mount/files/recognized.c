/* SPDX-License-Identifier: Apache-2.0
 *
 * Recognizes overlays, NFS servers and nginx. The marks of layers are in the handover, so they last as long as the
 * kernel references the directories.
 */
#include "fs/mount/files/recognized.h"

#include <inttypes.h>

#include "common/base/logging.h"
#include "fs/mount/base/process_call.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/nodes/name_cache.h"

void recognized_note_statfs(struct mount *mount, struct inode *dir, pid_t tid)
{
    if (!process_mounts(tid)) {
        return;
    }
    if (dir->record->is_layer == 0) {
        log_info("overlay", "overlay_layer", "ino=%" PRIu64, dir->ino);
    }
    dir->record->is_layer = 1;
    mount->handover->head->has_layers = 1;
    name_cache_check(mount);
}

bool recognized_is_in_layer(struct mount *mount, const struct inode *inode)
{
    if (mount->handover->head->has_layers == 0) {
        return false;
    }
    for (unsigned steps = 0; inode != NULL && steps < INODE_DEPTH_MAX; steps++) {
        if (inode->record->is_layer != 0) {
            return true;
        }
        inode = inode_parent(mount, inode);
    }
    return false;
}

bool recognized_serves_nfs(struct kinode *kinode, pid_t tid)
{
    /* Each read of an old version leads here, so remember the last thread that is no server. */
    if (tid != kinode->version.reader_tid && process_serves_nfs(tid)) {
        return true;
    }
    kinode->version.reader_tid = tid;
    return false;
}

struct handle *recognized_note_lookup(struct inode *inode, pid_t tid)
{
    for (const struct kinode *kinode = &inode->kinode; kinode != NULL; kinode = kinode->next) {
        bool is_cached = !kinode_is_current(kinode) && kinode->nonblocking == kinode->readers;
        struct handle *handle = is_cached ? handle_find_reader(inode, kinode->nodeid, tid) : NULL;
        if (handle != NULL && !process_opens(tid)) {
            return handle;
        }
    }
    return NULL;
}
