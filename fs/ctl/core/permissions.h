/* SPDX-License-Identifier: Apache-2.0
 *
 * The permissions of a copy: its mode, owner, group and POSIX ACL. `put`, `restore` and `watch` all decide them here.
 *
 * A copy gives nobody more than its source does. If the copy cannot have the source's ACL or group, some users fall into
 * another class of the mode, and that class is narrowed. The owner is left out of this rule, because an owner can change
 * the mode anyway.
 */
#pragma once

#include "common/node/posix_acl.h"
#include "fs/ctl/core/subtree.h"

struct permissions {
    uint32_t mode; /* its permission bits agree with `acl` */
    uint32_t uid;
    uint32_t gid;
    size_t acl_len;
    uint8_t acl[POSIX_ACL_BYTES_MAX]; /* a node without an ACL has the three entries of its mode */
};

/* Gets the permissions that mounts show for a node. The node's subtree must have been read with reads_acls. */
void permissions_init(struct permissions *permissions, const struct subtree_node *node);

/* Returns what the owner, the owning group and others may do, as the permission bits of a mode. */
uint32_t permissions_class_bits(const struct permissions *permissions);

/* True if the mode cannot express the permissions. */
bool permissions_has_acl(const struct permissions *permissions);

/* True if a chmod is enough to turn one ACL into the other. */
bool permissions_has_same_acl(const struct permissions *a, const struct permissions *b);

/* True if the user has all of `access` (R_OK, W_OK, X_OK). */
bool permissions_grants(const struct permissions *permissions, const struct posix_user *user,
                        unsigned access);

/* True if somebody other than root and the owners has a bit of `access` before, but not after. An open file keeps its
 * access, so new data must not go into such a file. */
bool permissions_withdraws(const struct permissions *before, const struct permissions *after,
                           unsigned access);

/* Sets the permission bits, as chmod(2) does. */
void permissions_chmod(struct permissions *permissions, uint32_t bits);

/* Sets the whole mode, and removes the ACL. */
void permissions_set_mode(struct permissions *permissions, uint32_t mode);

/* Narrows the permissions for a copy that has another group. Returns true if they have changed. */
bool permissions_change_group(struct permissions *permissions, uint32_t gid);

/* Narrows the permissions for a copy that cannot have an ACL. */
void permissions_drop_acl(struct permissions *permissions);

/* Combines the permissions of a source with the ACLs at the place of its copy. `old` is the node there, or NULL. default_acl
 * belongs to the directory, and may be empty. A source with an ACL of its own stays as it is. Otherwise:
 *   - A new node inherits the default ACL, as with open(2).
 *   - An old node keeps its ACL, and gains no permission that the default ACL withholds. The mode of the source applies
 *     to the entries for owner, group and others. The mask gains and loses only what the group does. */
void permissions_merge(struct permissions *permissions, const struct permissions *old,
                       const struct buffer *default_acl);

/* ---- local files ---- */

/* Sets `out` to the access ACL of a local file, or empties it. Follows a symbolic link. On failure, returns false and
 * sets errno. */
bool permissions_read_local(const char *path, struct buffer *out);

/* Gives a local node of this user the permissions, as far as the user and the filesystem allow. Narrows them
 * where not, and sets *out_lost_acl if the ACL is the reason. A directory also gets the default ACL, if it can. On
 * failure, returns false and sets errno. */
bool permissions_write_local(const char *path, struct permissions *permissions,
                             const struct buffer *default_acl, bool *out_lost_acl);
