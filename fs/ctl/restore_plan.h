/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans the transaction that makes today's subtree equal to a past one. The plan keeps a model of today's nodes, and
 * applies each part (one operation of the transaction) to that model. So later parts see the paths and modes that
 * result from earlier parts.
 *
 * Each part that changes or removes a node of today checks that node's inode number and data version. So the
 * transaction fails if somebody has written such a node since it was read.
 */
#pragma once

#include "fs/ctl/node.h"
#include "fs/ctl/restore_match.h"

/* One name in the model. The first ones are today's nodes, with the same indexes; the created ones follow. */
struct plan_node {
    size_t parent;    /* SUBTREE_NONE: the directory above the top */
    const char *name; /* NULL: a temporary name */
    size_t past;      /* the past name that it becomes; SUBTREE_NONE: it is to be removed */
    uint32_t mode;
    uint32_t uid;
    uint32_t gid;
    bool passes_acl;        /* new children may inherit a default ACL */
    bool is_mode_uncertain; /* a part may have changed the mode as a side effect */
    bool is_removed;
    bool is_kept;      /* this node or a descendant survives the current round of removals */
    struct buffer why; /* for the user: what happens to the name; empty: nothing */
};

/* The caller sets the first four fields and zeroes the rest. */
struct plan {
    struct subtree *past; /* contains at least the top node */
    struct subtree *today;
    struct restore_user user;
    Wire__Attr above;              /* attributes of the directory above the top */
    struct restore_match *matches; /* for each past name */
    size_t *node_of;               /* for each past name: its node in the model */
    struct plan_node *nodes;
    size_t count;
    struct buffer packed;   /* the MultiOp */
    struct buffer subjects; /* for each part: be64(index of its node) */
    struct buffer paths[2]; /* for plan_at */
    enum err err;           /* the first error; later calls do nothing */
    size_t failed;          /* the node that caused `err`; SUBTREE_NONE: none */
};

/* Makes the plan; this reads data and attributes that may differ. ERR_TOO_BIG: too many changes for one transaction.
 * ERR_NOT_EMPTY: a directory that contains unrecorded nodes is in the way. Errors of reads. */
enum err plan_make(struct plan *plan);
void plan_done(struct plan *plan);

/* The path of a node for the user, below the top: its past path or, if it has none, today's. */
const char *plan_path(const struct plan *plan, size_t node);

/* ---- for restore_content.c ---- */

/* Records the first error. Returns true if there is none so far. */
bool plan_check(struct plan *plan, size_t node, enum err err);

/* Appends a part that concerns the node. */
void plan_add(struct plan *plan, size_t node, Wire__Part *part);

/* The node's absolute path after the parts so far. Valid until the next call with this slot, 0 or 1. */
ProtobufCBinaryData plan_at(struct plan *plan, size_t node, size_t slot);
#define PLAN_AT(plan, node, slot) WIRE(Address, address, .path = plan_at(plan, node, slot))

/* Appends to the text that tells the user what happens to the node. */
void plan_describe(struct plan *plan, size_t node, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Temporarily adds missing permission `bits` to a node that the user owns. plan_content sets the final mode. */
void plan_permit(struct plan *plan, size_t node, uint32_t bits);

/* ---- restore_content.c ---- */

/* Adds the part that creates the node of a past name, at its place in the model. */
void plan_create(struct plan *plan, size_t index);

/* Adds the parts that give a node its past data, owner, attributes and mode. */
void plan_content(struct plan *plan, size_t index);
