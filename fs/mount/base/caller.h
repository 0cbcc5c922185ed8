/* SPDX-License-Identifier: Apache-2.0
 *
 * The "caller" is the user on whose behalf the mount sends a request. Normally the kernel checks this user's
 * permissions. If the host's key may not act as root (mount->names_callers), the replicas check them, so each request
 * must carry the caller's identity. With other keys only `.quorumfs/ctl` and the view of the past use a caller. All
 * other caller pointers are then NULL, which the functions below accept.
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

/* The identity to put in a request. If `caller` is NULL but the replicas need an identity, the mount makes the request
 * on its own behalf and acts as the node's owner. */
#define CALLER_IDENTITY(mount, caller, attr)                                                     \
    ((caller) != NULL         ? &(caller)->identity                                              \
     : (mount)->names_callers ? WIRE(Identity, identity, .uid = (attr)->uid, .gid = (attr)->gid) \
                              : NULL)

/* True if the caller is root and the user `nobody` lacks the requested access. Replicas treat root as `nobody`, but the
 * kernel grants root any access. So without this check root could read data from the cache, or change data that others
 * are writing, before a replica could refuse it. */
bool caller_is_squashed_root(const struct caller *caller, const Wire__Attr *attr, bool reads,
                             bool writes);
