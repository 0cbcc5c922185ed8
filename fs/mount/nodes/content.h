/* SPDX-License-Identifier: Apache-2.0
 *
 * The cache of file contents. A struct content holds all data of one version of a file and is shared by its readers.
 *
 * Each inode holds the newest committed content of its file. The option cache= limits the total size of these
 * contents. Readers keep an older content when the file is replaced (version.h).
 */
#pragma once

#include "fs/mount/base/caller.h"
#include "fs/mount/nodes/inode.h"

struct content {
    uint32_t refs;
    uint64_t mzxid; /* zxid of the change that wrote this data; 0 if not committed */
    uint64_t hash;  /* hash of all data; 0 until it is calculated */
    size_t len;
    uint8_t data[];
};

/* Returns a new content with one reference, or NULL if memory runs out. If `data` is NULL, the caller must fill in the
 * bytes. */
struct content *content_new(const void *data, size_t len, uint64_t mzxid);
struct content *content_ref(struct content *content);
void content_unref(struct content *content); /* `content` may be NULL */

/* Returns a hash of the first `len` bytes. The hash is never 0. */
uint64_t content_hash(struct content *content, size_t len);

/* Returns the content that the node of an event has after it, or NULL if that must be fetched. `old` is the content
 * before the event, or NULL. Takes over the reference to `old`. */
struct content *content_after_event(struct content *old, const Wire__Event *event);

/* Caches the data that the answer to a LookupRead might carry. */
void content_take_small(struct mount *mount, struct inode *inode, const Wire__Answer *answer);

/* Returns the inode's cached content if, as far as this mount knows, it matches the tree. Otherwise returns NULL. */
struct content *content_current(struct inode *inode);

/* content_set installs the inode's content and takes over the caller's reference. content_drop releases it. */
void content_set(struct mount *mount, struct inode *inode, struct content *content);
void content_drop(struct mount *mount, struct inode *inode);

/* content_fetch reads the inode's data from the replica. All waiters for one inode share one read. `done` is called
 * from the event loop, never from within content_fetch. On success, inode->content is set by then. The caller embeds
 * the waiter. The waiter must stay alive until `done` or content_fetch_cancel is called. Canceling twice is harmless.
 * If content_fetch returns an error, `done` is not called. */
struct fetch_waiter {
    struct fetch_waiter *next;
    struct fetch *fetch;   /* NULL if not waiting */
    struct caller *caller; /* the reader, or NULL if the mount itself reads */
    void (*done)(struct fetch_waiter *waiter, enum err err);
};
enum err content_fetch(struct mount *mount, struct inode *inode, struct fetch_waiter *waiter);
void content_fetch_cancel(struct fetch_waiter *waiter);
