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
#include "fs/ctl/zookeeper/files/scratch.h"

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

struct image_session {
    RB_ENTRY(image_session) by_id;
    uint64_t id;
    int32_t timeout_ms;
};

RB_HEAD(image_sessions, image_session);
RB_HEAD(image_paths, image_node);
RB_HEAD(image_owners, image_node);

struct image {
    struct image_paths nodes;
    struct image_owners owned; /* ephemeral nodes (image_own) */
    struct image_sessions sessions;
    size_t count;
    size_t session_count;
    int64_t time_ms; /* of the newest change, since 1970; 0 if unknown */
    /* The highest zxid of a node in the snapshot. It can exceed the zxid in the file's name, and so `zxid`. */
    uint64_t node_zxid;
    uint64_t current_epoch_zxid; /* start of the epoch in currentEpoch, or 0 */
    uint64_t zxid;               /* zxid of the newest transaction in the image */
    uint64_t epoch_zxid;         /* start of the newest epoch in the epoch files, or 0 */
    uint64_t logged_zxid;        /* newest zxid in the logs that were read, or 0 */
    bool log_is_cut;             /* the last log that was read ends in an incomplete entry */
    struct scratch scratch;
};

/* Returns the node at `path`, or NULL. Both "" and "/" name the root. */
struct image_node *image_find(struct image *image, const char *path, size_t len);

/* Creates a node. Fails with ERR_NO_NODE if the parent is missing, with ERR_EXISTS if the node exists, with
 * ERR_BAD_NAME if the path is invalid, or with an error of scratch_take. */
enum err image_make(struct image *image, const char *path, size_t len, struct image_node **out);

/* Lets the node end with `session`. Call at most once for a node. */
void image_own(struct image *image, struct image_node *node, int64_t session);
/* Returns the session of an ephemeral node, even if the image lacks that session, or else 0. */
uint64_t image_owner(struct image *image, const struct image_node *node);

/* Adds a session, or sets its timeout. Fails with ERR_MALFORMED for an id that ZooKeeper never gives, or with an error of
 * scratch_take. */
enum err image_add_session(struct image *image, uint64_t id, int32_t timeout_ms);
bool image_has_session(struct image *image, uint64_t id);
/* Returns the session with the lowest id above `after`, or NULL. */
const struct image_session *image_next_session(struct image *image, uint64_t after);
/* Removes the session and its ephemeral nodes in the transaction `zxid`. An ephemeral node with children is kept, but
 * valid ZooKeeper files contain no such node. */
void image_end_session(struct image *image, int64_t session, int64_t zxid);

/* Removes the node and its subtree. */
void image_remove(struct image *image, struct image_node *node);
void image_done(struct image *image);

/* These two functions decode and encode the time to live in an owner field. image_ttl_ms returns 0 if the field holds
 * no time to live. */
uint64_t image_ttl_ms(int64_t owner);
int64_t image_owner_of_ttl(uint64_t ttl_ms);
