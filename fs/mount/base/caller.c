/* SPDX-License-Identifier: Apache-2.0
 *
 * Reference-counted identities of callers. An identity is created for each kernel request. Open files and unpublished
 * changes keep a reference to the identity of the request that made them.
 */
#include "fs/mount/base/caller.h"

#include <stdlib.h>
#include <unistd.h>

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

static bool is_in_group(const struct caller *caller, uint32_t gid)
{
    size_t i = 0;
    while (i < caller->identity.n_groups && caller->groups[i] != gid) {
        i++;
    }
    return caller->identity.gid == gid || i < caller->identity.n_groups;
}

bool caller_may(const struct caller *caller, const Wire__Attr *attr, int access)
{
    if (caller == NULL) {
        return true;
    }
    bool is_root = caller->identity.uid == 0;
    bool is_owner = attr->uid == (is_root ? UID_NOBODY : caller->identity.uid);
    bool is_member = is_root ? attr->gid == UID_NOBODY : is_in_group(caller, attr->gid);
    uint32_t granted = is_owner ? attr->mode >> 6 : is_member ? attr->mode >> 3 : attr->mode;
    if (attr->kind == WIRE__KIND__KIND_PLAIN && (granted & R_OK) != 0) {
        granted |= X_OK; /* as stat(2) shows it */
    }
    return ((uint32_t)access & ~granted) == 0;
}

bool caller_is_squashed_root(const struct caller *caller, const Wire__Attr *attr, bool reads,
                             bool writes)
{
    return caller != NULL && caller->identity.uid == 0 &&
           !caller_may(caller, attr, (reads ? R_OK : 0) | (writes ? W_OK : 0));
}
