/* SPDX-License-Identifier: Apache-2.0
 *
 * Files with writable mappings. The kernel does not report writes to a mapping: it writes dirty pages back at a time
 * of its choice, or when they are invalidated.
 */
#pragma once

#include "fs/mount/files/pages.h"
#include "fs/mount/nodes/inode.h"

/* Call at the open and the close of a handle that can be mapped for writing. */
void mapped_open(struct mount *mount, struct inode *inode);
void mapped_close(struct mount *mount, struct inode *inode);

/* Records the reply to a READ that fills the page cache. The kernel requested `size` bytes and gets `len` bytes. */
void mapped_note_read(struct inode *inode, uint64_t offset, const void *bytes, size_t len,
                      size_t size);

/* Records the bytes of a write(2) that also went into the page cache. */
void mapped_note_write(struct inode *inode, uint64_t offset, const void *bytes, size_t len);

/* Records that the kernel writes a dirty page back. Returns the pages as the kernel has read them, or NULL if they are
 * unknown. The result is valid until mapped_close. */
struct pages *mapped_note_writeback(struct inode *inode);

/* True if the unpublished changes include written-back pages. */
bool mapped_is_written(const struct inode *inode);
void mapped_note_published(struct inode *inode);

/* These functions queue an invalidation, which makes the kernel write back and drop its cached pages (order.h):
 * - mapped_forget does so for this file.
 * - mapped_write_back_of does so for this file, but only if it may have a writable mapping.
 * - mapped_write_back does so for all files that may have a writable mapping.
 * The first two return true if the caller has an invalidation to wait for, whether new or already pending. */
bool mapped_forget(struct mount *mount, struct inode *inode);
bool mapped_write_back_of(struct mount *mount, struct inode *inode);
void mapped_write_back(struct mount *mount);
