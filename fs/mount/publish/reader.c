/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives the readers of a kernel inode (kinode) an old version, and moves them on to the current content. Both depend on
 * this host's unpublished changes, which are part of that content.
 */
#include "fs/mount/publish/reader.h"

#include <sys/param.h>

#include "fs/mount/base/process_files.h"
#include "fs/mount/files/recognized.h"
#include "fs/mount/kernel/device.h"
#include "fs/mount/nodes/content.h"
#include "fs/mount/publish/publish.h"

bool reader_may_keep(struct mount *mount, const struct inode *inode)
{
    return !mount->options->versions_off && !recognized_is_in_layer(mount, inode);
}

bool reader_needs_old(const struct inode *inode, uint64_t began_ns)
{
    return publish_is_only_emptied(inode) || publish_replaces_since_ns(inode) > began_ns ||
           publish_conditional_writer(inode) != NULL;
}

bool reader_must_wait(const struct inode *inode, pid_t tid)
{
    return publish_is_being_replaced(inode) && !publish_is_only_emptied(inode) &&
           !handle_is_written_by(inode, tid);
}

/* ---- open ---- */

static void join(struct mount *mount, struct handle *handle, struct kinode *kinode)
{
    enum role role = ROLE_TAILING_READER;
    if (!handle_may_change(handle->flags) && !kinode_is_temporary(kinode->nodeid) &&
        reader_may_keep(mount, handle->inode)) {
        role = handle_executes(handle->flags) ? ROLE_PROGRAM : ROLE_READER;
    }
    handle_join(handle, kinode, role);
}

/* Gives the only reader of a kinode the content from before this host's change. */
static enum err keep_replaced(struct mount *mount, const struct handle *handle,
                              struct kinode *kinode)
{
    struct inode *inode = handle->inode;
    const struct version replaced = {.content = publish_replaced_content(inode),
                                     .mtime_ns = inode->attr.mtime_ns,
                                     .ctime_ns = inode->attr.ctime_ns};
    if (replaced.content == NULL) {
        return ERR_MEMORY;
    }
    version_give(mount, inode, kinode, &replaced);
    kinode->version.is_unread = publish_is_only_emptied(inode);
    kinode->version.unread_by = handle->opener_tid;
    content_unref(replaced.content);
    return ERR_OK;
}

enum err reader_open(struct mount *mount, struct handle *handle, struct kinode *kinode,
                     uint64_t began_ns, const struct version *late)
{
    struct inode *inode = handle->inode;
    if (handle_may_change(handle->flags)) {
        inode->written_nodeid = kinode->nodeid;
        inode->writer_is_unnamed = inode->writer_is_unnamed && kinode->writers > 0;
    }
    join(mount, handle, kinode);
    bool is_reader = handle->role != ROLE_TAILING_READER;
    if (kinode->opens == 1 && late != NULL) {
        version_give(mount, inode, kinode, late);
    } else if (kinode->opens == 1 && is_reader && reader_needs_old(inode, began_ns)) {
        return keep_replaced(mount, handle, kinode);
    } else if (kinode->opens == 1 && kinode->is_outdated) {
        /* While nobody had the kinode open, the kernel was told no new length, and kept pages during local writes. */
        const struct growth growth = publish_growth(inode, 0);
        kinode->has_cached_attr = false;
        kinode_invalidate_pages(mount, inode, kinode, is_reader ? &growth : NULL);
    }
    if (!is_reader) {
        readers_move_on(mount, inode, kinode);
    }
    return ERR_OK;
}

bool reader_may_open_late(struct mount *mount, const struct inode *inode,
                          const struct kinode *kinode, const struct version *replaced)
{
    return replaced->content != NULL && reader_may_keep(mount, inode) &&
           !kinode_is_temporary(kinode->nodeid) &&
           (kinode->opens == 0 || kinode->version.content == replaced->content);
}

void reader_adopt(struct mount *mount, struct handle *handle, struct kinode *kinode)
{
    join(mount, handle, kinode);
    version_adopt(mount, handle->inode, kinode);
}

void reader_follow(struct mount *mount, struct handle *handle)
{
    struct kinode *kinode = kinode_find(handle->inode, handle->nodeid);
    handle_set_role(handle, kinode, ROLE_TAILING_READER);
    readers_move_on(mount, handle->inode, kinode);
}

/* ---- keeping and moving on ---- */

void readers_move_on(struct mount *mount, struct inode *inode, struct kinode *kinode)
{
    if (!kinode_is_current(kinode)) {
        const struct growth growth = publish_growth(inode, 0);
        version_move_on(mount, inode, kinode, &growth);
    }
}

void readers_keep(struct mount *mount, struct inode *inode)
{
    if (!kinodes_have_readers(inode) || publish_length(inode, NULL) == 0) {
        return;
    }
    const struct publish_view view = publish_view(inode);
    const struct version shown = {
        .content = publish_is_readable(inode, NULL) ? publish_content(inode) : NULL,
        .mtime_ns = view.mtime_ns,
        .ctime_ns = view.ctime_ns};
    versions_keep(mount, inode, shown.content != NULL ? &shown : NULL);
    content_unref(shown.content);
}

/* Returns how the process `holder` uses this open file. The opener of the locked descriptor counts as the holder too,
 * because a shell locks its descriptors by running flock(1). */
static enum file_use use_by(struct mount *mount, struct handle *handle, struct handle *locked,
                            pid_t holder)
{
    pid_t opener = handle_opener(handle);
    bool is_own = opener == holder || opener == handle_opener(locked);
    switch (is_own || opener == 0 || holder == 0 ? ANSWER_YES
                                                 : process_descends_from(holder, opener)) {
    case ANSWER_NO:
    case ANSWER_HIDDEN:
        return USE_NONE;
    case ANSWER_UNKNOWN:
        return USE_UNKNOWN;
    case ANSWER_YES:
        break;
    }
    uint64_t st_ino = inode_nodeid(mount, handle->inode->ino, FACE_FILE);
    enum file_use mapped = process_maps(holder, device_number(mount->device), st_ino);
    if (mapped != USE_NONE) {
        return mapped;
    }
    switch (is_own ? ANSWER_YES : handle_is_inherited_by(mount, handle->inode, holder)) {
    case ANSWER_NO:
        return USE_NONE;
    case ANSWER_UNKNOWN:
        return USE_UNKNOWN;
    case ANSWER_YES:
    case ANSWER_HIDDEN:
        break;
    }
    return USE_DATA;
}

/* Like readers_move_on_for_lock, for one old kinode. */
static bool move_on_for_lock(struct mount *mount, struct kinode *kinode, struct handle *locked,
                             pid_t holder)
{
    bool is_done = true;
    for (struct handle *handle = kinode->old_inode->handles; handle != NULL;
         handle = handle->next) {
        bool may_move =
            handle->nodeid == kinode->nodeid && !kinode_is_current(kinode) && kinode->programs == 0;
        enum file_use use = may_move ? use_by(mount, handle, locked, holder) : USE_NONE;
        if (use == USE_CODE) {
            handle_set_role(handle, kinode, ROLE_PROGRAM); /* New code would crash the process. */
        } else if (use == USE_UNKNOWN ||
                   (use == USE_DATA && handle_has_young_sharer(mount, handle))) {
            is_done = false;
        } else if (use == USE_DATA) {
            readers_move_on(mount, handle->inode, kinode);
        }
    }
    return is_done;
}

bool readers_move_on_for_lock(struct mount *mount, struct handle *locked, pid_t holder)
{
    bool is_done = true;
    struct kinode *next = NULL;
    for (struct kinode *kinode = mount->old_versions.first; kinode != NULL; kinode = next) {
        next = kinode->old_next;
        is_done = move_on_for_lock(mount, kinode, locked, holder) && is_done;
    }
    return is_done;
}

/* ---- the length ---- */

void readers_tell_length(struct mount *mount, struct inode *inode, struct kinode *kinode)
{
    kinode->told_bytes = MIN(kinode->told_bytes, publish_length(inode, NULL));
    if (kinode->told_bytes < publish_settled_length(inode) && kinode->opens > kinode->writers &&
        kinode_is_current(kinode)) {
        const struct growth growth = publish_growth(inode, kinode->told_bytes);
        if (growth.bytes > growth.from) {
            kinode_invalidate_pages(mount, inode, kinode, &growth);
        }
    }
}

void readers_tell_lengths(struct mount *mount, struct inode *inode)
{
    for (struct kinode *kinode = &inode->kinode; kinode != NULL; kinode = kinode->next) {
        readers_tell_length(mount, inode, kinode);
    }
}

void readers_catch_up(struct mount *mount, struct inode *inode)
{
    if (inode->mapped == NULL) {
        readers_tell_lengths(mount, inode);
    }
}

/* ---- requests of readers ---- */

void reader_note_old_read(struct mount *mount, struct handle *handle, struct kinode *kinode)
{
    struct version *version = &kinode->version;
    version->is_unread = false;
    if (version->is_logged || kinode->programs > 0 ||
        uv_now(mount->loop) - version->since_ms < HANDLE_LATE_MS) {
        return;
    }
    version->is_logged = true;
    handle_warn(mount, handle, "old_version_read",
                "open the file again, or mount with versions=off");
}
