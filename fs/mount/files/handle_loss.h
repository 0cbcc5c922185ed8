/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the open files of an inode of their lost changes. As with Linux's errseq_t, the inode has one record, with a count
 * and the newest cause, and each open file has a cursor into that count:
 *
 *                            count   closed   heard
 *     a publish fails          1       0        0
 *     close of a copy          1       1        0     fails; a shell ignores that
 *     write                    1       1        1     fails too
 *     write                    1       1        1     succeeds, unless the open file is blocked
 *
 * Unlike in Linux, a loss passes over the open files that had no share in the change. The calls that open the file anew
 * learn of it from nodes/losses.h.
 */
#pragma once

#include <sys/types.h>

#include "fs/mount/nodes/inode.h"

struct handle;

/* What losses have done to the content that an open file writes. Each value is worse than the one before.
 *
 *     NONE --> GAP --a write reaches gap_end--> PASSED --> GAP ...
 *              ^ |
 *   ftruncate  | +--> BLOCKED, CONFLICT
 *        to 0  +------ BLOCKED */
enum damage {
    DAMAGE_NONE,
    DAMAGE_PASSED,   /* the program has written on after a loss */
    DAMAGE_GAP,      /* its last change was dropped or refused, so the file lacks its end */
    DAMAGE_BLOCKED,  /* its new content is lost; further writes would end up in the old one */
    DAMAGE_CONFLICT, /* its condition has failed; further writes belong to the same change */
};

struct loss_cursor {
    uint32_t closed; /* loss_record.count when any call last reported */
    uint32_t heard;  /* the same for the calls other than close(2) */
    enum damage damage;
    uint64_t gap_end; /* for DAMAGE_GAP: the end of the missing bytes, or 0 if that is unknown */
};

/* These record that the changes of the inode were dropped: those in flight, or the pending ones. With `blocks` they were a
 * new content, on which the program would go on to build. */
void handle_changes_failed(struct inode *inode, enum err err, bool blocks);
void handle_changes_dropped(struct inode *inode, enum err err, bool blocks);

/* Makes each further change through the handle fail with `err`. ERR_BAD_VERSION lasts until the close, and any other error
 * until the file is truncated to 0. */
void handle_block(struct handle *handle, enum err err);

/* Returns that error, or ERR_OK. */
enum err handle_blocking_error(const struct handle *handle);

/* Records a change that the handle's program knows to be refused. It would have ended at the offset `end`, or pass 0. */
void handle_note_gap(struct handle *handle, uint64_t end);

/* Call after each accepted change. */
void handle_pass_gap(struct handle *handle);

/* Call before ftruncate(2). Returns handle_blocking_error. */
enum err handle_resize(struct handle *handle, off_t length);

/* True if a close(2) would report a loss that no call has reported yet. */
bool handle_has_new_error(const struct handle *handle);

/* These return the error for the program, and move the cursor: the first for close(2), the second for write(2) and
 * fsync(2). */
enum err handle_take_error(struct handle *handle);
enum err handle_take_any_error(struct handle *handle);

/* Copies the cursor to handle->record, which each function above does too. */
void handle_save_loss(const struct handle *handle);

/* Takes the cursor from handle->record, with ERR_IO as the cause. `has_lost_changes` says that the previous process has
 * left unpublished changes of the file. */
void handle_load_loss(struct handle *handle, bool has_lost_changes);
