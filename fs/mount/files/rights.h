/* SPDX-License-Identifier: Apache-2.0
 *
 * Owner, group and mode of a new file that is still being written: they are part of the change that is published, so
 * one log entry has the content and who may read it, or neither.
 *
 * Until then other hosts judge by what the file was made with. So only rights may wait that take nothing from anybody:
 * whoever can open the file elsewhere could do so with the new ones, too.
 */
#ifndef QUORUMFS_RIGHTS_H
#define QUORUMFS_RIGHTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/mount/base/mount.h"
#include "fs/mount/nodes/inode.h"

struct publish;

struct rights {
    bool are_set;
    bool are_ahead;    /* sent before the content, which goes without them */
    uint32_t aversion; /* of the node at that moment: with another one they are committed */
    uint32_t mode;     /* 07777 */
    uint32_t uid;
    uint32_t gid;
    struct {
        uint32_t mode;
        uint32_t uid;
        uint32_t gid;
        bool none_set; /* as in wire.proto */
    } known;           /* of the node when they were set: what others have changed since is newer */
};

/* The operation that sets them, where nobody else has. */
struct rights_op {
    Wire__SetattrOp setattr;
    Wire__Rights known;
};

/* As this host shows them. */
struct rights rights_of(const struct inode *inode);

#define ACL_OF_USERS "system.posix_acl_access"

/* The mode becomes that of an ACL for users (acl(5)), as setxattr(2) has it. False: the ACL says more than a mode. */
bool rights_take_acl(struct rights *rights, const void *acl, size_t len);

/* This thread sets them, and the kernel has let it. True: they go with the next publish. False: they may not wait. */
bool rights_wait(struct mount *mount, struct inode *inode, pid_t tid, const struct rights *wanted);

/* Some are not committed yet. Whatever else changes owner, mode or an ACL has to come behind them. */
bool rights_are_waiting(const struct inode *inode);

/* Those that are waiting are about to be sent ahead of the content, which goes without them then. */
void rights_go_ahead(struct inode *inode, Wire__Address *at, struct rights_op *out);

/* They could not go ahead. */
void rights_stay_behind(struct inode *inode);

/* `out` points into itself, and to the address. */
void rights_to_wire(const struct rights *rights, Wire__Address *at, struct rights_op *out);

/* Before something is sent: `are_set` of what is under way tells whether its rights are still the newest. */
void rights_check(struct publish *publish);

/* The file has been removed: those that wait are now its own. */
void rights_settle(struct inode *inode);

#endif
