/* SPDX-License-Identifier: Apache-2.0
 *
 * The old contents ("versions") that kernel inodes keep for their readers (docs/reference/filesystem.md, "Files that change while they are open").
 *
 * A change that empties a file and fills it again is a replacement. Every other change is in place.
 *
 *                    replacement, while the kinode has only readers
 *     current  ------------------------------------------------------>  old
 *              <------------------------------------------------------
 *                    change in place, lock, polling, rewind, last close
 *
 * A current kinode shows every change. An old kinode shows its version, and no name resolves to it. The way back is
 * called "moving on". A kinode from which a program is running becomes old at every change, and does not move on.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Makes a current kinode old, with a complete content that the kernel has not seen there. `like` has the content and its
 * times. The kinode takes its own reference to the content. */
void version_give(struct mount *mount, struct inode *inode, struct kinode *kinode,
                  const struct version *like);

/* Makes an old kinode current, and invalidates what the kernel has cached of it. `growth` has the end of the file, or
 * is NULL if that is not known. Does nothing if the kinode is current or a program is running from it. */
void version_move_on(struct mount *mount, struct inode *inode, struct kinode *kinode,
                     const struct growth *growth);

/* Call after a close, unless the kinode still has only readers. */
void version_end(struct mount *mount, struct inode *inode, struct kinode *kinode);

/* Call for the bytes that are read through a current kinode. */
void version_note_read(struct kinode *kinode, uint64_t offset, const void *bytes, size_t len);

/* Call at the start of a replacement. Each current kinode that has only readers keeps `shown`, which is the content that
 * the readers see now, with its times. If `shown` is NULL, they keep the committed content. */
void versions_keep(struct mount *mount, struct inode *inode, const struct version *shown);

/* Call at a change in place, while inode->attr still describes the committed content from before the change. */
void versions_move_on(struct mount *mount, struct inode *inode);

/* Call before inode->attr is replaced by the attributes of newer data. */
void versions_note_commit(struct mount *mount, struct inode *inode, const Wire__Attr *attr);

/* Call when a change of this host has been committed or dropped. Catches up on the commits that versions_note_commit
 * has skipped meanwhile. */
void versions_catch_up(struct mount *mount, struct inode *inode);

/* Tells the next mount process which content the open files show. Call at an open, and after each change. */
void versions_record(struct mount *mount, const struct inode *inode);
/* Passes the contents of all open files on to the next mount process. Call just before this one exits. */
void versions_save(const struct mount *mount);
/* Call when all open files of the inode are adopted. Takes over their content. If the file has been replaced meanwhile,
 * its readers keep that content as their version; after a crash, that version is lost. */
void versions_resume(struct mount *mount, struct inode *inode);

/* Makes the kinode old if it was old in the previous mount process. Its version then has no content. */
void version_adopt(struct mount *mount, struct inode *inode, struct kinode *kinode);

/* Makes the kinodes with such a version current, unless their readers would then get a mixture of two contents.
 * Requires a complete inode->content. */
void versions_recover(struct mount *mount, struct inode *inode);
