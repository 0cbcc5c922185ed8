/* SPDX-License-Identifier: Apache-2.0
 *
 * The way out of a read that meets a damaged row. The tree's functions take each row for readable, so such a row leaves
 * them by a longjmp to the innermost guard. They keep their memory in struct tree, so nothing leaks. Private to
 * server/tree.
 */
#pragma once

#include <setjmp.h>

#include "server/tree/tree_internal.h"

struct guard {
    jmp_buf jump;
    struct guard *outer;
};

/* The whole body of a function that returns the enum err `work`, or ERR_CORRUPT if `work` meets a damaged row. */
#define RETURN_GUARDED(tree, work)           \
    struct guard guard;                      \
    guard_begin(tree, &guard);               \
    if (setjmp(guard.jump) != 0) {           \
        return guard_end(tree, ERR_CORRUPT); \
    }                                        \
    return guard_end(tree, work)

void guard_begin(struct tree *tree, struct guard *guard);
/* Returns `err`. */
enum err guard_end(struct tree *tree, enum err err);

/* Jumps to the innermost guard, or calls kv.give_up if there is none. */
_Noreturn void guard_escape(struct tree *tree);
/* Call after each read of the kv. Escapes if the read has failed. */
void guard_check(struct tree *tree);
