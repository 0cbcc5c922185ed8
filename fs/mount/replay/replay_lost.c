/* SPDX-License-Identifier: Apache-2.0
 *
 * Events that could not be replayed. Each is counted. The first one in a directory is logged with its path, and within a
 * second after the queue has room again the directory gets ATTRIB, so that its watchers look at it again.
 */
#include "fs/mount/replay/replay_internal.h"

#include <stdlib.h>
#include <string.h>

#include "common/logging.h"
#include "common/text.h"

/* A directory, or a file whose directory nobody watches. */
struct lost {
    UT_hash_handle hh;
    struct inode *node; /* one reference */
    enum face face;
};

/* The inode whose watchers have missed the event, or NULL. */
static struct inode *watched_of(struct mount *mount, uint64_t parent, struct inode *node,
                                enum face *out_face)
{
    if (replay_is_held_dir(mount, parent)) {
        *out_face = FACE_DIR;
        return inode_find(mount, parent);
    }
    *out_face = inode_face(&node->attr);
    return inode_is_held(node) ? node : NULL;
}

static void log_lost(const struct replay *replay, const struct replay_name *name,
                     const struct inode *node, const char *reason)
{
    char dir[PATH_MAX] = "";
    bool has_name = name->parent != REPLAY_NOWHERE;
    const char *last = has_name ? name->name : node->name;
    replay_path(replay, has_name ? name->parent : node->attr.parent, dir, sizeof dir);
    struct buffer path = {0};
    struct buffer word = {0};
    if (buffer_printf(&path, "%s/%s%s%s", replay->mount->options->mountpoint, dir,
                      dir[0] != '\0' ? "/" : "", last != NULL ? last : "") == ERR_OK &&
        text_escape(&word, path.data, path.len, true /* blanks_too */) == ERR_OK) {
        log_warn("replay", "event_lost", "path=%.*s reason=%s", (int)word.len,
                 (const char *)word.data, reason);
    }
    buffer_done(&path);
    buffer_done(&word);
}

void replay_note_lost(struct replay *replay, const struct replay_name *name, struct inode *node,
                      const char *reason)
{
    enum face face = FACE_DIR;
    struct inode *watched = watched_of(replay->mount, name->parent, node, &face);
    struct lost *lost = NULL;
    HASH_FIND_PTR(replay->lost, &watched, lost);
    if (replay->is_closing || watched == NULL || lost != NULL) {
        return;
    }
    log_lost(replay, name, node, reason);
    lost = calloc(1, sizeof *lost);
    if (lost == NULL) {
        return;
    }
    lost->node = watched;
    lost->face = face;
    HASH_ADD_PTR(replay->lost, node, lost);
    if (lost->hh.tbl == NULL) {
        free(lost);
        return;
    }
    inode_ref(watched);
}

void replay_catch_up(struct replay *replay)
{
    while (replay->lost != NULL && replay->figures.waiting < REPLAY_QUEUE_MAX / 2) {
        struct lost *lost = replay->lost;
        HASH_DEL(replay->lost, lost);
        if (!replay->is_closing) {
            replay_queue_catch_up(replay, lost->node, lost->face);
        }
        inode_unref(replay->mount, lost->node);
        free(lost);
    }
}
