/* SPDX-License-Identifier: Apache-2.0
 *
 * POSIX ACLs (acl(5)) for users of mounts: the values of the attributes `system.posix_acl_access` and
 * `system.posix_acl_default`, in the kernel's format (linux/posix_acl_xattr.h). These functions work on bytes only. For
 * the ACLs of ZooKeeper clients see nodes/acl.h.
 *
 * The node's mode duplicates the ACL entries for owner, mask and others, and is authoritative. posix_acl_show() copies
 * the mode into a stored ACL, so chmod(2) need not touch the ACL.
 */
#pragma once

#include "server/tree/tree.h"

#define POSIX_ACL_ACCESS  "system.posix_acl_access"
#define POSIX_ACL_DEFAULT "system.posix_acl_default" /* inherited by a directory's new children */

/* True if the entries form a complete ACL in the required order. */
bool posix_acl_is_valid(const uint8_t *acl, size_t len);

/* Returns the permission bits (0777) of a valid ACL. Sets *out_more if the mode bits alone cannot express the ACL. */
uint32_t posix_acl_mode(const uint8_t *acl, size_t len, bool *out_more);

/* Updates a stored ACL to match the node's current mode. If `read_searches` is set, read permission implies search
 * permission. Mounts apply this rule to directories that ZooKeeper clients created. */
void posix_acl_show(uint8_t *acl, size_t len, uint32_t mode, bool read_searches);

/* True if the ACL grants `wanted` (a sum of enum access) to the user `who`. That user must not be the file's owner.
 * Call posix_acl_show on the ACL first. If the mask is empty, the masked ACL entries grant nothing. */
bool posix_acl_grants(const uint8_t *acl, size_t len, uint32_t gid, const struct tree_identity *who,
                      unsigned wanted);
