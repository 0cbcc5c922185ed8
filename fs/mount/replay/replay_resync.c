/* SPDX-License-Identifier: Apache-2.0
 *
 * Replays the changes of a period in which the mount received no events. The nodes that the kernel references are
 * compared with their current state, and only the net difference is replayed.
 *
 * New names are found by listing their directory. If the node behind a new name was created after the last state of the
 * directory that the mount saw, its creation is replayed. An older node must have been moved there, so a rename is
 * replayed. A removal is detected on the removed node itself, so it is replayed only if the kernel references that
 * node.
 *
 * The comparison needs the old state of each node, but the kernel drops unused nodes as soon as their names are
 * invalidated. So the mount keeps all nodes in memory from the reconnect until the comparison is done.
 */
#include "fs/mount/replay/replay_internal.h"

#include <stdlib.h>
#include <string.h>

#include "common/limits.h"
#include "common/logging.h"
#include "fs/mount/base/caller.h"

#define PAGE_BYTES (64u * KIB)

/* The state of listing one directory during a resync. */
struct resync {
    struct mount *mount;
    struct inode *dir;  /* one reference */
    uint64_t zxid_seen; /* the kernel knows the names up to this zxid */
    uint64_t cookie;
};

void replay_resync_done(struct replay *replay)
{
    for (size_t i = 0; i < replay->pinned_count; i++) {
        inode_unref(replay->mount, replay->pinned[i]);
    }
    free(replay->pinned);
    replay->pinned = NULL;
    replay->pinned_count = 0;
}

static void unpin_if_done(struct replay *replay)
{
    if (!replay->reclaiming && replay->listings == 0) {
        replay_resync_done(replay);
    }
}

void replay_reclaiming(struct mount *mount)
{
    struct replay *replay = mount->replay;
    if (replay == NULL || replay->device == 0) {
        return;
    }
    replay->reclaiming = true;
    if (replay->pinned != NULL) {
        return; /* The inodes are still pinned from an earlier, unfinished reconnect. */
    }
    replay->pinned = calloc(HASH_COUNT(mount->inodes) + 1, sizeof(struct inode *));
    for (struct inode *inode = mount->inodes; inode != NULL && replay->pinned != NULL;
         inode = inode->hh.next) {
        inode_ref(inode);
        replay->pinned[replay->pinned_count++] = inode;
    }
}

void replay_reclaimed(struct mount *mount)
{
    if (mount->replay != NULL) {
        mount->replay->reclaiming = false;
        unpin_if_done(mount->replay);
    }
}

static void resync_free(struct resync *resync)
{
    struct mount *mount = resync->mount;
    inode_unref(mount, resync->dir);
    free(resync);
    if (mount->replay != NULL) {
        mount->replay->listings--;
        unpin_if_done(mount->replay);
    }
}

static void on_entry(struct resync *resync, const Wire__Entry *entry)
{
    struct mount *mount = resync->mount;
    struct replay *replay = mount->replay;
    struct inode *known = inode_find(mount, entry->attr->ino);
    bool here = known != NULL && known->name != NULL && strlen(known->name) == entry->name.len &&
                memcmp(known->name, entry->name.data, entry->name.len) == 0 &&
                known->moved_from == 0;
    /* Skip a known file with several links, because the mount has no record of which names it had. */
    bool is_one_of_many = known != NULL && entry->attr->links > 1;
    if (here || is_one_of_many || entry->attr->azxid <= resync->zxid_seen) {
        return;
    }
    bool made = known == NULL && entry->attr->czxid > resync->zxid_seen;
    struct inode *node = inode_take(mount, entry->attr, 0, true /* make */);
    if (node == NULL) {
        return;
    }
    inode_ref(node);
    const struct replay_subject to = {.parent = resync->dir->ino,
                                      .name = entry->name.data,
                                      .name_len = entry->name.len,
                                      .node = node,
                                      .face = inode_face(&node->attr)};
    if (made) {
        replay_queue_one(replay, replay_kind_creating(node), &to);
    } else {
        bool named = known != NULL && known->name != NULL;
        uint64_t old_parent = node->moved_from != 0 ? node->moved_from : resync->dir->ino;
        const struct replay_subject from = replay_subject(named ? old_parent : REPLAY_NOWHERE,
                                                          named ? node->name : "", node, to.face);
        replay_queue_move(replay, &from, &to);
    }
    node->moved_from = 0;
    inode_set_name(node, resync->dir->ino, entry->name.data, entry->name.len);
    inode_unref(mount, node);
}

static void request_page(struct resync *resync);

static void on_page(void *arg, enum err err, const Wire__Answer *answer)
{
    struct resync *resync = arg;
    if (err != ERR_OK || resync->mount->replay == NULL) {
        log_debug("replay", "resync_ended", "ino=%llu error=%s",
                  (unsigned long long)resync->dir->ino, err_name(err));
        resync_free(resync);
        return;
    }
    for (size_t i = 0; i < answer->n_entries; i++) {
        const Wire__Entry *entry = answer->entries[i];
        if (entry->attr != NULL && entry->name.len > 0 && entry->name.len <= NAME_BYTES_SHOWN) {
            on_entry(resync, entry);
            resync->cookie = entry->cookie;
        }
    }
    if (answer->end || answer->n_entries == 0) {
        resync_free(resync);
    } else {
        request_page(resync);
    }
}

static void request_page(struct resync *resync)
{
    struct call_options options = {
        .timeout_ms = mount_call_timeout_ms(resync->mount), .done = on_page, .arg = resync};
    enum err err = ERR_OK;
    Wire__Request *request = REQUEST_CHILDREN(AT_INO(resync->dir->ino), .cookie = resync->cookie,
                                              .bytes_max = PAGE_BYTES);
    request->identity = CALLER_IDENTITY(resync->mount, (struct caller *)NULL, &resync->dir->attr);
    if (client_call(resync->mount->client, request, &options, &err) == NULL) {
        resync_free(resync);
    }
}

static void list_dir(struct mount *mount, struct inode *dir, uint64_t zxid_seen)
{
    struct resync *resync = calloc(1, sizeof *resync);
    if (resync == NULL) {
        return;
    }
    *resync = (struct resync){.mount = mount, .dir = dir, .zxid_seen = zxid_seen};
    inode_ref(dir);
    mount->replay->listings++;
    request_page(resync);
}

/* Replays the changes of a node that still exists. */
static void replay_difference(struct replay *replay, struct inode *node, const Wire__Attr *old,
                              const struct replay_subject *subject)
{
    if (subject->face != inode_face(&node->attr)) {
        replay_face_change(replay, node->ino, subject->face);
    } else if (subject->face == FACE_FILE && old->mzxid != node->attr.mzxid) {
        replay_queue_change(replay, REPLAY_WRITE, subject);
    }
    if (old->aversion != node->attr.aversion || old->mode != node->attr.mode ||
        old->uid != node->attr.uid || old->gid != node->attr.gid) {
        replay_queue_change(replay, REPLAY_ATTR, subject);
    }
    if (old->parent != node->attr.parent && old->links <= 1 && node->attr.links <= 1) {
        /* The node has moved, so remember its old parent. The move is replayed later, when the node is found in the
         * listing of its new parent. The new parent is listed only if the kernel references it. */
        node->moved_from = old->parent;
    }
    if (replay_is_referenced_dir(replay->mount, node->ino) && old->pzxid != node->attr.pzxid) {
        list_dir(replay->mount, node, old->pzxid);
    }
}

void replay_resync(struct mount *mount, struct inode *node, const Wire__Attr *old)
{
    struct replay *replay = mount->replay;
    if (replay == NULL || replay->device == 0) {
        return;
    }
    if (node->ino == mount->root_ino) {
        if (!node->gone && old->pzxid != node->attr.pzxid) {
            list_dir(mount, node, old->pzxid);
        }
        return;
    }
    const struct replay_subject subject =
        replay_subject(old->parent, node->name, node, inode_face(old));
    if (node->gone) {
        replay_queue_removal(replay, &subject);
    } else {
        replay_difference(replay, node, old, &subject);
    }
}
