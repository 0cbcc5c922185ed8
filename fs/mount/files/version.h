/* SPDX-License-Identifier: Apache-2.0
 *
 * The file versions that readers keep (docs/filesystem.md, "Reading").
 *
 * A version is the content that a kernel inode (kinode) had when its first reader opened it. The version is kept until
 * the last reader closes the file. It changes only if the file grows and the version is still a prefix of the file. So
 * `tail -f` keeps working, and no reader sees a mixture of two contents.
 *
 * Open files that write or have requested a lock keep no version. They "follow" the file: they see every change.
 * `tail -f` also follows the file once it has read its whole version and the content has been replaced.
 */
#pragma once

#include "fs/mount/files/handle.h"
#include "fs/mount/nodes/kinode.h"

/* Registers a new open file with its kinode. Fails with ERR_MEMORY.
 *
 * A reader normally shares the kinode's version. But if a writer has the kinode open, the reader keeps no version and
 * sees every change.
 *
 * If the kinode has no version yet, this function creates one, so the committed content must be loaded. The new version
 * normally holds the file as it is now. It holds the previous content if a writer is replacing the content, and either
 * has only emptied the file so far or started after `began_ns`. That is the time at which the open began
 * (CLOCK_MONOTONIC). */
enum err version_open(struct mount *mount, struct handle *handle, struct kinode *kinode,
                      uint64_t began_ns);
/* Like version_open, for an open file inherited from the previous mount process. The version has no content until
 * version_check recovers the content. */
void version_adopt(struct mount *mount, struct handle *handle, struct kinode *kinode);
void version_close(struct mount *mount, struct handle *handle);

/* Makes this open file see every change of the file from now on. Other readers of the same kernel inode keep their
 * version. */
void version_leave(struct mount *mount, struct handle *handle);
/* Makes all readers of the kinode see every change of the file from now on. */
void version_end(struct mount *mount, struct inode *inode, struct kinode *kinode);

/* True if the file might only have grown, and so might still begin with the version. In that case it is worth fetching
 * the content for version_check. */
bool version_may_grow(const struct inode *inode, const struct kinode *kinode);
/* Compares an unchecked version with the file. The file's committed content must be loaded. If the version grows, the
 * kernel is told to drop its pages. */
void version_check(struct mount *mount, struct inode *inode, struct kinode *kinode);
/* Replaces the version by the current content of the file. The committed content must be loaded. */
void version_replace(struct mount *mount, struct inode *inode, struct kinode *kinode);
/* True if the version has grown but must still show its old length, because the kernel has not dropped its pages
 * yet. */
bool version_is_growing(const struct mount *mount, struct kinode *kinode);

/* Records a GETATTR of the kinode by thread `tid`. `handle` is the open file used, or NULL. */
void version_note_getattr(struct inode *inode, struct kinode *kinode, struct handle *handle,
                          pid_t tid);

/* Records that thread `tid` has looked up the file. If the thread has an old version open with O_NONBLOCK, that version
 * ends. The thread then sees every change. This rule exists for nginx with open_file_cache. nginx keeps a file open
 * with O_NONBLOCK, but gets the length by calling stat(2) on the name. Without the rule, nginx would combine the new
 * length with the old content. The version does not end if readers without O_NONBLOCK share it. Returns true if the
 * kernel is told to drop its cached pages. */
bool version_note_lookup(struct mount *mount, struct inode *inode, pid_t tid);

/* True if a program is reading an old version of any file. A new mount process could not fetch that version from the
 * tree. */
bool version_is_any_old(const struct mount *mount);
