/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans the transaction that makes the current subtree equal to a wanted one. Each operation of the transaction
 * is called a part. The plan keeps a model of the current nodes and applies each part to that model. This way, later
 * parts use the paths and modes that result from earlier parts.
 *
 * Before the transaction writes, renames or removes an existing node, it checks that node's inode number and data
 * version. So the transaction fails if somebody has written such a node since it was read.
 *
 * The wanted subtree is a version of the history, or for `put` and `deploy` a local directory. Local nodes already have the
 * permissions that they are to get. They have no other extended attributes, so those in the tree stay.
 */
#pragma once

#include "fs/ctl/copy/plan/local_tree.h"
#include "fs/ctl/copy/plan/plan_match.h"
#include "fs/ctl/core/node.h"

/* One name in the plan's model of the subtree. The model begins with the current nodes, at the same indexes as in
 * plan->current. Nodes that the plan creates are appended. */
struct plan_node {
    size_t parent;    /* SUBTREE_NONE stands for the parent directory of the subtree */
    const char *name; /* NULL while the node has a temporary name */
    size_t temporary; /* the number in that name */
    size_t origin;    /* the current node whose name this node has now, or SUBTREE_NONE */
    /* index of the wanted node that this node becomes; SUBTREE_NONE if it is to be removed */
    size_t wanted;
    const struct subtree_node
        *replaced; /* for `put`: the file that this new node is renamed over */
    uint32_t mode;
    uint32_t uid;
    uint32_t gid;
    bool passes_acl;        /* new children might inherit a default ACL */
    bool is_mode_uncertain; /* an operation might have changed the mode as a side effect */
    bool is_removed;
    bool is_switched;  /* a symlink is renamed over this node, or a file over this symlink */
    bool is_exchanged; /* so its version has been checked, and has changed since */
    /* These two describe the name that a current node had before the plan. */
    size_t tenant;      /* the node that has the name, unless that is moved or removed */
    bool awaits_edit;   /* another file is yet to take the name, which must not be free meanwhile */
    bool gets_children; /* the plan adds a name to this directory */
    const char *kept_acl; /* names the ACL that keeps_closed has left as it is; or NULL */
    bool is_part;         /* the plan gives the node Attr.stays_open */
    bool needs_upload;    /* the transaction takes the node's data from an upload */
    bool is_kept;         /* this node or a descendant survives the current round of removals */
    struct buffer why;    /* text that tells the user what happens to this name; may be empty */
};

/* Decides whether `current` may become like `wanted`. Prints the reason if it may not. It may first change modes in `wanted`,
 * and mark nodes of `current` as unrecorded. */
typedef bool plan_guard(void *arg, struct subtree *wanted, struct subtree *current);

/* The caller sets the fields before `matches` and zeroes the rest. */
struct plan {
    struct subtree *wanted; /* if it is empty, the plan removes `current` */
    struct subtree *current;
    struct local_tree *local; /* for `put`: the directory whose subtree is `wanted`; else NULL */
    /* If not NULL, the transaction begins with this check. A plan without changes has no transaction. */
    Wire__CheckOp *condition;
    bool shows_modes; /* the line of each new file has its mode */
    /* An existing node gets no earlier ZooKeeper ACL that would open it, and no earlier default ACL. */
    bool keeps_closed;
    /* The plan only creates the wanted names that `current` lacks, with their times. It changes no current node. */
    bool only_missing;
    struct plan_user user;
    bool removes_first;         /* no name is replaced by a rename, which a quota may forbid */
    Wire__Attr above;           /* attributes of the parent directory of the subtree */
    struct plan_match *matches; /* one element for each node of `wanted` */
    size_t *node_of;            /* for each node of `wanted`: the index of its node in the model */
    struct plan_node *nodes;
    size_t count;
    struct buffer packed;    /* the MultiOp */
    struct buffer subjects;  /* for each part: be64(index of its node) */
    struct buffer paths[2];  /* for plan_at */
    uint64_t carried_bytes;  /* data that the transaction writes itself, without an upload */
    uint64_t uploaded_bytes; /* data that it takes from uploads */
    uint64_t lost_bytes;     /* data that it removes or overwrites */
    enum err err;            /* the first error; once it is set, no more parts are added */
    size_t failed;           /* the node that caused `err`, or SUBTREE_NONE */
};

/* Decides whether a finished plan may be sent. Prints the reason if it may not. */
typedef bool plan_review(void *arg, const struct plan *plan);

#define PLAN_TRIES_MAX 20u /* plans that a command makes before it gives up on conflicts */

/* Makes the plan. Reads the data and attributes of the nodes that might differ. Fails with ERR_TOO_BIG if the changes
 * do not fit in one transaction. Fails with ERR_NOT_EMPTY if a directory must be removed but contains unrecorded nodes
 * (subtree.h). Errors of read requests are returned unchanged. */
enum err plan_make(struct plan *plan);
void plan_done(struct plan *plan);

/* Makes the plan again, with `removes_first`. Fails like plan_make, or with `err` if that changes nothing. */
enum err plan_make_smaller(struct plan *plan, enum err err);

/* Returns the path to show for a node. This is the node's wanted path, or its current path if there is no wanted path. The
 * result is relative to the root of the subtree. */
const char *plan_path(const struct plan *plan, size_t node);

/* ---- plan_send.c ---- */

/* Finds out who the user is and what the ensemble supports, and sets plan->user and plan->is_old. */
enum err plan_prepare(struct plan *plan, struct ctl *ctl);

struct plan_options {
    const char *program; /* program name that the history records, or NULL */
    const char *note;    /* see MultiOp.note; may be NULL */
    bool is_forced;      /* apply the transaction even if a history has no room for it */
    /* May be NULL. Called when the data is uploaded, which can take long. Returns a newer change_zxid for plan->condition. */
    uint64_t (*renew)(void *arg);
    void *arg;
};

/* Uploads what does not fit into the transaction, and sends the transaction. Sets *out_zxid on success, and plan->failed
 * if a node caused the error. */
enum err plan_send(struct plan *plan, const struct plan_options *options, uint64_t *out_zxid);

/* True if another client's change has caused this error of plan_make or plan_send, so that a new plan might work. */
bool plan_is_conflict(const struct plan *plan, enum err err);

/* True if the error means that plan->condition has failed, or that a signal has arrived. */
bool plan_is_overruled(enum err err);

/* ---- plan_print.c ---- */

/* Prints a line for each name that the plan changes or cannot change. Returns their number. */
size_t plan_print(const struct plan *plan);

/* Prints these lines, and one that says what was done. `zxid` is the transaction, or 0 if there is none. */
void plan_print_result(const struct plan *plan, uint64_t zxid);

/* Returns the same lines as a JSON array. */
json_t *plan_json(const struct plan *plan);

/* Reports an error of plan_make or plan_send. `argument` is the target as the user gave it. Returns the exit code.
 * Prints nothing if plan_is_overruled is true. */
enum ctl_exit plan_fail(const struct plan *plan, const char *argument, enum err err);

/* ---- for plan_content.c ---- */

/* Records `err` in the plan if it is the first error. Returns true if the plan has no error so far. */
bool plan_check(struct plan *plan, size_t node, enum err err);

/* Appends an operation on the given node to the transaction. */
void plan_add(struct plan *plan, size_t node, Wire__Part *part);

/* Returns the node's absolute path after the operations that are planned so far. `slot` (0 or 1) selects the buffer for
 * the result. The result is valid until the next call with the same slot. */
ProtobufCBinaryData plan_at(struct plan *plan, size_t node, size_t slot);
#define PLAN_AT(plan, node, slot) WIRE(Address, address, .path = plan_at(plan, node, slot))

/* Appends to the text that tells the user what happens to the node. */
void plan_describe(struct plan *plan, size_t node, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Temporarily adds missing permission `bits` to a node that the user owns. plan_content sets the final mode. */
void plan_permit(struct plan *plan, size_t node, uint32_t bits);

/* ---- plan_content.c ---- */

/* Adds the operation that recreates a wanted node. The model says where the node is created. */
void plan_create(struct plan *plan, size_t index);

/* Announces what plan_content will read for this node (subtree_expect). */
void plan_expect_content(struct plan *plan, size_t index);

/* Adds operations to the transaction that give a node its wanted data, owner, attributes and mode. */
void plan_content(struct plan *plan, size_t index);

/* Adds the operations that give a new node its wanted times. No later operation may write the node or add a child. */
void plan_times(struct plan *plan, size_t index);
