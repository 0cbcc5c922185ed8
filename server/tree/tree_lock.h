/* SPDX-License-Identifier: Apache-2.0
 *
 * Functions that the lock modules share, and their interface to the rest of the tree.
 */
#pragma once

#include "server/tree/tree_internal.h"
#include "server/tree/tree_lock_row.h"

static inline bool lock_is_same_owner(const struct tree_lock *a, const struct tree_lock *b)
{
    return a->session == b->session && a->owner == b->owner;
}

static inline bool lock_overlaps(const struct tree_lock *a, const struct tree_lock *b)
{
    return a->start <= b->end && b->start <= a->end;
}

static inline bool lock_conflicts(const struct tree_lock *lock, const struct tree_lock *wanted)
{
    return (lock->type == LOCK_WRITE || wanted->type == LOCK_WRITE) &&
           !lock_is_same_owner(lock, wanted) && lock_overlaps(lock, wanted);
}

/* ---- tree_lock.c: lists of struct tree_lock in a buffer ---- */

size_t lock_list_count(const struct buffer *list);
const struct tree_lock *lock_list_at(const struct buffer *list, size_t i);
/* Orders two struct tree_lock by session and owner, for qsort and bsearch. */
int lock_compare_owners(const void *a, const void *b);
/* Appends the first `max` of these locks. */
void lock_list_read(struct tree *tree, struct lock_set set, enum lock_state state, size_t max,
                    struct buffer *list);

/* Sets the owner's lock on this range to `wanted`; LOCK_NONE unlocks the range. */
void lock_place(struct tree *tree, struct lock_set set, struct tree_lock wanted);

/* ---- tree_lock_spans.c ---- */

/* An interval tree over a subset of a list of locks. It finds a conflicting lock without scanning the list. */
struct lock_spans {
    const struct buffer *list; /* must not change */
    struct span_place *places; /* sorted by start */
    uint32_t *place_of;        /* index in the list to index in `places` */
    struct span_node *writes;  /* one tree of the write locks, one of all */
    struct span_node *all;
    size_t leaves;
};

/* Initialises an empty subset of `list`. */
void lock_spans_init(struct lock_spans *spans, const struct buffer *list);
void lock_spans_done(struct lock_spans *spans);
void lock_spans_add(struct lock_spans *spans, size_t i);
void lock_spans_remove(struct lock_spans *spans, size_t i);
/* Finds a lock that conflicts with `wanted` and has a zxid less than `below`. False: there is none. */
bool lock_spans_find(const struct lock_spans *spans, const struct tree_lock *wanted, uint64_t below,
                     size_t *out);

/* ---- tree_lock_grant.c, tree_lock_deadlock.c ---- */

/* Grants all waiting requests that are no longer blocked. */
void lock_grant(struct apply *apply, struct lock_set set);

/* True if waiting for the range `wanted` would close a cycle of waiting owners. */
bool lock_is_deadlock(struct tree *tree, struct lock_set set, const struct tree_lock *wanted);

/* ---- for the rest of the tree ---- */

/* True if the session still holds a lock on the node and already existed when `fence` was granted. */
bool tree_lock_guards(struct tree *tree, uint64_t ino, uint64_t session, uint64_t fence);
/* Withdraws the waiting request or held lock that the command's session asked for in entry `zxid`. Returns false if the
 * lock is gone or has been changed since. Also returns false if the owner already held part of the range before that
 * entry. */
bool tree_lock_undo(struct apply *apply, uint64_t ino, enum lock_space space, uint64_t zxid);
/* Releases the locks of an ending session and grants them to waiters. Returns true if locks remain for a later
 * entry. */
bool tree_locks_drop(struct apply *apply, uint64_t session, bool waits_only);
