/* SPDX-License-Identifier: Apache-2.0
 *
 * Sorts operations by what the end of their session does to them.
 */
#include "fs/mount/tasks/keep.h"

bool keep_gives_up_lock(const Wire__Op *op)
{
    return op->body_case == WIRE__OP__BODY_LOCK &&
           op->lock->type == WIRE__LOCK_TYPE__LOCK_TYPE_NONE;
}

enum keep keep_of(const Wire__Op *op)
{
    if (op->body_case == WIRE__OP__BODY_LOCK) {
        return keep_gives_up_lock(op) ? KEEP_NOT : KEEP_ANEW;
    }
    if (op->body_case == WIRE__OP__BODY_CREATE && op->create->ephemeral) {
        return KEEP_ANEW;
    }
    for (size_t i = 0; op->body_case == WIRE__OP__BODY_MULTI && i < op->multi->n_parts; i++) {
        const Wire__Part *part = op->multi->parts[i];
        if (part->body_case == WIRE__PART__BODY_CREATE && part->create->ephemeral) {
            return KEEP_NOT; /* Its other parts may have stayed. */
        }
    }
    return KEEP_ONCE;
}
