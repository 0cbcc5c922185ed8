/* SPDX-License-Identifier: Apache-2.0
 *
 * Removes ephemeral nodes before their session ends. Such a node has an owner (docs/reference/locks.md, "Lifetimes").
 * The owner is either the open file that created the node, or a process. That process is the creator, the creator's
 * parent or group leader, or the last one of its group. The node is removed when that file is closed or that process
 * exits. The policy of the directory selects the owner (wire.proto, Lifetime).
 *
 * All such nodes are ephemerals of the mount's session, so the ensemble removes them when the mount is gone. This
 * module only removes them earlier.
 */
#pragma once

#include <sys/types.h>

#include "common/base/err.h"
#include "fs/mount/base/timer.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/nodes/inode.h"

/* The fields of the CreateOp that depend on the policy. */
struct lifetime_choice {
    bool ephemeral;
    pid_t holder; /* the process that user.znode.holder names */
    /* Pass this to lifetime_made or lifetime_drop. NULL if the node has no owner. */
    struct owned *owned;
};

/* Chooses the lifetime of a node that thread `tid` creates. `policy` is the policy of the node's directory. `opens` is
 * true if open(2) creates the node. Fails with ERR_MEMORY, or with ERR_LIMIT if no file descriptor is available to
 * watch the process. */
enum err lifetime_choose(struct mount *mount, Wire__Lifetime policy, bool opens, pid_t tid,
                         struct lifetime_choice *out);

/* Call when the node has been created. Removes it at once if its owner has exited meanwhile. `owned` may be NULL. */
void lifetime_made(struct mount *mount, struct inode *inode, struct owned *owned);

/* Makes `handle` the owner of a node that lives as long as its open file. If `handle` is NULL, the open has failed and
 * the node is removed at once. Does nothing for other nodes. */
void lifetime_opened(struct mount *mount, struct inode *inode, struct handle *handle);

/* Removes the node that the handle owns. Call when the handle is closed or dead. */
void lifetime_closed(struct mount *mount, struct handle *handle);

/* Call when a local operation has removed the node `ino`. Does nothing if `ino` is 0. */
void lifetime_removed(struct mount *mount, uint64_t ino);

/* Call when a local operation has replaced the node that had this name. The mount's tables must still show the old
 * node. */
void lifetime_note_replaced(struct mount *mount, uint64_t parent, const char *name,
                            size_t name_len);

/* Frees the lifetime of a node that is gone, or whose creation failed. This might free the inode. `owned` may be
 * NULL. */
void lifetime_drop(struct mount *mount, struct owned *owned);

/* Call when the session has ended; the ensemble has removed its nodes. */
void lifetime_session_lost(struct mount *mount);

/* mount->lifetimes. */
struct lifetimes {
    struct owned *living; /* nodes owned by a process */
    struct owned *ending; /* nodes whose removal is to be sent */
    struct timer retry;
    uint64_t owned_nodes; /* number of nodes owned by a process or an open file */
    bool any;             /* an ephemeral node has been requested */
    uint32_t removals;    /* removals in flight */
    bool foreign_logged;  /* a process that cannot be watched has already been logged */
};

/* Call at unmount, after all calls have ended. */
void lifetime_done(struct mount *mount);
