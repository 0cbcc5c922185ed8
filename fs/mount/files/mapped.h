/* SPDX-License-Identifier: Apache-2.0
 *
 * Files with writable mappings. The kernel does not report writes to a mapping: it writes dirty pages back at a time
 * of its choice, or when they are invalidated.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Call at the open and the close of a handle that can be mapped for writing. */
void mapped_open(struct mount *mount, struct inode *inode);
void mapped_close(struct inode *inode);

/* Records the reply to a READ that fills the page cache. The kernel requested `size` bytes and gets `len` bytes. */
void mapped_note_read(struct inode *inode, uint64_t offset, const void *bytes, size_t len,
                      size_t size);

/* Records the bytes of a write(2) that also went into the page cache. */
void mapped_note_write(struct inode *inode, uint64_t offset, const void *bytes, size_t len);

/* Handles the writeback of a dirty page. Only the bytes that changed since the kernel read the page are added to the
 * next publish. Fails with the same errors as publish_write. */
enum err mapped_write(struct mount *mount, struct inode *inode, uint64_t offset, const void *bytes,
                      size_t len);

/* True if the unpublished changes include written-back pages. */
bool mapped_is_written(const struct inode *inode);
void mapped_note_published(struct inode *inode);

/* Queues an invalidation that tells the kernel the settled length of the file, if the kinode has readers and the kernel
 * may have a shorter one. Mappings and sendfile(2) do not ask for the length. The invalidation stores the last byte, so
 * it can undo a change of that byte through a writable mapping. */
void mapped_tell_length(struct mount *mount, struct inode *inode, struct kinode *kinode);
/* Does so for all kinodes. */
void mapped_tell_lengths(struct mount *mount, struct inode *inode);
/* Does so for a file that may or may not have grown, and so only if it can have no writable mapping. */
void mapped_catch_up(struct mount *mount, struct inode *inode);

/* These functions queue an invalidation, which makes the kernel write back and drop its cached pages (order.h):
 * - mapped_forget does so for this file.
 * - mapped_write_back_of does so for this file, but only if it may have a writable mapping.
 * - mapped_write_back does so for all files that may have a writable mapping.
 * The first two return true if the caller has an invalidation to wait for, whether new or already pending. */
bool mapped_forget(struct mount *mount, struct inode *inode);
bool mapped_write_back_of(struct mount *mount, struct inode *inode);
void mapped_write_back(struct mount *mount);
