/* SPDX-License-Identifier: Apache-2.0
 *
 * The "caller" is the user on whose behalf the mount sends a request. Normally the kernel checks this user's
 * permissions. Some keys do not allow the host to act as root (mount->names_callers). With such a key the replicas
 * check the permissions, so each request must carry the caller's identity. With any other key, only `.quorumfs/ctl` and
 * the view of the past use a caller. All other caller pointers are then NULL. The functions below accept NULL.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/limits.h"
#include "common/wire.h"
#include "fs/mount/base/mount.h"

/* A user and the groups of the calling process. Immutable once shared. */
struct caller {
    uint32_t refs;
    Wire__Identity identity; /* identity.groups points to the array below */
    uint32_t groups[GROUPS_MAX];
};

/* Returns a caller with one reference and no groups, or NULL if memory runs out. */
struct caller *caller_new(uint32_t uid, uint32_t gid);
struct caller *caller_ref(struct caller *caller);
void caller_unref(struct caller *caller);

/* The identity to put in a request. A NULL `caller` means that the mount acts on its own behalf. If the replicas need
 * an identity in that case, the node's owner is used. */
#define CALLER_IDENTITY(mount, caller, attr)                                                     \
    ((caller) != NULL         ? &(caller)->identity                                              \
     : (mount)->names_callers ? WIRE(Identity, identity, .uid = (attr)->uid, .gid = (attr)->gid) \
                              : NULL)

/* True if the node's mode grants this `access` (R_OK, W_OK, X_OK) to the caller, or if `caller` is NULL. Root counts as
 * `nobody`. ACLs are not considered. */
bool caller_may(const struct caller *caller, const Wire__Attr *attr, int access);

/* True if the caller is root and the user `nobody` lacks the requested access. Replicas treat root as `nobody`. The
 * mount must apply that rule too, because the kernel grants root any access, and some accesses reach a replica late or
 * never. Otherwise root could read cached data or change data that other users are writing. */
bool caller_is_squashed_root(const struct caller *caller, const Wire__Attr *attr, bool reads,
                             bool writes);
