/* SPDX-License-Identifier: Apache-2.0
 *
 * The "caller" is the user on whose behalf the mount sends a request. Replicas need this identity only if the host's
 * key is not allowed to act as root. With other keys, every struct caller pointer is NULL and the functions do nothing.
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

/* The identity to put in a request. If `caller` is NULL, the mount itself makes the request and uses the identity of
 * the node's owner. */
#define CALLER_IDENTITY(mount, caller, attr)                                                     \
    ((caller) != NULL         ? &(caller)->identity                                              \
     : (mount)->names_callers ? WIRE(Identity, identity, .uid = (attr)->uid, .gid = (attr)->gid) \
                              : NULL)

/* True if the caller is root and the user `nobody` lacks the requested access. Replicas treat root as `nobody`, but the
 * kernel grants root any access. So without this check root could read data from the cache, or change data that others
 * are writing, before a replica could refuse it. */
bool caller_is_squashed_root(const struct caller *caller, const Wire__Attr *attr, bool reads,
                             bool writes);
