/* SPDX-License-Identifier: Apache-2.0
 *
 * Fetches the data of files from the replica, in chunks. One fetch serves all who wait for an inode's content.
 *
 * If another host replaces the file during the fetch of an open(2), a reader usually gets the version that it began to
 * fetch. Otherwise the open starts over, and gives EBUSY after 200 changes. It always starts over if it is for writing
 * or for execve(2), on a user's mount, and with a --no-root key.
 */
#pragma once

#include "fs/mount/base/caller.h"
#include "fs/mount/nodes/content.h"

/* The content that a waiter needs. A zeroed struct stands for a complete inode->content. */
struct fetch_goal {
    uint64_t chunks; /* if not 0, only these chunks (common/wire/chunks.h) */
    /* If not NULL, the chunks are those of this replaced content. ERR_STALE means that the replica has dropped it. */
    struct content *version;
    /* The kinode that a reader is opening, or NULL. The reader needs the whole file, but not all later changes, or it
     * would never open a file that changes faster than it arrives:
     * - A chunk that has arrived counts, even if a change in place has made it missing again.
     * - If the file is replaced while nobody has the kinode open, the reader gets fetch_waiter.replaced. */
    struct kinode *opens;
};

/* The caller embeds the waiter and sets the first three fields. It must stay alive until `done` or content_fetch_cancel
 * is called. */
struct fetch_waiter {
    void (*done)(struct fetch_waiter *waiter, enum err err);
    struct caller *caller; /* the reader, or NULL if the mount itself reads */
    struct fetch_goal goal;
    struct fetch_waiter *next;
    struct fetch *fetch; /* NULL if not waiting */
    bool is_new;
    uint64_t arrived; /* the chunks that count for goal.opens */
    unsigned changes; /* how often the file has changed during the wait */
    /* The version that was replaced during the wait; its content is NULL if there is none. If `done` gets ERR_OK, the
     * content is complete. It is valid until `done` returns. */
    struct version replaced;
};

/* Starts to wait for data. `done` is called from the event loop, never from within content_fetch. If content_fetch
 * returns an error, `done` is not called. */
enum err content_fetch(struct mount *mount, struct inode *inode, struct fetch_waiter *waiter);

/* Ends the wait without a call of `done`. Canceling twice is harmless. */
void content_fetch_cancel(struct fetch_waiter *waiter);

/* Call when another host has replaced the file, while the inode still has the former attributes and content. */
void fetch_note_replaced(struct inode *inode);
