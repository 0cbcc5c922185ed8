/* SPDX-License-Identifier: Apache-2.0
 *
 * Nodes that are removed before their session ends: when the open file that created them is closed, or when a
 * process exits (the creator, its parent or its group leader; docs/filesystem.md, "Lifetimes"). That file or process
 * is the node's owner. The policy of the directory selects the owner (wire.proto, Lifetime).
 *
 * All such nodes are ephemerals of the mount's session, so the ensemble removes them when the mount is gone. This
 * module only removes them earlier.
 */
#pragma once

#include <sys/types.h>

#include "common/err.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/nodes/inode.h"

/* The fields of the CreateOp that depend on the policy. */
struct lifetime_choice {
    bool ephemeral;
    pid_t holder;        /* the process that user.znode.holder names */
    struct owned *owned; /* pass to lifetime_made or lifetime_drop; NULL: no owner */
};

/* Chooses the lifetime of a node that this thread creates, from its directory's policy. `opens`: the node is created
 * by open(2). ERR_MEMORY; ERR_LIMIT: no descriptor is left to watch the process. */
enum err lifetime_choose(struct mount *mount, Wire__Lifetime policy, bool opens, pid_t tid,
                         struct lifetime_choice *out);

/* Call when the node has been created. Removes it at once if its owner has exited meanwhile. `owned` may be NULL. */
void lifetime_made(struct mount *mount, struct inode *inode, struct owned *owned);

/* Makes `handle` the owner of a node whose lifetime is its open file. NULL: the open failed, and the node is removed
 * at once. Does nothing for other nodes. */
void lifetime_opened(struct mount *mount, struct inode *inode, struct handle *handle);

/* Removes the node that the handle owns. Call when the handle is closed or dead. */
void lifetime_closed(struct mount *mount, struct handle *handle);

/* Stops watching the owner of a node that is gone. Drops a reference to the inode. */
void lifetime_forget(struct mount *mount, struct inode *inode);

/* Call when a local operation has removed this node. 0: none. */
void lifetime_removed(struct mount *mount, uint64_t ino);

/* Call when a local operation has replaced the node with this name, while the tables still show the old node. */
void lifetime_note_replaced(struct mount *mount, uint64_t parent, const char *name,
                            size_t name_len);

/* Frees the choice for a node that was not created; NULL is fine. */
void lifetime_drop(struct mount *mount, struct owned *owned);

/* Call when the session has ended; the ensemble has removed its nodes. */
void lifetime_session_lost(struct mount *mount);

/* mount->lifetimes. */
struct lifetimes {
    struct owned *living; /* nodes owned by a process */
    struct owned *ending; /* nodes whose removal is to be sent */
    struct timer *retry;
    uint64_t owned_nodes; /* nodes owned by a process or an open file */
    bool any;             /* an ephemeral node has been requested */
    uint32_t removals;    /* removals in flight */
    bool foreign_logged;  /* an unwatchable process has been logged */
};
enum err lifetimes_new(struct mount *mount); /* ERR_MEMORY */
void lifetimes_free(struct lifetimes *lifetimes);

/* Call at unmount, after all calls have ended. */
void lifetime_done(struct mount *mount);
