/* SPDX-License-Identifier: Apache-2.0
 *
 * Whole file contents: one version each, shared by all who read it.
 *
 * The newest committed version of a file hangs on its inode; the option cache= bounds the sum of
 * these. Readers keep the version that they began with (files/version.h).
 */
#ifndef QUORUMFS_CONTENT_H
#define QUORUMFS_CONTENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "fs/mount/base/caller.h"
#include "fs/mount/nodes/inode.h"

struct content {
    uint32_t refs;
    uint64_t mzxid; /* the version: zxid of the change that made it; 0: not committed */
    uint64_t hash;  /* of all data; 0: not calculated yet */
    size_t len;
    uint8_t data[];
};

/* mount->contents: what inodes hold. */
struct contents {
    struct inode *oldest; /* the least recently used */
    uint64_t bytes;
};
enum err contents_new(struct mount *mount); /* ERR_MEMORY */
void contents_free(struct contents *contents);

/* With one reference; data NULL: filled by the caller. NULL: no memory. */
struct content *content_new(const void *data, size_t len, uint64_t mzxid);
struct content *content_ref(struct content *content);
void content_unref(struct content *content); /* NULL is fine */

/* A hash of its first `len` bytes; never 0. */
uint64_t content_hash(struct content *content, size_t len);

/* The inode's content, if it is what the tree holds as far as this mount can know; else NULL. */
struct content *content_current(struct inode *inode);

/* Makes it the inode's content (takes the caller's reference) / drops the inode's content. */
void content_set(struct mount *mount, struct inode *inode, struct content *content);
void content_drop(struct mount *mount, struct inode *inode);

/* Reads the data of the inode from the replica. All that wait for the same inode share one read.
 * `done` comes from the loop, never from within; without err, inode->content is set then. The
 * waiter is embedded by the caller and lives until `done` or content_fetch_cancel (which may come
 * more than once). Errors: `done` will not come. */
struct fetch_waiter {
    struct fetch_waiter *next;
    struct fetch *fetch;   /* NULL: does not wait */
    struct caller *caller; /* who wants to read it; NULL: the mount itself */
    void (*done)(struct fetch_waiter *waiter, enum err err);
};
enum err content_fetch(struct mount *mount, struct inode *inode, struct fetch_waiter *waiter);
void content_fetch_cancel(struct fetch_waiter *waiter);

#endif
