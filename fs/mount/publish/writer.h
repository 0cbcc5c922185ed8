/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether a program may change the data of a file now, and which version the change requires, if any.
 *
 * Without conditions all programs of a host may write to a file at the same time, as on a local disk, and their
 * changes are published together. A conditional change is never mixed with others:
 * - It is refused (ERR_BAD_VERSION) while changes of others are pending, because the version will change.
 * - It is dropped, and refused from then on, when another writer makes an unconditional change.
 * - Until it is committed, it is visible only through the open file that made it (publish_view.c).
 */
#pragma once

#include <sys/types.h>

#include "fs/mount/files/handle.h"

/* Call immediately before thread `tid` changes the file through `handle`. If `handle` is NULL, the change is made by
 * path and is published at once. Fails with ERR_BAD_VERSION or handle_blocking_error, in which case the change must be
 * refused. */
enum err writer_begin(struct mount *mount, struct inode *inode, struct handle *handle, pid_t tid);

/* Handles open(2) with O_TRUNC and sets `handle->unsent`. If a version condition fails, the open still succeeds, but
 * does not truncate. write(2) and close(2) report the failure later. Fails with the same errors as
 * publish_truncate_at_open. */
enum err writer_truncate_at_open(struct mount *mount, struct handle *handle);

/* Handles the writeback of a dirty page. Only the bytes that changed since the kernel read the page are added to the
 * next publish. Fails with the same errors as publish_write. */
enum err writer_write_page(struct mount *mount, struct inode *inode, uint64_t offset,
                           const void *bytes, size_t len);

/* Undoes the O_TRUNC of thread `tid` if the thread has written nothing yet. Call when the thread gets a version
 * mismatch. Otherwise a program that lost the race would empty the file. */
void writer_undo_truncation(struct inode *inode, pid_t tid);

/* Call before thread `tid` publishes the handle's changes. The thread might have set a version condition after making
 * the changes. This function applies such a condition. */
void writer_before_publish(struct mount *mount, struct handle *handle, pid_t tid);
