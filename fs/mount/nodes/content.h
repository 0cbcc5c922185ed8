/* SPDX-License-Identifier: Apache-2.0
 *
 * The cache of file contents. A content holds all data of one version and is shared by its readers.
 *
 * The inode holds the newest committed version of its file; the option cache= bounds their total size. Readers keep the
 * version that they started with (files/version.h).
 */
#pragma once

#include "fs/mount/base/caller.h"
#include "fs/mount/nodes/inode.h"

struct content {
    uint32_t refs;
    uint64_t mzxid; /* the version: zxid of the change that made it; 0: not committed */
    uint64_t hash;  /* hash of all data; 0: not calculated yet */
    size_t len;
    uint8_t data[];
};

/* Returns a content with one reference, or NULL without memory. If `data` is NULL, the caller fills it. */
struct content *content_new(const void *data, size_t len, uint64_t mzxid);
struct content *content_ref(struct content *content);
void content_unref(struct content *content); /* NULL is fine */

/* A hash of the first `len` bytes; never 0. */
uint64_t content_hash(struct content *content, size_t len);

/* The inode's content if, as far as this mount knows, it matches the tree; else NULL. */
struct content *content_current(struct inode *inode);

/* content_set installs the inode's content and takes over the caller's reference. content_drop releases it. */
void content_set(struct mount *mount, struct inode *inode, struct content *content);
void content_drop(struct mount *mount, struct inode *inode);

/* content_fetch reads the inode's data from the replica. All waiters for one inode share one read. `done` is called
 * from the loop, never from within content_fetch; on success inode->content is then set. The caller embeds the waiter,
 * which must live until `done` or content_fetch_cancel (which may be called repeatedly). If content_fetch returns an
 * error, `done` is not called. */
struct fetch_waiter {
    struct fetch_waiter *next;
    struct fetch *fetch;   /* NULL: not waiting */
    struct caller *caller; /* the reader; NULL: the mount itself */
    void (*done)(struct fetch_waiter *waiter, enum err err);
};
enum err content_fetch(struct mount *mount, struct inode *inode, struct fetch_waiter *waiter);
void content_fetch_cancel(struct fetch_waiter *waiter);
