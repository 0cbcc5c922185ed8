/* SPDX-License-Identifier: Apache-2.0
 *
 * Handles events that could not be replayed. Each is counted, and the first in a directory is logged with its path.
 * Within a second after the queue has room again, the directory and the file get ATTRIB, so that their watchers
 * look again.
 */
#include "fs/mount/replay/replay_internal.h"

#include <stdlib.h>
#include <string.h>

#include "common/logging.h"
#include "common/text.h"

/* A directory or file whose watchers have missed an event. */
struct lost {
    UT_hash_handle hh;
    struct inode *node; /* one reference */
    enum face face;
};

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

/* Adds the inode to replay->lost. False: it was there already. */
static bool note(struct replay *replay, struct inode *watched, enum face face)
{
    struct lost *lost = NULL;
    HASH_FIND_PTR(replay->lost, &watched, lost);
    if (lost != NULL) {
        return false;
    }
    lost = calloc(1, sizeof *lost);
    if (lost == NULL) {
        return true;
    }
    lost->node = watched;
    lost->face = face;
    HASH_ADD_PTR(replay->lost, node, lost);
    if (lost->hh.tbl == NULL) {
        free(lost);
    } else {
        inode_ref(watched);
    }
    return true;
}

void replay_note_lost(struct replay *replay, const struct replay_name *name, struct inode *node,
                      const char *reason)
{
    if (replay->is_closing) {
        return;
    }
    bool is_first = inode_has_lookups(node) && note(replay, node, inode_face(&node->attr));
    if (replay_is_referenced_dir(replay->mount, name->parent)) {
        is_first = note(replay, inode_find(replay->mount, name->parent), FACE_DIR);
    }
    if (is_first) {
        log_lost(replay, name, node, reason);
    }
}

void replay_catch_up(struct replay *replay)
{
    while (replay->lost != NULL && replay->stats.waiting < REPLAY_QUEUE_MAX / 2) {
        struct lost *lost = replay->lost;
        HASH_DEL(replay->lost, lost);
        if (!replay->is_closing) {
            replay_queue_catch_up(replay, lost->node, lost->face);
        }
        inode_unref(replay->mount, lost->node);
        free(lost);
    }
}
