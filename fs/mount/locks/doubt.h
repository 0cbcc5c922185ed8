/* SPDX-License-Identifier: Apache-2.0
 *
 * Holds back the reads and writes of an open file that depends on the session (lease.h), while there is no lease. Such a file is
 * "in doubt". An error would be wrong if the session has survived, and would leave a database half written. An answer would be
 * wrong if another host has the lock by now.
 *
 *     the lease ends     the kernel drops the file's pages and attributes, so each read and page fault becomes a request
 *     a request          waits, except the writeback of a page, which the fence covers like any unpublished change
 *     the lease returns  the request goes on
 *     the session ends   the file is dead, and the request gives EIO
 *
 * The kernel keeps pages locked during some requests (order.h). An invalidation of the file waits for those pages, and the replies
 * to all other programs wait for the invalidation. So such a request goes on if an invalidation needs its pages, and the pages are
 * dropped again afterwards. So are the pages that another program reads into the same cache.
 *
 * Two corners follow. Those pages stay as long as a further request of the file waits with pages, so another thread of the holder
 * can read them. And each page fault that waits takes one of the kernel's 64 places for read-ahead (dispatch.c).
 */
#pragma once

#include "fs/mount/tasks/task.h"

/* The longest time between two calls of doubt_follow, while a file is in doubt. */
#define DOUBT_FOLLOW_MS 100u

/* mount->lease->doubts. Starts zeroed. */
struct doubts {
    bool has_begun;     /* the lease has ended, and the pages of the files in doubt were dropped */
    struct task *queue; /* task_queue.h */
};

/* True if a read or write through the open file must wait. `handle` may be NULL. */
bool doubt_covers(const struct mount *mount, const struct handle *handle);

/* True if an open file of the inode is in doubt. The kernel must not cache its attributes then. */
bool doubt_covers_inode(const struct mount *mount, const struct inode *inode);

/* Calls `then` once task->handle is not in doubt, possibly at once. If `holds_pages` is set, also when an invalidation needs them.
 * Where all calls give up, as with `soft`, the task fails with ERR_TIMEOUT instead. */
void doubt_await(struct task *task, bool holds_pages, void (*then)(struct task *task));

/* Call when a read fills pages of the inode in the kernel's cache. */
void doubt_note_pages(const struct mount *mount, const struct inode *inode);

/* Call when the lease has ended, then repeatedly, and when it has returned. Lets tasks go on. */
void doubt_follow(struct mount *mount);
