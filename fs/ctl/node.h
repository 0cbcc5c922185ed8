/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks up, reads, lists and creates nodes.
 */
#pragma once

#include "fs/ctl/ctl.h"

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
enum err node_lookup(struct ctl *ctl, Wire__Address *at, Wire__Answer **out);

/* Like node_lookup, for the attributes alone. An error leaves *out unchanged. */
enum err node_stat(struct ctl *ctl, Wire__Address *at, Wire__Attr *out);

/* Like node_stat, but creates an empty node of this kind if there is none. */
enum err node_ensure(struct ctl *ctl, Wire__Address *at, Wire__Kind kind, Wire__Attr *out);

/* Returns a copy of the attributes that may outlive their answer. */
Wire__Attr node_copy_attr(const Wire__Attr *attr);

struct node_version {
    Wire__Attr attr;
    uint64_t zxid; /* of the replica's state at the read */
};

/* Reads all data of one version of a node into the empty buffer `data`. */
enum err node_read(struct ctl *ctl, Wire__Address *at, struct buffer *data,
                   struct node_version *out);

/* The children of a node. Starts zeroed. */
struct list {
    Wire__Entry **entries; /* they point into `pages`, and each has an attr */
    size_t count;
    struct answers pages;
};

/* Reads all children of a node, in the order of the replica. */
enum err list_read(struct ctl *ctl, Wire__Address *at, struct list *list);
void list_done(struct list *list);

/* One operation of a transaction, as an expression: PART(LINK, Link, link, .at = from, .to = to). */
#define PART(kind, type, name, ...)                        \
    WIRE(Part, part, .body_case = WIRE__PART__BODY_##kind, \
         .name = WIRE(type##Op, name##_op, __VA_ARGS__))

/* Appends a part to a packed MultiOp. Errors of wire_pack. */
enum err node_pack_part(Wire__Part *part, struct buffer *packed);
