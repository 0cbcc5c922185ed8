/* SPDX-License-Identifier: Apache-2.0
 *
 * The rows that store locks. Include it through tree_lock.h.
 */
#pragma once

#include "server/tree/tree.h"

struct lock_set {
    uint64_t ino;
    enum lock_space space;
};

enum lock_state {
    LOCK_HELD = 'h',
    LOCK_WAITS = 'w',
};

/* Calls each() until it returns false. Held locks come in order of (session, owner, start), waiting requests in order
 * of their tickets. */
typedef bool lock_fn(void *arg, const struct tree_lock *lock);
void lock_each(struct tree *tree, struct lock_set set, enum lock_state state, lock_fn *each,
               void *arg);
/* Visits the locks that one owner holds, by start. */
void lock_each_of_owner(struct tree *tree, struct lock_set set, const struct tree_lock *owner,
                        lock_fn *each, void *arg);
/* Visits the locks that any owner of a session holds. */
void lock_each_of_holder(struct tree *tree, struct lock_set set, uint64_t session, lock_fn *each,
                         void *arg);
/* Visits all held locks and waiting requests of a session, on all nodes. */
typedef bool lock_of_session_fn(void *arg, struct lock_set set, enum lock_state state,
                                uint64_t owner, uint64_t start_or_ticket);
void lock_each_of_session(struct tree *tree, uint64_t session, lock_of_session_fn *each, void *arg);
/* Visits the ranges that one owner waits for, on all nodes. */
void lock_each_range_wait(struct tree *tree, const struct tree_lock *owner,
                          lock_of_session_fn *each, void *arg);
/* True if the owner holds or waits for any lock. */
bool lock_owner_is_known(struct tree *tree, const struct tree_lock *owner);
bool lock_load(struct tree *tree, struct lock_set set, enum lock_state state,
               const struct tree_lock *which, struct tree_lock *out);
void lock_store(struct tree *tree, struct lock_set set, enum lock_state state,
                const struct tree_lock *lock);
/* The lock must exist. */
void lock_remove(struct tree *tree, struct lock_set set, enum lock_state state,
                 const struct tree_lock *lock);
/* Counts all locks at startup, for tree_lock_count. */
void locks_load(struct tree *tree);
/* The number of locks that the session holds or waits for. */
uint64_t lock_count(struct tree *tree, uint64_t session);
