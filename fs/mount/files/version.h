/* SPDX-License-Identifier: Apache-2.0
 *
 * The versions that readers keep (docs/filesystem.md, "Reading").
 *
 * A version is the content that a kinode had when its first reader opened it. It is kept until the last reader closes
 * the file. A version changes only if the file grows and still begins with it. So `tail -f` keeps working, and no
 * reader sees a mixture of two contents.
 *
 * Open files that write or have requested a lock follow the file instead: they see every change. `tail -f` also follows
 * the file once it has read its whole version and the file has been replaced.
 */
#pragma once

#include "fs/mount/files/handle.h"
#include "fs/mount/nodes/kinode.h"

/* Registers a new open file with its kinode. A reader uses the kinode's version, or creates one; the committed content
 * must be loaded for that. The reader gets the previous content if a writer began to replace the file after `began_ns`
 * (CLOCK_MONOTONIC), or has only emptied it so far. A reader follows the file if a writer has the kinode open.
 * ERR_MEMORY. */
enum err version_open(struct mount *mount, struct handle *handle, struct kinode *kinode,
                      uint64_t began_ns);
/* Like version_open, for an open file inherited from the previous mount process. Its version has no content until
 * version_check finds it. */
void version_adopt(struct mount *mount, struct handle *handle, struct kinode *kinode);
void version_close(struct mount *mount, struct handle *handle);

/* This open file follows the file from now on. Other readers of its kinode keep their version. */
void version_leave(struct mount *mount, struct handle *handle);
/* All readers of the kinode follow the file from now on. */
void version_end(struct mount *mount, struct inode *inode, struct kinode *kinode);

/* True if the content of the file could be an extension of the version. It is then worth fetching the content for
 * version_check. */
bool version_may_grow(const struct inode *inode, const struct kinode *kinode);
/* Compares an unchecked version with the file, whose committed content must be loaded. If the version grows, the
 * kernel is told to drop its pages. */
void version_check(struct mount *mount, struct inode *inode, struct kinode *kinode);
/* Replaces the version by the current content of the file. The committed content must be loaded. */
void version_replace(struct mount *mount, struct inode *inode, struct kinode *kinode);
/* True if the version has grown but must still show its old length, because the kernel has not dropped its pages
 * yet. */
bool version_is_growing(const struct mount *mount, struct kinode *kinode);

/* Records a GETATTR of the kinode by this thread, through `handle` or without one (NULL). */
void version_note_getattr(struct inode *inode, struct kinode *kinode, struct handle *handle,
                          pid_t tid);

/* Records a lookup of the file by this thread. nginx with open_file_cache keeps a file open with O_NONBLOCK, and
 * takes its length from stat(2) of the name. Such a program follows the file from now on, unless readers without
 * O_NONBLOCK share its version. True: the kernel is told to drop the pages. */
bool version_note_lookup(struct mount *mount, struct inode *inode, pid_t tid);

/* True if a program reads an old version, which the next mount process could not fetch from the tree. */
bool version_is_any_old(const struct mount *mount);
