/* SPDX-License-Identifier: Apache-2.0
 *
 * Access rules for ZooKeeper clients. Include it through tree.h.
 *
 *   1. If a node has an ACL, only the ACL decides.
 *   2. If a mount or quorumctl created the node and there is no ACL, the mode bits for "others" apply.
 *   3. If a ZooKeeper client or an import created the node and there is no ACL, everything is allowed.
 *   4. If a mount or quorumctl created a directory, the directory also guards its descendants. To reach them, a client
 *      needs any permission in the directory's ACL. If there is no ACL, "others" must have search permission. Other
 *      nodes never guard their descendants, and the root does not guard the nodes that ZooKeeper clients created.
 *   5. If the root has no ACL, clients may always set its data and ACL, create nodes in it, and remove the nodes of
 *      ZooKeeper clients from it.
 *   6. An ACL that a ZooKeeper client set on the root applies in addition to the mode: it never grants more than rules
 *      2 and 5 do.
 *
 * From FEATURE_CLOSED_NODES on, a mode that is closed to others overrides these rules:
 *
 *   7. If others may not read a node, the lines for world:anyone grant no more than the mode grants to others. The
 *      exception is a node of a ZooKeeper client whose mode only follows from its ACL.
 *   8. If others may not search a directory, a client reaches the descendants only if the directory's ACL names it. If
 *      that mode only follows from the ACL, the directory guards just the native descendants.
 *   9. A new native node inherits a restrictive ACL of its directory (acl_inherit).
 *
 * Below FEATURE_GUARDS, and for clients with free_of_modes, rule 1 applies and everything else is allowed.
 */
#pragma once

#include "common/node/acl.h"
#include "server/tree/tree_types.h"

struct tree;
struct tree_address;
struct tree_identity;

/* True if an ACL grants a ZooKeeper client any of `perms`, a sum of enum acl_perm. An empty ACL grants everything. */
bool tree_acl_grants(const uint8_t *list, size_t len, const struct tree_identity *who,
                     uint32_t perms);
/* Gets the stored ACL of a node, or the open ACL if it has none. Needs no permission on the node. Sets *out_of_mode if
 * the node has no ACL and its mode restricts ZooKeeper clients. Fails like tree_lookup. */
enum err tree_acl(struct tree *tree, const struct tree_address *at, const struct tree_identity *who,
                  struct node_attr *out_attr, struct buffer *out, bool *out_of_mode);
/* Gets the ACL that grants in ZooKeeper what clients may do with the node here, by all the rules above. It equals the
 * stored ACL unless a mode or an ancestor takes something away, and it is never empty. The ancestors of a past node do
 * not count. The ids of an ancestor's ACL are left out if who->key is set for a native caller; a ZooKeeper client
 * that may not set that ACL gets only its own. Needs no permission on the node. Fails like tree_lookup. */
enum err tree_effective_acl(struct tree *tree, const struct tree_address *at,
                            const struct tree_identity *who, struct node_attr *out_attr,
                            struct buffer *out);
/* Checks that a ZooKeeper client has any of `perms` on a node. Fails with ERR_ACCESS if not. */
enum err tree_acl_check(struct tree *tree, const struct node_attr *attr,
                        const struct tree_identity *who, uint32_t perms);

/* A node and its ACL, for access checks. The caller supplies both, so the node need not exist any more. */
struct tree_guard {
    const struct node_attr *attr;
    const uint8_t *acl; /* valid only if attr->has_acl is set */
    size_t acl_len;
};

/* True if the node grants a ZooKeeper client any of `perms`. */
bool tree_guard_grants(const struct tree *tree, const struct tree_guard *guard,
                       const struct tree_identity *who, uint32_t perms);

/* Which descendants of a directory a ZooKeeper client cannot reach. */
enum acl_barrier {
    BARRIER_NONE,
    BARRIER_NATIVE, /* the native nodes, and everything below them */
    BARRIER_ALL,
};

enum acl_barrier tree_guard_barrier(const struct tree *tree, const struct tree_guard *guard,
                                    const struct tree_identity *who);

/* True if the barrier stops the way to a node. is_native: the node is native, or one between it and the barrier is. */
static inline bool acl_barrier_stops(enum acl_barrier barrier, bool is_native)
{
    return barrier == BARRIER_ALL || (barrier == BARRIER_NATIVE && is_native);
}

/* True if a node's mode, not an ACL, refused the last read or command. Sets *out_ino to the ino of that node. */
bool tree_refused_by_mode(const struct tree *tree, uint64_t *out_ino);
