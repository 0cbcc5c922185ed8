/* SPDX-License-Identifier: Apache-2.0
 *
 * Access check for watch events: a client is notified only if it may read the node and traverse its path.
 */
#pragma once

#include "server/zk/zk_internal.h"

/* The node that an event is about. The caller supplies the node's location in `top` and `dir`, because the entry may
 * have moved the node since the event. */
struct zk_event_node {
    struct tree *tree;
    const struct tree_result *result; /* result of the entry; describes the removed nodes */
    /* Index in result->changes where the last search ended; initially 0. */
    size_t *gone_at;
    const struct node_attr *attr; /* state after the entry, or last state if it was removed */
    uint64_t top;                 /* the node or one of its ancestors */
    uint64_t dir;                 /* the directory that contains `top` */
    enum {
        VISIBILITY_UNKNOWN, /* initial value */
        VISIBLE_TO_ALL,
        VISIBLE_TO_SOME,
    } visibility; /* cached, because thousands of clients may watch a node */
};

bool zk_may_see_event(struct zk_event_node *subject, const struct zk_client *zk);
