/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks up, reads, lists and creates nodes.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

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

/* Creates the node. Sets *out as ctl_ask does. */
enum err node_create(struct ctl *ctl, Wire__Address *at, const struct node *node,
                     Wire__Answer **out);

/* Creates a directory and sets the lifetime of its future children, in one transaction. Sets *out as ctl_ask does; its
 * last part has the directory's attributes. */
enum err node_create_with_lifetime(struct ctl *ctl, Wire__Address *at, const struct node *node,
                                   Wire__Lifetime lifetime, Wire__Answer **out);

/* Like node_create, but pipelined with other changes. */
enum err node_start(struct pipeline *pipeline, Wire__Address *at, const struct node *node);

/* Looks up a node. On success, *out is an answer with the node's attributes. The caller frees the answer with ctl_free.
 * On failure, *out is NULL. */
enum err node_lookup(struct ctl *ctl, Wire__Address *at, Wire__Answer **out);

/* Like node_lookup, for the attributes alone. An error leaves *out unchanged. */
enum err node_stat(struct ctl *ctl, Wire__Address *at, Wire__Attr *out);

/* The same for a REQUEST_LOOKUP that was sent early. */
enum err node_stat_early(struct early_read *lookup, Wire__Attr *out);

/* Like node_stat, but creates an empty node of this kind if there is none. */
enum err node_ensure(struct ctl *ctl, Wire__Address *at, Wire__Kind kind, Wire__Attr *out);

/* Returns a copy of the attributes. The copy remains valid after the answer that held them is freed. */
Wire__Attr node_copy_attr(const Wire__Attr *attr);

/* Returns the number that the node's next sequential child gets. */
uint32_t node_creates(const Wire__Attr *attr);

struct node_version {
    Wire__Attr attr;
    uint64_t zxid; /* zxid of the replica's state when the node was read */
};

/* Reads all data of a node into the empty buffer `data`. Starts over if the node is written during the read, so the
 * result never mixes two versions. Fails with ERR_BAD_VERSION if that happens too often. */
enum err node_read(struct ctl *ctl, Wire__Address *at, struct buffer *data,
                   struct node_version *out);

/* The children of a node. Starts zeroed. */
struct list {
    Wire__Entry **entries; /* the entries point into `pages`; each has its `attr` set */
    size_t count;
    struct answers pages;
};

/* Reads all children of a node, in the order in which the replica lists them. */
enum err list_read(struct ctl *ctl, Wire__Address *at, struct list *list);
void list_sort(struct list *list); /* by name */
void list_done(struct list *list);

/* Returns the rough size of a page of the directory's listing, for pipeline_add. */
size_t list_page_bytes(const Wire__Attr *dir);

/* Returns the cookie after which the next page of a listing begins, or 0 if this page provides none. */
uint64_t list_next_cookie(const Wire__Answer *page);

/* One operation of a transaction, as an expression: PART(LINK, Link, link, .at = from, .to = to). */
#define PART(kind, type, name, ...)                        \
    WIRE(Part, part, .body_case = WIRE__PART__BODY_##kind, \
         .name = WIRE(type##Op, name##_op, __VA_ARGS__))

/* Appends one operation to a packed MultiOp. Fails with the errors of wire_pack. */
enum err node_pack_part(Wire__Part *part, struct buffer *packed);
