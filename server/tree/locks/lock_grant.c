/* SPDX-License-Identifier: Apache-2.0
 *
 * Grants the lock requests that are waiting. This runs whenever a lock might have become free.
 *
 * Requests are granted in arrival order, but a grant can also unblock an earlier request that was skipped. All grants
 * happen in one log entry, which blocks the event loop of every replica. So granting must be fast. The held locks and
 * the queue are therefore read once for many grants, not once per grant. Since a lock usually passes to just one
 * waiter, only the head of the queue is read at first. More is read if all those requests have been handled.
 */
#include "server/tree/locks/lock.h"

#define FIRST_WAITS 2u /* number of waiting requests read in the first round */
#define MORE_WAITS  4u /* growth factor per round */

/* Grants a waiting request. `holds` is true if its owner already holds a lock of the set. */
static void grant_one(struct apply *apply, struct lock_set set, struct tree_lock lock, bool holds)
{
    struct tree_grant grant = {.session = lock.session, .ino = set.ino, .ticket = lock.zxid};

    lock_remove(apply->tree, set, LOCK_WAITS, &lock);
    lock.asked = lock.zxid;
    lock.zxid = apply->zxid;
    lock.since_ns = apply->now_ns;
    if (holds) {
        lock_note_moves(apply->tree, set, &lock);
        lock_place(apply->tree, set, lock);
    } else {
        lock_store(apply->tree, set, LOCK_HELD, &lock);
    }
    append(&apply->tree->output.grants, &grant, sizeof(grant));
}

/* ---- flock and semaphores: all locks of the set are on the same bytes ---- */

/* A summary of the held locks. For flock, counting stops at two, because two holders already prove that the locks are
 * shared. */
struct holders {
    uint64_t count;
    uint64_t count_max;
    enum lock_type type;
};

static bool count_holder(void *arg, const struct tree_lock *lock)
{
    struct holders *holders = arg;

    holders->type = lock->type;
    return ++holders->count < holders->count_max;
}

static bool is_blocked(const struct holders *holders, struct lock_set set, bool holds,
                       const struct tree_lock *wanted)
{
    uint64_t others = holders->count - (holds ? 1 : 0);

    if (set.space == LOCK_SLOTS) {
        return others >= wanted->end;
    }
    return others > 0 && (holders->type == LOCK_WRITE || wanted->type == LOCK_WRITE);
}

/* Grants up to `max` waiting requests in queue order. Stops at the first blocked request, which also blocks the rest of
 * the queue. Returns true if more requests might be grantable. */
static bool grant_in_order(struct apply *apply, struct lock_set set, size_t max,
                           struct buffer *waits)
{
    struct holders holders = {.count_max = set.space == LOCK_SLOTS ? UINT64_MAX : 2};

    lock_list_read(apply->tree, set, LOCK_WAITS, max, waits);
    if (lock_list_count(waits) == 0) {
        return false;
    }
    lock_each(apply->tree, set, LOCK_HELD, count_holder, &holders);
    for (size_t i = 0; i < lock_list_count(waits); i++) {
        const struct tree_lock *wanted = lock_list_at(waits, i);
        struct tree_lock own;
        bool holds = lock_load(apply->tree, set, LOCK_HELD, wanted, &own);
        if (is_blocked(&holders, set, holds, wanted)) {
            return false;
        }
        grant_one(apply, set, *wanted, holds);
        holders.count += holds ? 0 : 1;
        holders.type = wanted->type;
    }
    return lock_list_count(waits) == max;
}

/* ---- ranges ---- */

/* The state of an owner during one pass over a list. */
struct owner {
    bool holds;
    bool writes;
    bool is_blocked; /* an earlier request of this owner is blocked */
};

/* The distinct owners that occur in a list of locks. */
struct owners {
    struct owner *owners;
    uint32_t *of; /* maps an index in the list to an index in `owners` */
};

struct owned {
    const struct tree_lock *lock;
    uint32_t i;
};

static int compare_owners(const void *a, const void *b)
{
    return lock_compare_owners(((const struct owned *)a)->lock, ((const struct owned *)b)->lock);
}

static void owners_init(struct owners *owners, const struct buffer *locks)
{
    size_t count = lock_list_count(locks);
    struct owned *sorted = xcalloc(count, sizeof(*sorted));
    uint32_t owner = 0;

    owners->owners = xcalloc(count, sizeof(*owners->owners));
    owners->of = xcalloc(count, sizeof(*owners->of));
    for (size_t i = 0; i < count; i++) {
        sorted[i] = (struct owned){.lock = lock_list_at(locks, i), .i = (uint32_t)i};
    }
    qsort(sorted, count, sizeof(*sorted), compare_owners);
    for (size_t i = 0; i < count; i++) {
        owner += i > 0 && compare_owners(&sorted[i - 1], &sorted[i]) != 0 ? 1 : 0;
        owners->of[sorted[i].i] = owner;
    }
    free(sorted);
}

static void note_held(struct owner *owner, const struct tree_lock *lock)
{
    owner->holds = true;
    owner->writes = owner->writes || lock->type == LOCK_WRITE;
}

/* A lock_fn that stops at a write lock overlapping the range *arg. */
static bool visit_own_lock(void *arg, const struct tree_lock *held)
{
    return held->type != LOCK_WRITE || !lock_overlaps(held, arg);
}

/* True if granting `wanted` might unblock an earlier request. There are two cases. If the grant downgrades a write
 * lock, readers can proceed. If the owner gets its first lock, the owner's waiting requests are allowed to skip the
 * queue. */
static bool unblocks_others(struct tree *tree, struct lock_set set, struct tree_lock wanted,
                            const struct owner *owner)
{
    bool downgrades = wanted.type == LOCK_READ && owner->writes &&
                      !lock_each_of_owner(tree, set, &wanted, visit_own_lock, &wanted);

    return downgrades || (!owner->holds && owner->is_blocked);
}

/* True if one owner has a write lock on the whole file and has no waiting request itself. No request can be granted
 * then. */
static bool is_taken_whole(struct tree *tree, const struct buffer *held)
{
    const struct tree_lock *only = lock_list_count(held) == 1 ? lock_list_at(held, 0) : NULL;

    return only != NULL && only->type == LOCK_WRITE && only->start == 0 &&
           only->end == UINT64_MAX && !lock_owner_waits_for_range(tree, only);
}

/* Grants the waiting requests in `locks` that are not blocked. The list starts with `held_count` held locks, followed
 * by the waiting requests in arrival order. Returns true if the caller must start over, because a skipped request might
 * now be grantable. */
static bool grant_of_list(struct apply *apply, struct lock_set set, const struct buffer *locks,
                          size_t held_count)
{
    struct owners owners;
    struct lock_spans held;
    struct lock_spans before; /* blocked requests; each also blocks requests behind it */
    bool is_again = false;

    owners_init(&owners, locks);
    lock_spans_init(&held, locks);
    lock_spans_init(&before, locks);
    for (size_t i = 0; i < held_count; i++) {
        lock_spans_add(&held, i);
        note_held(&owners.owners[owners.of[i]], lock_list_at(locks, i));
    }
    for (size_t i = held_count; i < lock_list_count(locks) && !is_again; i++) {
        const struct tree_lock *wanted = lock_list_at(locks, i);
        struct owner *owner = &owners.owners[owners.of[i]];
        size_t at = 0;
        if (lock_spans_find(&held, wanted, UINT64_MAX, &at) ||
            (!owner->holds && !wanted->passes &&
             lock_spans_find(&before, wanted, UINT64_MAX, &at))) {
            lock_spans_add(&before, i);
            owner->is_blocked = true;
            continue;
        }
        is_again = unblocks_others(apply->tree, set, *wanted, owner);
        grant_one(apply, set, *wanted, owner->holds);
        lock_spans_add(&held, i);
        note_held(owner, wanted);
    }
    lock_spans_done(&before);
    lock_spans_done(&held);
    free(owners.owners);
    free(owners.of);
    return is_again;
}

/* Like grant_in_order, but continues after a blocked request, because other byte ranges might be free. */
static bool grant_ranges(struct apply *apply, struct lock_set set, size_t max, struct buffer *locks)
{
    if (lock_each(apply->tree, set, LOCK_WAITS, lock_stop, NULL)) {
        return false; /* the usual case: no need to read the held locks */
    }
    lock_list_read(apply->tree, set, LOCK_HELD, SIZE_MAX, locks);
    size_t held_count = lock_list_count(locks);
    if (is_taken_whole(apply->tree, locks)) {
        return false;
    }
    lock_list_read(apply->tree, set, LOCK_WAITS, max, locks);
    size_t wait_count = lock_list_count(locks) - held_count;
    return wait_count != 0 && (grant_of_list(apply, set, locks, held_count) || wait_count == max);
}

void lock_grant(struct apply *apply, struct lock_set set)
{
    struct buffer locks = {0};
    bool is_more = true;

    for (size_t max = FIRST_WAITS; is_more;
         max = max < SIZE_MAX / MORE_WAITS ? max * MORE_WAITS : max) {
        buffer_clear(&locks);
        is_more = set.space == LOCK_RANGE ? grant_ranges(apply, set, max, &locks)
                                          : grant_in_order(apply, set, max, &locks);
    }
    buffer_done(&locks);
}
