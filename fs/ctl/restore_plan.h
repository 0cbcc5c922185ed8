/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans the transaction that makes the current subtree ("today") equal to a past one. Each operation of the transaction
 * is called a part. The plan keeps a model of the current nodes and applies each part to that model. This way, later
 * parts use the paths and modes that result from earlier parts.
 *
 * Before the transaction writes, renames or removes an existing node, it checks that node's inode number and data
 * version. So the transaction fails if somebody has written such a node since it was read.
 */
#pragma once

#include "fs/ctl/node.h"
#include "fs/ctl/restore_match.h"

/* One name in the plan's model of the subtree. The model begins with the current nodes, which have the same indexes as
 * in `today`. The nodes that the plan creates follow. */
struct plan_node {
    size_t parent;    /* SUBTREE_NONE stands for the parent directory of the subtree */
    const char *name; /* NULL while the node has a temporary name */
    /* index of the past node that this node becomes; SUBTREE_NONE if it is to be removed */
    size_t past;
    uint32_t mode;
    uint32_t uid;
    uint32_t gid;
    bool passes_acl;        /* new children may inherit a default ACL */
    bool is_mode_uncertain; /* an operation may have changed the mode as a side effect */
    bool is_removed;
    bool is_kept;      /* this node or a descendant survives the current round of removals */
    struct buffer why; /* text that tells the user what happens to this name; may be empty */
};

/* The caller sets the first four fields and zeroes the rest. */
struct plan {
    struct subtree *past; /* contains at least the top node */
    struct subtree *today;
    struct restore_user user;
    Wire__Attr above;              /* attributes of the parent directory of the subtree */
    struct restore_match *matches; /* one element for each node of `past` */
    size_t *node_of;               /* for each node of `past`: the index of its node in the model */
    struct plan_node *nodes;
    size_t count;
    struct buffer packed;   /* the MultiOp */
    struct buffer subjects; /* for each part: be64(index of its node) */
    struct buffer paths[2]; /* for plan_at */
    enum err err;           /* the first error; once it is set, no more parts are added */
    size_t failed;          /* the node that caused `err`, or SUBTREE_NONE */
};

/* Makes the plan. This reads the data and attributes of nodes that may differ. Fails with ERR_TOO_BIG if the changes do
 * not fit in one transaction, and with ERR_NOT_EMPTY if a directory that must be removed contains nodes that the
 * history does not record. Errors of read requests are returned unchanged. */
enum err plan_make(struct plan *plan);
void plan_done(struct plan *plan);

/* Returns the path to show for a node, relative to the root of the subtree. This is the node's past path if it has one,
 * and its current path otherwise. */
const char *plan_path(const struct plan *plan, size_t node);

/* ---- for restore_content.c ---- */

/* Records `err` in the plan if it is the first error. Returns true if the plan has no error so far. */
bool plan_check(struct plan *plan, size_t node, enum err err);

/* Appends an operation on the given node to the transaction. */
void plan_add(struct plan *plan, size_t node, Wire__Part *part);

/* Returns the absolute path that the node has after the operations planned so far. `slot` (0 or 1) selects the buffer
 * for the result, which is valid until the next call with the same slot. */
ProtobufCBinaryData plan_at(struct plan *plan, size_t node, size_t slot);
#define PLAN_AT(plan, node, slot) WIRE(Address, address, .path = plan_at(plan, node, slot))

/* Appends to the text that tells the user what happens to the node. */
void plan_describe(struct plan *plan, size_t node, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Temporarily adds missing permission `bits` to a node that the user owns. plan_content sets the final mode. */
void plan_permit(struct plan *plan, size_t node, uint32_t bits);

/* ---- restore_content.c ---- */

/* Adds the operation that creates a past node anew, at the place that the node has in the model. */
void plan_create(struct plan *plan, size_t index);

/* Adds the operations that restore a node's past data, owner, attributes and mode to the transaction. */
void plan_content(struct plan *plan, size_t index);
