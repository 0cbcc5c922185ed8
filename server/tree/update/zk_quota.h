/* SPDX-License-Identifier: Apache-2.0
 *
 * ZooKeeper's quotas. Private to server/tree.
 *
 * A node /zookeeper/quota/PATH/zookeeper_limits puts PATH under a quota, whether or not PATH exists. Its sibling
 * zookeeper_stats counts the nodes and bytes at and below PATH, except for those that a deeper quota counts.
 */
#pragma once

#include "server/tree/nodes/node.h"

/* Cached location of ZooKeeper's quotas. */
struct tree_zk_quota {
    bool is_known;      /* the fields below are up to date */
    uint64_t zookeeper; /* inos of /zookeeper and /zookeeper/quota, or 0 if missing */
    uint64_t quota;
    uint64_t root; /* equals `quota` if any quota might exist, else 0 */
};

struct apply;

#define STATS_TEXT_BYTES 64u /* "count=N,bytes=N" with its closing NUL */

/* Call when a name in the directory `dir` was added, removed or given to another node. */
void zk_quota_names_changed(struct tree *tree, uint64_t dir);

/* Sets *out_is to true if creating `name` in `dir` would create a zookeeper_stats node. If so, also writes that node's
 * counts into `text`. Fails with ERR_SUBTREE_FULL if there are more than QUOTA_COUNT_MAX nodes to count. */
enum err zk_quota_count_all(struct tree *tree, uint64_t dir, struct node_name name, char *text,
                            bool *out_is);

/* A change in the number of nodes and data bytes at one name in a directory. */
struct zk_quota_step {
    uint64_t dir;
    struct node_name name;
    int64_t nodes;
    int64_t bytes;
};

/* A change in quota usage. Adding or removing a name sets `at`. A rename sets `at` and `to`. A write sets `written` and
 * `growth`. Unused members are zero. */
struct zk_quota_change {
    struct zk_quota_step at;
    struct zk_quota_step to;    /* the target of a rename */
    const struct node *written; /* the data grows by `growth` bytes at each name of this node */
    int64_t growth;
};

/* Checks a change against the quotas. Fails with ERR_QUOTA if it exceeds a hard limit and the command enforces limits.
 * A removal is never refused. As in ZooKeeper, even a write that shrinks the data is refused if the bytes in use stay
 * above a hard limit. Records an exceeded limit in tree->output.over. */
enum err zk_quota_check(struct apply *apply, const struct zk_quota_change *change);

/* Updates the counts for a change, after its rows were stored. */
void zk_quota_charge(struct apply *apply, const struct zk_quota_change *change);

/* Checks that a node may move to `to_name` in `to_dir`. Fails with ERR_CROSS_QUOTA if the move could put a descendant
 * of the node under a different quota. The reason is that one log entry cannot recount a whole subtree. */
enum err zk_quota_check_move(struct tree *tree, const struct node *node, uint64_t to_dir,
                             struct node_name to_name);
