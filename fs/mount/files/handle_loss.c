/* SPDX-License-Identifier: Apache-2.0
 *
 * Moves the cursors. The count may wrap, so a cursor is only ever compared with it for equality.
 *
 * Invariant: if `heard` equals the count, so does `closed`.
 */
#include "fs/mount/files/handle_loss.h"

#include <fcntl.h>
#include <sys/param.h>

#include "fs/mount/base/handover.h"
#include "fs/mount/files/handle.h"

static void set_damage(struct handle *handle, enum damage damage)
{
    handle->loss.damage = damage;
    handle_save_loss(handle);
}

static void raise_damage(struct handle *handle, enum damage damage)
{
    set_damage(handle, MAX(handle->loss.damage, damage));
}

/* Counts a loss. Only the open files for which `is_told` is true fall behind. */
static void count_loss(struct inode *inode, enum err err, bool (*is_told)(const struct handle *))
{
    uint32_t before = inode->loss.count++;
    inode->loss.err = err;
    FOR_EACH_CHANGER(inode, handle)
    {
        struct loss_cursor *cursor = &handle->loss;
        if (!is_told(handle)) {
            cursor->closed += cursor->closed == before ? 1 : 0;
            cursor->heard += cursor->heard == before ? 1 : 0;
        }
        handle_save_loss(handle);
    }
}

static bool has_sent(const struct handle *handle)
{
    return handle->sent;
}

/* A dead handle needs no error, because it always returns EIO. */
static bool has_pending(const struct handle *handle)
{
    return (handle_has_changes(handle) || handle->has_permissions) && !handle->dead;
}

static void damage_writer(struct handle *handle, enum err err, bool blocks)
{
    if (blocks) {
        handle_block(handle, err);
    } else {
        handle_note_gap(handle, 0);
    }
}

void handle_changes_failed(struct inode *inode, enum err err, bool blocks)
{
    count_loss(inode, err, has_sent);
    FOR_EACH_CHANGER(inode, handle)
    {
        if (handle->sent) {
            damage_writer(handle, err, blocks);
        }
    }
}

void handle_changes_dropped(struct inode *inode, enum err err, bool blocks)
{
    FOR_EACH_CHANGER(inode, handle)
    {
        if (handle_has_changes(handle)) {
            damage_writer(handle, err, blocks);
        }
    }
    count_loss(inode, err, has_pending); /* A blocked handle has no changes, and fails anyway. */
    FOR_EACH_CHANGER(inode, handle)
    {
        handle->has_permissions = false;
        handle->unsent = UNSENT_NOTHING;
    }
}

void handle_block(struct handle *handle, enum err err)
{
    if (err != ERR_BAD_VERSION) {
        handle->inode->loss.err = err;
    }
    raise_damage(handle, err == ERR_BAD_VERSION ? DAMAGE_CONFLICT : DAMAGE_BLOCKED);
}

enum err handle_blocking_error(const struct handle *handle)
{
    if (handle->loss.damage == DAMAGE_CONFLICT) {
        return ERR_BAD_VERSION;
    }
    return handle->loss.damage == DAMAGE_BLOCKED ? handle->inode->loss.err : ERR_OK;
}

void handle_note_gap(struct handle *handle, uint64_t end)
{
    handle->loss.gap_end = MAX(handle->loss.gap_end, end);
    raise_damage(handle, DAMAGE_GAP);
}

void handle_pass_gap(struct handle *handle)
{
    if (handle->loss.damage == DAMAGE_GAP && handle->loss.gap_end <= handle->writing.end) {
        handle->loss.gap_end = 0;
        set_damage(handle, DAMAGE_PASSED);
    }
}

enum err handle_resize(struct handle *handle, off_t length)
{
    handle->loss.gap_end = 0;
    if (length == 0 && handle->loss.damage == DAMAGE_BLOCKED) {
        set_damage(handle, DAMAGE_GAP);
    }
    return handle_blocking_error(handle);
}

bool handle_has_new_error(const struct handle *handle)
{
    return handle->loss.closed != handle->inode->loss.count;
}

/* Reports the losses behind `position`, which is a part of the handle's cursor. */
static enum err take_from(struct handle *handle, uint32_t *position)
{
    const struct loss_record *record = &handle->inode->loss;
    if (*position == record->count) {
        return handle_blocking_error(handle);
    }
    *position = handle->loss.closed = record->count;
    handle_save_loss(handle);
    return record->err;
}

enum err handle_take_error(struct handle *handle)
{
    return take_from(handle, &handle->loss.closed);
}

enum err handle_take_any_error(struct handle *handle)
{
    return take_from(handle, &handle->loss.heard);
}

void handle_save_loss(const struct handle *handle)
{
    const struct loss_cursor *cursor = &handle->loss;
    uint32_t flags = (handle_has_new_error(handle) ? HANDOVER_FILE_FAILED : 0) |
                     (cursor->heard != handle->inode->loss.count ? HANDOVER_FILE_IGNORED : 0) |
                     (cursor->damage >= DAMAGE_BLOCKED ? HANDOVER_FILE_LOST : 0) |
                     (cursor->damage >= DAMAGE_GAP ? HANDOVER_FILE_LACKS_END : 0);
    if (handle->record != NULL) {
        handle->record->open_flags = (handle->record->open_flags & ~HANDOVER_FILE_ERRORS) | flags;
    }
}

void handle_load_loss(struct handle *handle, bool has_lost_changes)
{
    struct loss_cursor *cursor = &handle->loss;
    uint32_t flags = handle->record->open_flags;
    if (has_lost_changes) {
        /* A program that appends gets the error once, and can continue. The next data of any other would follow a hole. */
        flags |= HANDOVER_FILE_FAILED | HANDOVER_FILE_LACKS_END;
        flags |= (handle->flags & O_APPEND) == 0 ? HANDOVER_FILE_LOST : 0;
    }
    if ((flags & HANDOVER_FILE_ERRORS) == 0) {
        return;
    }
    handle->inode->loss.err = ERR_IO;
    cursor->closed -= (flags & HANDOVER_FILE_FAILED) != 0 ? 1 : 0;
    cursor->heard -= (flags & (HANDOVER_FILE_FAILED | HANDOVER_FILE_IGNORED)) != 0 ? 1 : 0;
    if ((flags & HANDOVER_FILE_LOST) != 0) {
        set_damage(handle, DAMAGE_BLOCKED);
    } else {
        set_damage(handle, (flags & HANDOVER_FILE_LACKS_END) != 0 ? DAMAGE_GAP : DAMAGE_PASSED);
    }
}
