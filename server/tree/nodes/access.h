/* SPDX-License-Identifier: Apache-2.0
 *
 * Permissions of nodes: modes, ACLs and extended attributes. Private to server/tree.
 */
#pragma once

#include "server/tree/nodes/node.h"

#define MODE_SETUID      04000u
#define MODE_SETGID      02000u
#define MODE_STICKY      01000u
#define MODE_GROUP_EXECS 00010u
#define MODE_PERMISSIONS 00777u
#define MODE_MASK        07777u
#define MODE_OTHERS_READ 00044u /* read bits of group and others */

struct apply;

/* ---- nodes/access.c ---- */

enum access {
    ACCESS_READ = 4,
    ACCESS_WRITE = 2,
    ACCESS_SEARCH = 1
};

bool access_in_group(const struct tree_identity *who, uint32_t gid);
bool access_is_owner(const struct node_attr *attr, const struct tree_identity *who);
/* Checks permissions on a node. A ZooKeeper client needs any of `perms` (enum acl_perm). Every other client needs all
 * of `wanted` (enum access). Fails with ERR_ACCESS otherwise. */
enum err access_check_node(struct tree *tree, const struct node_attr *attr,
                           const struct tree_identity *who, unsigned wanted, uint32_t perms);
/* Checks search permission on a node. Fails with ERR_ACCESS if the caller lacks that permission. */
enum err access_check_search(struct tree *tree, const struct node_attr *attr,
                             const struct tree_identity *who);
/* Checks `wanted` (enum access) against the mode and the POSIX ACL only. Trusted identities and ZooKeeper clients
 * always pass. */
enum err access_check(struct tree *tree, const struct node_attr *attr,
                      const struct tree_identity *who, unsigned wanted);
/* Checks that a name may be removed from `parent`. Fails with ERR_ACCESS, or with ERR_PERM if a sticky directory
 * forbids it. */
enum err access_check_removal(struct tree *tree, const struct node_attr *parent,
                              const struct node_attr *node, const struct tree_identity *who);
/* Checks search permission on all ancestors of `ino`, as a path lookup would. For a hard-linked file, one accessible
 * name is enough. */
enum err access_check_ancestors(struct tree *tree, uint64_t ino, const struct tree_identity *who);

/* ---- nodes/acl.c ---- */

/* True if this node never blocks access to its descendants. tree_guard_opens then returns true for every ZooKeeper
 * client and at every feature level. */
bool acl_opens_to_all(const struct node_attr *attr);
/* Checks that a ZooKeeper client may access the descendants of this node. Fails with ERR_ACCESS if not. */
enum err acl_check_search(struct tree *tree, const struct node_attr *attr,
                          const struct tree_identity *who);
/* Checks that a ZooKeeper client may remove this node. The client must already have DELETE permission on `parent`.
 * Fails with ERR_ACCESS if the node is protected nevertheless. */
enum err acl_check_removal(struct tree *tree, const struct node_attr *parent,
                           const struct node_attr *node, const struct tree_identity *who);
/* Saves a copy of the ACL of a node that is being removed, and records the copy's position in `change`. */
void acl_keep(struct tree *tree, const struct node_attr *attr, struct tree_change *change);
/* Sets the node's ZooKeeper ACL, or removes the ACL if `list` is empty. If the node is not native, its mode follows the
 * ACL: the read bits for group and others are set or cleared. Call node_store next. */
void acl_store(struct tree *tree, struct node_attr *attr, const uint8_t *list, size_t len);

/* ---- nodes/xattr.c ---- */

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

/* ---- update/inherit.c ---- */

/* Call when `successor` replaces the file `old`. It does not matter whether `old` is already removed. If `old` belonged
 * to a ZooKeeper application, `successor` inherits its ACL, `native` flag and kind. `acl` is the ACL of `old`, or
 * empty. The caller must call node_store. */
void inherit_from(const struct apply *apply, struct node_attr *successor,
                  const struct node_attr *old, const uint8_t *acl, size_t len);
/* Call when `successor` takes a free name. A file of a ZooKeeper application might have had that name until a recent
 * rename. If so, `successor` inherits from that file as in inherit_from. */
void inherit_at_name(const struct apply *apply, struct node_attr *successor, uint64_t parent,
                     struct node_name name);
/* Records that a rename moves the node away from this name. */
void inherit_note_vacated(const struct apply *apply, const struct node_attr *attr,
                          struct node_name name);
/* Forgets the name that a node had before its last rename. Call this when the node is removed, for example. */
void inherit_forget_vacated(struct tree *tree, const struct node_attr *attr);
