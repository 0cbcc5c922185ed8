/* SPDX-License-Identifier: Apache-2.0
 *
 * Reference-counted identities of callers. An identity is created for each kernel request. Open files and unpublished
 * changes keep a reference to the identity of the request that made them.
 */
#include "fs/mount/base/caller.h"

#include <stdlib.h>

#include "common/check.h"

struct caller *caller_new(uint32_t uid, uint32_t gid)
{
    struct caller *caller = calloc(1, sizeof *caller);
    if (caller == NULL) {
        return NULL;
    }
    caller->refs = 1;
    wire__identity__init(&caller->identity);
    caller->identity.uid = uid;
    caller->identity.gid = gid;
    caller->identity.groups = caller->groups;
    return caller;
}

struct caller *caller_ref(struct caller *caller)
{
    if (caller != NULL) {
        caller->refs++;
    }
    return caller;
}

void caller_unref(struct caller *caller)
{
    if (caller != NULL) {
        CHECK(caller->refs > 0);
        if (--caller->refs == 0) {
            free(caller);
        }
    }
}

bool caller_is_squashed_root(const struct caller *caller, const Wire__Attr *attr, bool reads,
                             bool writes)
{
    uint32_t wanted = (reads ? 4u : 0u) | (writes ? 2u : 0u);
    uint32_t granted = attr->uid == UID_NOBODY   ? attr->mode >> 6
                       : attr->gid == UID_NOBODY ? attr->mode >> 3
                                                 : attr->mode;
    return caller != NULL && caller->identity.uid == 0 && (wanted & ~granted) != 0;
}
