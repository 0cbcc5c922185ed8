/* SPDX-License-Identifier: Apache-2.0
 *
 * Joins open files to their kernel inodes (kinodes), and moves readers on from old versions (nodes/version.h).
 *
 * An open file is a "reader", which keeps its content when the file is replaced, or a "tailing reader", which sees
 * every change. So do all open files that share a kinode with a tailing reader. Writers count as tailing readers. So do
 * all open files with the option versions=off, and those of files/recognized.h.
 */
#pragma once

#include "fs/mount/files/handle.h"
#include "fs/mount/nodes/version.h"

/* An open(2) or a read waits at most this long for other programs. */
#define READER_WAIT_MS_MAX 2000u

/* True if the readers of this file keep its old content when it is replaced. If not, the file needs only one kinode. */
bool reader_may_keep(struct mount *mount, const struct inode *inode);

/* True if a reader must get the content from before this host's unpublished change. That is so in three cases:
 * - The change has only emptied the file so far.
 * - The change is a replacement that started after `began_ns`, the start of the open (CLOCK_MONOTONIC).
 * - The change is conditional. */
bool reader_needs_old(const struct inode *inode, uint64_t began_ns);

/* True if thread `tid` would see half of a replacement that another process on this host will probably finish soon. */
bool reader_must_wait(const struct inode *inode, pid_t tid);

/* True if a reader can be given the version that was replaced while its open fetched it (nodes/fetch.h). */
bool reader_may_open_late(struct mount *mount, const struct inode *inode,
                          const struct kinode *kinode, const struct version *replaced);

/* Registers a new open file with its kinode. If nobody else has the kinode open, a reader gets the version `late`, unless
 * that is NULL. Otherwise it gets the old content if reader_needs_old is true; the committed content must be loaded for
 * that. Fails with ERR_MEMORY. */
enum err reader_open(struct mount *mount, struct handle *handle, struct kinode *kinode,
                     uint64_t began_ns, const struct version *late);

/* Like reader_open, for an open file inherited from the previous mount process. */
void reader_adopt(struct mount *mount, struct handle *handle, struct kinode *kinode);

/* Turns a reader into a tailing reader. */
void reader_follow(struct mount *mount, struct handle *handle);

/* Like version_move_on. Also tells the kernel the length of the file, if the mount has the last byte. */
void readers_move_on(struct mount *mount, struct inode *inode, struct kinode *kinode);

/* Call before this host empties the file through a descriptor. Readers on other kinodes keep the content. */
void readers_keep(struct mount *mount, struct inode *inode);

/* Call before reporting a lock that was granted through `locked`. Moves on that descriptor and all others that the
 * process `holder` has opened or inherited, except its libraries. Returns false if one of them must wait, because it shares its kinode with a program that will
 * probably close the file soon. Call again after a pause in that case. */
bool readers_move_on_for_lock(struct mount *mount, struct handle *locked, pid_t holder);

/* Queues an invalidation that tells the kernel the settled length of the file, if the kinode has readers and the kernel
 * may have a shorter one. Mappings and sendfile(2) do not ask for the length. The invalidation stores the last byte, so
 * it can undo a change of that byte through a writable mapping. */
void readers_tell_length(struct mount *mount, struct inode *inode, struct kinode *kinode);
/* Does so for all kinodes. */
void readers_tell_lengths(struct mount *mount, struct inode *inode);
/* Does so for a file that may or may not have grown, and so only if it can have no writable mapping. */
void readers_catch_up(struct mount *mount, struct inode *inode);

/* Records that an old version is read through `handle`. Logs that once if the version is more than a minute old. */
void reader_note_old_read(struct mount *mount, struct handle *handle, struct kinode *kinode);
