/* SPDX-License-Identifier: Apache-2.0
 *
 * Permissions of nodes: modes, ACLs and extended attributes. Private to server/tree.
 */
#pragma once

#include "server/tree/nodes/node.h"

#define MODE_SETUID      04000u
#define MODE_SETGID      02000u
#define MODE_STICKY      01000u
#define MODE_GROUP       00070u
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

/* True if this node never blocks access to its descendants. That holds for every ZooKeeper client and at every
 * feature level. */
bool acl_opens_to_all(const struct node_attr *attr);
/* Loads the node's ACL, which is valid until the next one is loaded. */
struct tree_guard acl_load(struct tree *tree, const struct node_attr *attr);
/* Returns the barrier of a directory for a ZooKeeper client, and records it for tree_refused_by_mode. */
enum acl_barrier acl_barrier_of(struct tree *tree, const struct node_attr *dir,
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
/* True if `list` is only what tree_effective_acl shows for a client's directory that chmod has closed. Storing it
 * would make the closed mode look like a result of the ACL, and so open the nodes below (rule 8 in nodes/acl.h). */
bool acl_repeats_closed(struct tree *tree, const struct node_attr *attr,
                        const struct tree_identity *who, const uint8_t *list, size_t len);
/* Gives a new native node without an ACL the ACL of its directory, unless that allows everything to everybody. The lines
 * for world:anyone keep only their read permission. Call node_store next. */
void acl_inherit(struct tree *tree, const struct node_attr *dir, struct node_attr *attr);

/* Fails with ERR_BUSY if the node has the lifetime `lock` and ends with a session other than `session`. Files that were
 * made inside a lock pass. Call before the node is removed, renamed or replaced, and before a name in it is added or
 * locked. A mount tells the jobs of its own session apart. */
enum err access_check_holder(uint64_t session, const struct node_attr *attr);
