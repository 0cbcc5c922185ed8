/* SPDX-License-Identifier: Apache-2.0
 *
 * Cache of the most recently used client key and its directory. Private to server/tree.
 */
#pragma once

#include "server/tree/tree.h"

/* The cached key (tree_scope.c). */
struct key_scope {
    uint64_t asked; /* id of the key; 0: the cache is empty */
    bool is_there;
    bool is_whole; /* the key is bound to no directory */
    bool has_top;  /* the key's directory exists */
    uint64_t top;
    struct tree_client_key key;
};

/* Invalidates the cache, before and after each entry. */
void scope_forget(struct tree *tree);
