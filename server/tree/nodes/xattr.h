/* SPDX-License-Identifier: Apache-2.0
 *
 * The extended attributes of nodes. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

enum xattr_view {
    XATTRS_ACLS, /* POSIX ACLs only, which a kernel needs for its access checks */
    XATTRS_OPEN, /* all but trusted.* */
    XATTRS_ALL,
};
/* Calls each() for the extended attributes visible in `view`, ascending by name. */
void xattrs_each(struct tree *tree, const struct node_attr *attr, enum xattr_view view,
                 tree_xattr_fn *each, void *arg);
/* Replaces *out with the value of an extended attribute. Returns false if the attribute does not exist. */
bool xattr_get(struct tree *tree, const struct node_attr *attr, const char *name,
               struct buffer *out);
/* Drops the attribute security.capability. Call this when the node's content or owner has changed. The caller must call
 * node_store after this function and after xattr_give_acl. */
void xattr_drop_capability(struct tree *tree, struct node_attr *attr);
/* Sets the POSIX ACL of a new node without changing its mode. The ACL must be valid. */
void xattr_give_acl(struct tree *tree, struct node_attr *attr, const uint8_t *acl, size_t len);
/* Applies the directory's default ACL, if any, to a new node. `umasked` holds the permission bits that the umask
 * removed. They are needed because a default ACL overrides the umask. */
void xattr_inherit_acl(struct tree *tree, const struct node_attr *dir, uint32_t umasked,
                       struct node_attr *attr);
/* True if a new node may be created with these extended attributes. ACLs are not accepted here. */
bool xattrs_are_valid(Wire__XattrOp *const *ops, size_t count);
/* xattrs_check_new fails with ERR_PERM unless the creator may set these attributes. xattrs_give sets them; call
 * node_store next. */
enum err xattrs_check_new(const struct apply *apply, Wire__XattrOp *const *ops, size_t count);
void xattrs_give(struct tree *tree, struct node *node, Wire__XattrOp *const *ops, size_t count);

/* The effect of a changed extended attribute on the other attributes of the node. */
struct xattr_effect {
    bool is_acl;
    bool sets_mode;
    uint32_t permissions; /* the new permission bits, if sets_mode */
};

/* Sets or removes an attribute as setxattr(2) and removexattr(2) do, or fails and changes nothing. The caller must set
 * the mode as *out says, and call node_store. */
enum err xattr_change(const struct apply *apply, struct node_attr *attr, const Wire__XattrOp *op,
                      struct xattr_effect *out);
