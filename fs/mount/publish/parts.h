/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows a file that is published in parts while it stays open. Nobody may take a part for the whole. For example, in
 * `report > f.new && mv f.new f`, if the report takes longer than the time limit:
 *
 *                                 other hosts get     if the data is lost instead
 *     the time limit publishes    MODIFY              it is kept, and sent again (fate.h)
 *     fsync publishes more        MODIFY              fsync fails
 *     close publishes the rest    MODIFY              close fails, unseen by the shell; the mv fails (nodes/losses.h)
 *     RELEASE                     CLOSE_WRITE         no event comes
 *
 * The rename is protected however a part was published. The events differ from the usual ones only after a publish that the
 * writer has not asked for, or a copy by the replicas. Only RELEASE is surely the last close, so the "close report" that gives CLOSE_WRITE is a log entry of its own.
 *
 * The close of a new content that the program has only sized, or written through a mapping, also gives only MODIFY. No
 * close report comes if the close has nothing to publish, the writer's session has ended since its last publish, and
 * somebody else has written the file meanwhile.
 */
#pragma once

#include "fs/mount/files/handle.h"

struct change;

/* Call when the time limit publishes the pending change. */
void parts_note_overdue(struct inode *inode);

/* Call when the replicas have copied another file into the handle's file, with WriteOp.stays_open. */
void parts_note_copied(struct mount *mount, struct handle *handle, const Wire__Answer *answer);

/* Call before a close(2) publishes the handle's changes. */
void parts_note_flush(struct handle *handle);

/* Call when the change has just become the one in flight, and when it was committed, before the inode takes the answer. */
void parts_note_sent(struct mount *mount, struct inode *inode, struct change *sent);
void parts_note_committed(struct mount *mount, struct inode *inode, const struct change *sent,
                          const Wire__Answer *answer);

/* Call if the change in flight has failed, but may have been applied. `is_kept` says that it will be sent again. */
void parts_note_unknown(struct inode *inode, const struct change *sent, bool is_kept);

/* Call at RELEASE, before its publish. */
void parts_note_closed(struct mount *mount, struct handle *handle);

/* Takes over the close report that a crashed process has left unanswered. */
void parts_adopt_report(struct mount *mount, struct inode *inode);

/* Drops the close reports. Call after the client has closed. */
void parts_done(struct mount *mount);
