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

/* A lock as the index of its session knows it. In `lock`, only the fields that identify it are set. */
struct indexed_lock {
    struct lock_set set;
    enum lock_state state;
    struct tree_lock lock;
};

/* The visiting functions call each() until it returns false, and return true if they reached the end. */
typedef bool lock_fn(void *arg, const struct tree_lock *lock);
typedef bool indexed_lock_fn(void *arg, const struct indexed_lock *found);

/* Visits held locks in order of (session, owner, start), or waiting requests in order of their tickets. */
bool lock_each(struct tree *tree, struct lock_set set, enum lock_state state, lock_fn *each,
               void *arg);
/* Visits the locks that one owner holds, by start. */
bool lock_each_of_owner(struct tree *tree, struct lock_set set, const struct tree_lock *owner,
                        lock_fn *each, void *arg);
/* Visits the locks that any owner of a session holds. */
bool lock_each_of_holder(struct tree *tree, struct lock_set set, uint64_t session, lock_fn *each,
                         void *arg);
/* Visits all held locks and waiting requests of a session, on all nodes. */
void lock_each_of_session(struct tree *tree, uint64_t session, indexed_lock_fn *each, void *arg);
/* Visits the ranges that one owner waits for, on all nodes. */
void lock_each_range_wait(struct tree *tree, const struct tree_lock *owner, indexed_lock_fn *each,
                          void *arg);
/* A lock_fn that stops at the first lock. With it, a visiting function returns true if there is no lock. */
bool lock_stop(void *arg, const struct tree_lock *lock);
/* True if the owner waits for a range on any node. */
bool lock_owner_waits_for_range(struct tree *tree, const struct tree_lock *owner);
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
