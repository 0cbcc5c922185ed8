/* SPDX-License-Identifier: Apache-2.0
 *
 * The stack of guards. See guard.h.
 */
#include "server/tree/rows/guard.h"

#include "common/base/plant.h"

void guard_begin(struct tree *tree, struct guard *guard)
{
    guard->outer = tree->guard;
    tree->guard = guard;
}

enum err guard_end(struct tree *tree, enum err err)
{
    tree->guard = tree->guard->outer;
    return err;
}

_Noreturn void guard_escape(struct tree *tree)
{
    if (tree->guard == NULL) {
        tree->kv.give_up(tree->kv.context);
    }
    CHECK(tree->guard != NULL);
    path_cache_clear(tree);
    tree->scope.id = 0;
    longjmp(tree->guard->jump, 1);
}

void guard_check(struct tree *tree)
{
    if (PLANT(DAMAGE_IS_ABSENCE, false, tree->kv.has_failed != NULL) && *tree->kv.has_failed) {
        *tree->kv.has_failed = false;
        guard_escape(tree);
    }
}
