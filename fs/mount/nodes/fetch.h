/* SPDX-License-Identifier: Apache-2.0
 *
 * Fetches the data of files from the replica, in chunks. One fetch serves all readers of an inode: it fills in the
 * inode's content, and the contents of its old versions (version.h).
 */
#pragma once

#include "fs/mount/base/caller.h"
#include "fs/mount/nodes/content.h"

/* The part of a file that a reader needs now. */
struct fetch_range {
    uint64_t nodeid; /* the reader's kernel inode, or 0 for the newest content */
    uint64_t offset;
    uint64_t size;
};

/* The caller embeds the waiter. It must stay alive until `done` or content_fetch_cancel is called. */
struct fetch_waiter {
    struct fetch_waiter *next;
    struct fetch *fetch;   /* NULL if not waiting */
    bool is_new;           /* set by fetch.c */
    struct caller *caller; /* the reader, or NULL if the mount itself reads */
    /* If set, the wait ends as soon as fetch_may_read is true for `range`. Otherwise it ends when inode->content is
     * complete. */
    bool has_range;
    struct fetch_range range;
    void (*done)(struct fetch_waiter *waiter, enum err err);
};

/* Starts to wait for data. `done` is called from the event loop, never from within content_fetch. It gets ERR_IO if the
 * replica no longer has the old version that the waiter needs. If content_fetch returns an error, `done` is not
 * called. */
enum err content_fetch(struct mount *mount, struct inode *inode, struct fetch_waiter *waiter);

/* Ends the wait without a call of `done`. Canceling twice is harmless. */
void content_fetch_cancel(struct fetch_waiter *waiter);

/* Fetches what the old versions of the file lack. If that fails, the next read of a missing chunk tries again. */
void fetch_versions(struct mount *mount, struct inode *inode);

/* True if inode->content is incomplete, and the replicas will keep the rest for a while if the file is replaced. */
bool fetch_can_complete(const struct inode *inode);

/* Like fetch_can_complete, and the rest is being fetched. */
bool fetch_is_streaming(const struct inode *inode);

/* True if a read of the range can be answered now, and its reader can still keep the whole version. */
bool fetch_may_read(struct inode *inode, struct fetch_range range);
