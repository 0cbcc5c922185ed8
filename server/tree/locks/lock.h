/* SPDX-License-Identifier: Apache-2.0
 *
 * Functions that the lock modules share, and their interface to the rest of the tree.
 */
#pragma once

#include "server/tree/nodes/session_row.h"
#include "server/tree/tree_internal.h"

/* ---- locks/lock_row.c ---- */

/* Identifies the locks of one node in one lock space (flock, byte ranges or semaphore). */
struct lock_set {
    uint64_t ino;
    enum lock_space space;
};

enum lock_state {
    LOCK_HELD = 'h',
    LOCK_WAITS = 'w',
};

/* A lock as found in the per-session index. Only the fields of `lock` that identify it are set. */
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
/* Visits the locks that one owner holds, in order of their start offsets. */
bool lock_each_of_owner(struct tree *tree, struct lock_set set, const struct tree_lock *owner,
                        lock_fn *each, void *arg);
/* Visits the locks that a session holds, for all its lock owners. */
bool lock_each_of_holder(struct tree *tree, struct lock_set set, uint64_t session, lock_fn *each,
                         void *arg);
/* Visits the locks and requests of this type that belong to lapsed sessions. */
bool lock_each_lapsed(struct tree *tree, struct lock_set set, enum lock_type type, lock_fn *each,
                      void *arg);
/* Visits all held locks and waiting requests of a session, on all nodes. */
void lock_each_of_session(struct tree *tree, uint64_t session, indexed_lock_fn *each, void *arg);
/* Visits the waiting byte-range requests of one owner, on all nodes. */
void lock_each_range_wait(struct tree *tree, const struct tree_lock *owner, indexed_lock_fn *each,
                          void *arg);
/* A lock_fn that stops at the first lock. With this callback, lock_each and its variants return true only if there are
 * no locks. */
bool lock_stop(void *arg, const struct tree_lock *lock);
/* True if the lock owner is waiting for a byte-range lock on any node. */
bool lock_owner_waits_for_range(struct tree *tree, const struct tree_lock *owner);
/* True if the owner holds or waits for any lock. */
bool lock_owner_is_known(struct tree *tree, const struct tree_lock *owner);
/* Loads the lock with the same row key as `which`. Returns false if there is none. */
bool lock_load(struct tree *tree, struct lock_set set, enum lock_state state,
               const struct tree_lock *which, struct tree_lock *out);
void lock_store(struct tree *tree, struct lock_set set, enum lock_state state,
                const struct tree_lock *lock);
/* Removes a lock, which must exist. That of a lapsed session needs its type too. */
void lock_remove(struct tree *tree, struct lock_set set, enum lock_state state,
                 const struct tree_lock *lock);
/* Add and remove the row by which lock_each_lapsed finds a lock. lock_store and lock_remove do that themselves. */
void lock_index_lapsed(struct tree *tree, struct lock_set set, enum lock_state state,
                       const struct tree_lock *lock);
void lock_unindex_lapsed(struct tree *tree, struct lock_set set, enum lock_state state,
                         const struct tree_lock *lock);
/* Counts all locks at startup, for tree_lock_count. */
void locks_load(struct tree *tree);

/* ---- comparing locks ---- */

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

/* ---- locks/lock.c: lists of struct tree_lock in a buffer ---- */

size_t lock_list_count(const struct buffer *list);
const struct tree_lock *lock_list_at(const struct buffer *list, size_t i);
/* Orders two struct tree_lock by session and owner, for qsort and bsearch. */
int lock_compare_owners(const void *a, const void *b);
/* Appends locks from `set` to `list`. Only locks in this state are appended, and at most the first `max`. */
void lock_list_read(struct tree *tree, struct lock_set set, enum lock_state state, size_t max,
                    struct buffer *list);

/* Sets the type of the owner's lock to wanted.type for the range in `wanted`. LOCK_NONE unlocks the range. */
void lock_place(struct tree *tree, struct lock_set set, struct tree_lock wanted);

/* ---- locks/lock_spans.c ---- */

/* An interval tree over a subset of a list of locks. It finds a conflicting lock without scanning the list. */
struct lock_spans {
    const struct buffer *list; /* must not change */
    struct span_place *places; /* sorted by start */
    uint32_t *place_of;        /* maps an index in `list` to an index in `places` */
    struct span_node *writes;  /* the tree of write locks; `all` is the tree of all locks */
    struct span_node *all;
    size_t leaves;
};

/* Initialises an empty subset of `list`. */
void lock_spans_init(struct lock_spans *spans, const struct buffer *list);
void lock_spans_done(struct lock_spans *spans);
void lock_spans_add(struct lock_spans *spans, size_t i);
void lock_spans_remove(struct lock_spans *spans, size_t i);
/* Finds a lock that conflicts with `wanted` and has a zxid less than `below`. Returns false if there is none. */
bool lock_spans_find(const struct lock_spans *spans, const struct tree_lock *wanted, uint64_t below,
                     size_t *out);

/* ---- locks/lock_grant.c, locks/lock_deadlock.c ---- */

/* Grants all waiting requests that are no longer blocked. */
void lock_grant(struct apply *apply, struct lock_set set);

/* True if waiting for the range `wanted` would close a cycle of waiting owners. A request waits for the held locks
 * that conflict with it and, if `through_queues` is set, for such requests in front of it. */
bool lock_closes_cycle(struct tree *tree, struct lock_set set, const struct tree_lock *wanted,
                       bool through_queues);
/* Finds the owners that `wanted` would wait for, directly or through others. Lets their requests pass the queues, and
 * grants those that no held lock blocks. */
void lock_let_blockers_pass(struct apply *apply, struct lock_set set,
                            const struct tree_lock *wanted);

/* ---- locks/lock_lapsed.c ---- */

/* Visits the locks and requests of a session, with all their fields. each() may call into the tree. */
typedef bool loaded_lock_fn(struct tree *tree, const struct indexed_lock *found);
bool lock_each_loaded(struct tree *tree, uint64_t session, loaded_lock_fn *each);
/* True if no waiting request of another session conflicts with a lock or a request of this one. */
bool locks_are_unwanted(struct tree *tree, uint64_t session);
/* True if each file that the session has locked still has the paths that it had at the grant. An operator who removes the lock
 * file of a host that seems dead, or moves it away, then locks a new one. A hard link that is newer than the grant
 * counts as a rename, and a file that was removed before the grant counts as removed. */
bool locks_have_their_paths(struct tree *tree, uint64_t session);
/* Call before a grant replaces or joins locks of its owner. The grant's zxid would hide a rename from a lapsed session. */
void lock_note_moves(struct tree *tree, struct lock_set set, struct tree_lock *granted);
/* Begin and end a session's lapse, and store the session. It keeps its locks. */
void locks_lapse(struct apply *apply, struct session_row *session);
void locks_end_lapse(struct tree *tree, struct session_row *session);
/* Appends the be64 id of the session of each lapsed lock or request that conflicts with `wanted`. */
void lock_find_lapsed(struct tree *tree, struct lock_set set, const struct tree_lock *wanted,
                      struct buffer *sessions);
/* Removes all locks and requests of a session if it is lapsed, and lists it in tree->output.ended. The same entry must then
 * call session_end_lapsed. */
void locks_take_from_lapsed(struct apply *apply, uint64_t id);
/* Call when a file has lost one of several names. Nothing else would show that later. */
void locks_note_lost_name(struct tree *tree, uint64_t ino);

/* ---- for the rest of the tree ---- */

/* Makes the change of locks that `op` asks for. May call locks_take_from_lapsed, even if it fails. */
enum err lock_apply(struct apply *apply, const Wire__LockOp *op);
/* True if a write with this fence may proceed. A fence is the zxid of a lock. The session must still hold a lock on the
 * node, and must have been opened before that zxid. */
bool tree_lock_guards(struct tree *tree, uint64_t ino, uint64_t session, uint64_t fence);
/* Undoes the lock request that the command's session made in log entry `zxid`. This works for waiting and for granted
 * requests. Returns false if the lock is gone or has changed since. Also returns false if the owner already held part
 * of the range before the request. */
bool tree_lock_undo(struct apply *apply, uint64_t ino, enum lock_space space, uint64_t zxid);
/* Removes the waiting requests of an ending session. Also removes its held locks unless `waits_only` is set. Then
 * grants the requests that are no longer blocked. Returns true if locks remain for a later log entry to remove. */
bool tree_locks_drop(struct apply *apply, uint64_t session, bool waits_only);
