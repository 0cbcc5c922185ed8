/* SPDX-License-Identifier: Apache-2.0
 *
 * Access check for watch events: a client is notified only if it is allowed to read the node and traverse its path.
 */
#pragma once

#include "server/zk/zk_internal.h"

/* The node that an event is about. A later change in the same log entry may have moved the node. So the caller supplies
 * `top` and `dir`, which say where the node was at the time of the event. */
struct zk_event_node {
    struct tree *tree;
    const struct tree_result *result; /* result of the log entry; describes the removed nodes */
    /* Points to a search hint, initially 0: the index in result->changes where the previous removed node was found. */
    size_t *gone_at;
    /* state after the log entry; for a removed node, its last state */
    const struct node_attr *attr;
    uint64_t top; /* the node or one of its ancestors */
    uint64_t dir; /* the directory that contains `top` */
    enum {
        VISIBILITY_UNKNOWN, /* initial value */
        VISIBLE_TO_ALL,
        VISIBLE_TO_SOME,
    } visibility; /* cached, because thousands of clients may watch a node */
};

bool zk_may_see_event(struct zk_event_node *subject, const struct zk_client *zk);
