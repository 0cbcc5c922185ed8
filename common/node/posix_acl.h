/* SPDX-License-Identifier: Apache-2.0
 *
 * POSIX ACLs (acl(5)) for users of mounts: the values of the attributes `system.posix_acl_access` and
 * `system.posix_acl_default`, in the kernel's format (linux/posix_acl_xattr.h). These functions work on bytes only. For
 * the ACLs of ZooKeeper clients see acl.h.
 *
 * The node's mode duplicates the ACL entries for owner, mask and others, and is authoritative. posix_acl_show() copies
 * the mode into a stored ACL, so chmod(2) need not touch the ACL.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/limits.h"

#define POSIX_ACL_ACCESS  "system.posix_acl_access"
#define POSIX_ACL_DEFAULT "system.posix_acl_default" /* inherited by a directory's new children */

enum posix_acl_tag {
    POSIX_ACL_OWNER = 0x01,
    POSIX_ACL_USER = 0x02,
    POSIX_ACL_OWNING_GROUP = 0x04,
    POSIX_ACL_GROUP = 0x08,
    POSIX_ACL_MASK = 0x10,
    POSIX_ACL_OTHER = 0x20,
};

struct posix_acl_entry {
    uint16_t tag;
    uint16_t perms; /* R_OK, W_OK, X_OK */
    uint32_t id;    /* of a named user or group */
};

/* In place of the supplementary groups: they are unknown. No group can have this id. */
#define POSIX_GROUPS_UNKNOWN UINT32_MAX

/* A user whose permissions are checked. */
struct posix_user {
    uint32_t uid;
    uint32_t gid;
    const uint32_t *groups; /* the supplementary groups */
    size_t group_count;
};

bool posix_user_is_member(const struct posix_user *user, uint32_t gid);

/* Reads the entry of a valid ACL at *at, which starts at 0, and advances *at. Returns false at the end. */
bool posix_acl_next(const uint8_t *acl, size_t len, size_t *at, struct posix_acl_entry *out);

/* True if the entries form a complete ACL in the required order. */
bool posix_acl_is_valid(const uint8_t *acl, size_t len);

/* Returns the permission bits (0777) of a valid ACL. Sets *out_more if the mode bits alone cannot express the ACL. */
uint32_t posix_acl_mode(const uint8_t *acl, size_t len, bool *out_more);

/* Writes the three entries that express a mode, and returns the length. `out` has POSIX_ACL_BYTES_MAX bytes. */
size_t posix_acl_of_mode(uint32_t mode, uint8_t *out);

/* Sets the permissions of the entries with this tag. */
void posix_acl_set(uint8_t *acl, size_t len, enum posix_acl_tag tag, unsigned perms);

/* Updates a stored ACL to match the node's current mode. If `read_searches` is set, read permission implies search
 * permission. Mounts apply this rule to directories that ZooKeeper clients created. */
void posix_acl_show(uint8_t *acl, size_t len, uint32_t mode, bool read_searches);

/* True if the ACL grants `wanted` (R_OK, W_OK, X_OK) to the user, who must not be the file's owner.
 * Call posix_acl_show on the ACL first. If the mask is empty, the masked ACL entries grant nothing. */
bool posix_acl_grants(const uint8_t *acl, size_t len, uint32_t gid, const struct posix_user *user,
                      unsigned wanted);
