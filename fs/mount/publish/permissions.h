/* SPDX-License-Identifier: Apache-2.0
 *
 * Defers changes to the "permissions" (owner, group and mode) of a new file that is still being written. They are published
 * in the same log entry as the content, so both take effect or neither. If nothing is written soon, they are published
 * alone.
 *
 * Until then, other hosts still check access against the permissions that the file was created with. So a change is deferred
 * only if it takes no permission away. The old permissions then admit only users whom the new permissions admit too.
 */
#pragma once

#include <sys/types.h>

#include "fs/mount/nodes/inode.h"

struct permissions {
    bool are_set;
    bool are_ahead; /* sent separately, before the content */
    /* The value of attr.aversion when the permissions were sent. Once attr.aversion differs, the permissions are committed. */
    uint32_t aversion;
    uint32_t mode; /* 07777 */
    uint32_t uid;
    uint32_t gid;
    /* The node's committed owner, group and mode at the time when the change was deferred. A field might have a
     * different value by the time of the publish. Another host has then changed the field, and that host's value is
     * kept. */
    struct {
        uint32_t mode;
        uint32_t uid;
        uint32_t gid;
        /* True if attr.permissions_set was 0 when the change was deferred. If attr.permissions_set later marks a field, another
         * host has set that field. The field is then kept, even if its value has not changed (wire.proto, Permissions). */
        bool none_set;
    } known;
};

/* The operation that sets owner, group and mode. It does not overwrite fields that other clients have set meanwhile. */
struct permissions_op {
    Wire__SetattrOp setattr;
    Wire__Permissions known;
};

/* Returns the owner, group and mode that this host shows, including deferred changes. */
struct permissions permissions_of(const struct inode *inode);

#define ACL_OF_USERS "system.posix_acl_access"

/* Sets the mode from an access ACL (acl(5)), as setxattr(2) does. Returns false if no mode can express the ACL. */
bool permissions_take_acl(struct permissions *permissions, const void *acl, size_t len);

/* Tries to defer a change of permissions by thread `tid`. The kernel must already have permitted the change. Returns true if
 * the change will be sent with the next publish, and false if it must be sent now. */
bool permissions_defer(struct mount *mount, struct inode *inode, pid_t tid,
                       const struct permissions *wanted);

/* True if a deferred change of owner or mode is not committed yet. Any other change of owner, mode or ACL must be sent
 * after it. */
bool permissions_are_deferred(const struct inode *inode);

/* True if the file's only unpublished change is of owner or mode. */
bool permissions_are_alone(const struct inode *inode);

/* Builds the operation that sends the deferred owner and mode ahead of the content. The content is then sent without
 * them. */
void permissions_send_first(struct inode *inode, Wire__Address *at, struct permissions_op *out);

/* Undoes permissions_send_first after the operation failed. */
void permissions_undo_send_first(struct inode *inode);

/* Builds the operation that sets the permissions. `out` contains pointers to itself and to `at`, so it must not be moved. */
void permissions_to_wire(const struct permissions *permissions, Wire__Address *at,
                         struct permissions_op *out);

/* Call before sending a change. Clears the change's `are_set` if its permissions would no longer alter the node. That
 * happens if the permissions are already committed, or if another host has overridden them. */
void permissions_drop_if_outdated(struct publish *publish);

/* Call when the file has been removed. Applies the deferred permissions to the local inode. */
void permissions_apply_locally(struct inode *inode);
