/* SPDX-License-Identifier: Apache-2.0
 *
 * The image: the tree of a ZooKeeper server, as loaded from its files. It is stored in a scratch
 * file, so that it need not fit in memory. An image is not thread-safe.
 */
#pragma once

#include <bsd/sys/tree.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/base/err.h"
#include "common/wire/jute.h"
#include "fs/ctl/zkfiles/scratch.h"

/* ZooKeeper's StatPersisted: the metadata of a node on disk. */
struct image_stat {
    int64_t czxid;
    int64_t mzxid;
    int64_t ctime_ms;
    int64_t mtime_ms;
    int32_t version;
    int32_t cversion; /* number of children ever created */
    int32_t aversion;
    int64_t owner; /* 0, a session, IMAGE_CONTAINER, or a time to live (image_ttl_ms) */
    int64_t pzxid;
};

#define IMAGE_CONTAINER INT64_MIN

/* Path, data and ACL are not copied. They belong to the caller and must outlive the image. */
struct image_node {
    RB_ENTRY(image_node) by_path;
    RB_ENTRY(image_node) by_owner;
    struct image_node *parent;
    LIST_ENTRY(image_node) sibling;
    LIST_HEAD(image_children, image_node) children;
    const char *path; /* empty for the root; not NUL-terminated */
    size_t path_len;
    struct jute_bytes data;
    struct jute_bytes acl; /* in the format of common/node/acl.h; null if the files lack the ACL */
    struct image_stat stat;
    bool is_owned; /* in image->owned */
};

RB_HEAD(image_paths, image_node);
RB_HEAD(image_owners, image_node);

struct image {
    struct image_paths nodes;
    struct image_owners owned; /* ephemeral nodes (image_own) */
    size_t count;
    uint64_t zxid;        /* zxid of the newest transaction in the image */
    uint64_t epoch_zxid;  /* start of the newest epoch in the epoch files, or 0 */
    uint64_t logged_zxid; /* newest zxid in the logs that were read, or 0 */
    bool log_is_cut;      /* the last log that was read ends in an incomplete entry */
    struct scratch scratch;
};

/* Returns the node at `path`, or NULL. Both "" and "/" name the root. */
struct image_node *image_find(struct image *image, const char *path, size_t len);

/* Creates a node. Fails with ERR_NO_NODE if the parent is missing, with ERR_EXISTS if the node exists, with
 * ERR_BAD_NAME if the path is invalid, or with an error of scratch_take. */
enum err image_make(struct image *image, const char *path, size_t len, struct image_node **out);

/* Makes the node an ephemeral of `session`. Call at most once for a node. */
void image_own(struct image *image, struct image_node *node, int64_t session);
/* Removes the session's ephemeral nodes. An ephemeral node with children is kept, but valid ZooKeeper files contain no
 * such node. */
void image_end_session(struct image *image, int64_t session);

/* Removes the node and its subtree. */
void image_remove(struct image *image, struct image_node *node);
void image_done(struct image *image);

/* These two functions decode and encode the time to live in an owner field. image_ttl_ms returns 0 if the field holds
 * no time to live. */
uint64_t image_ttl_ms(int64_t owner);
int64_t image_owner_of_ttl(uint64_t ttl_ms);
