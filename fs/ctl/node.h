/* SPDX-License-Identifier: Apache-2.0
 *
 * Helpers that look up or create one node.
 */
#pragma once

#include "fs/ctl/pipeline.h"

/* The properties of a new node. */
struct node {
    Wire__Kind kind;
    uint32_t mode;
    bool ephemeral;
    bool sequential;
    bool container;
    uint64_t ttl_ms; /* 0: none */
    struct buffer data;
};

/* The umask of this process. */
uint32_t node_mask(void);

/* Creates the node. *out as for ctl_ask. */
enum err node_create(struct ctl *ctl, Wire__Address *at, const struct node *node,
                     Wire__Answer **out);

/* Like node_create, but pipelined with other changes. */
enum err node_start(struct pipeline *pipeline, Wire__Address *at, const struct node *node);

/* Looks up a node. With ERR_OK *out is an answer with its attr, for ctl_free; else NULL. */
enum err node_lookup(struct ctl *ctl, const struct buffer *path, Wire__Answer **out);

/* Like node_lookup, for any address, including an address in the past. */
enum err node_lookup_at(struct ctl *ctl, Wire__Address *at, Wire__Answer **out);

/* Looks up a node, creating it empty and of this kind if it is missing. */
enum err node_ensure(struct ctl *ctl, const struct buffer *path, Wire__Kind kind,
                     Wire__Answer **out);
