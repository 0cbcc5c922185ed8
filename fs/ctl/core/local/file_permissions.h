/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides the permissions of an installed name (docs/reference/agent.md, "Permissions"). Does no I/O.
 *
 * A name that was already private when the agent created it has no earlier mode to return to, so it gets the tree's mode
 * when the tree opens it. It stays private if the host has changed its permissions, or if it is a directory into which the
 * host has put its own files. `owner` leaves the directory of `install` alone, unless the agent has created it.
 */
#pragma once

#include "fs/ctl/core/permissions.h"

#define PERMISSIONS_NO_ID UINT32_MAX

struct file_permissions {
    uint32_t type; /* the S_IFMT bits; 0 for a missing name, whose other fields mean nothing */
    struct permissions access;
    size_t default_acl_len;
    uint8_t default_acl[POSIX_ACL_BYTES_MAX];
};

struct owner {
    uint32_t uid;
    uint32_t gid; /* may be PERMISSIONS_NO_ID */
};

/* The tree's part in the permissions of an installed name. A chmod, chown or setfacl on the host voids it, because the
 * host has then chosen all of them. */
struct tree_share {
    uint64_t stamp;    /* permissions_stamp of what was installed */
    uint32_t withheld; /* the bits that the name gets back when the tree has them again */
    bool is_closed;    /* the tree closes the name to others */
    bool is_created;   /* the name was new, so its whole mode is the tree's */
};

/* The facts that `permissions = host` takes into account for one name. */
struct permissions_case {
    uint32_t type;
    uint32_t tree_mode;
    const struct file_permissions
        *host; /* what the name has, or had last; counts only with the same type */
    const struct file_permissions *parent;
    const struct owner *owner; /* may be NULL */
    struct tree_share share;   /* from the previous install */
    bool holds_host_files;     /* matters only if share.is_closed */
    bool is_rendered_over_original;
};

uint64_t permissions_stamp(const struct file_permissions *permissions);

/* True if others can neither read this file nor enter this directory. */
bool permissions_are_closed(uint32_t type, uint32_t mode);

/* Takes the tree's share out of installed permissions. Returns false if the host has never had a part in them. */
bool permissions_of_host(struct file_permissions *permissions, struct tree_share share);

/* Returns the tree's share in `out`. The caller sets its stamp, from what the filesystem has made of `out`. */
struct tree_share permissions_choose(const struct permissions_case *name,
                                     struct file_permissions *out);

/* True if `after` has a permission that `before` lacks, whoever owns them. */
bool permissions_widen(const struct file_permissions *before, const struct file_permissions *after);

/* Narrows a rendered file that is wider than the host's original. It then also gets the original's owner and group in
 * place of the agent's, so that the service can still read it. */
void permissions_limit(struct file_permissions *rendered, const struct file_permissions *original,
                       struct owner agent);
