/* SPDX-License-Identifier: Apache-2.0
 *
 * The simplest possible model of locks: an ordered list of all requests. It supports only what simulated clients do:
 * each client is one lock owner, and never requests a second lock of a kind that it already has.
 *
 * Check (a violation calls sim_failed): a tree has the same held and waiting locks as the list, in the same order and
 * with the same zxids.
 */
#include <stdlib.h>

#include "common/base/check.h"
#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/clients/session.h"
#include "server/tree/locks/lock.h"
#include "tests/sim/sim.h"

struct model_lock {
    /* Its zxid is that of the grant, or the ticket while the request waits. */
    struct tree_lock lock;
    enum lock_space space;
    uint64_t ticket;  /* the entry that requested the lock */
    uint64_t granted; /* the entry that granted the lock, or 0 while it waits */
    uint64_t ended;   /* the entry that released or cancelled it; UINT64_MAX: none */
};

struct sim_locks {
    struct model_lock *locks;
    size_t count;
    size_t capacity;
};

struct sim_locks *sim_locks_new(void)
{
    return sim_new(sizeof(struct sim_locks));
}

void sim_locks_free(struct sim_locks *locks)
{
    free(locks->locks);
    free(locks);
}

static bool is_held(const struct model_lock *lock)
{
    return lock->granted != 0 && lock->ended == UINT64_MAX;
}

static bool is_waiting(const struct model_lock *lock)
{
    return lock->granted == 0 && lock->ended == UINT64_MAX;
}

static bool conflict(const struct model_lock *a, const struct model_lock *b)
{
    return a->space == b->space && a->lock.session != b->lock.session &&
           (a->lock.type == LOCK_WRITE || b->lock.type == LOCK_WRITE);
}

/* True if the lock can be granted now: the current holders leave room for it, and no earlier request waits. If
 * `without_lapsed` is not NULL, its lapsed sessions do not count. */
static bool fits_beside(const struct sim_locks *locks, const struct model_lock *wanted,
                        const struct sim *without_lapsed)
{
    uint64_t held = 0;
    uint64_t bearable = wanted->space == LOCK_SLOTS ? wanted->lock.end - 1 : 0;
    for (size_t i = 0; i < locks->count; i++) {
        const struct model_lock *lock = &locks->locks[i];
        if (lock->ended != UINT64_MAX || !conflict(lock, wanted) ||
            (without_lapsed != NULL &&
             sim_model_lapsed_us(without_lapsed, lock->lock.session) != 0)) {
            continue;
        }
        held += is_held(lock);
        if (is_waiting(lock) && lock->ticket < wanted->ticket) {
            return false;
        }
    }
    return held <= bearable;
}

static bool fits(const struct sim_locks *locks, const struct model_lock *wanted)
{
    return fits_beside(locks, wanted, /* without_lapsed */ NULL);
}

static void grant(struct model_lock *lock, uint64_t index)
{
    lock->granted = index;
    lock->lock.zxid = index;
}

/* After a release, grants the waiting requests in order. */
static void grant_all(struct sim_locks *locks, uint64_t index)
{
    for (size_t i = 0; i < locks->count; i++) {
        struct model_lock *lock = &locks->locks[i];
        if (is_waiting(lock) && fits(locks, lock)) {
            grant(lock, index);
        }
    }
}

static struct model_lock *find_ticket(const struct sim_locks *locks, uint64_t ticket)
{
    for (size_t i = 0; i < locks->count; i++) {
        if (locks->locks[i].ticket == ticket) {
            return &locks->locks[i];
        }
    }
    return NULL;
}

static struct model_lock *find_held(const struct sim_locks *locks, enum lock_space space,
                                    uint64_t session)
{
    for (size_t i = 0; i < locks->count; i++) {
        struct model_lock *lock = &locks->locks[i];
        if (is_held(lock) && lock->space == space && lock->lock.session == session) {
            return lock;
        }
    }
    return NULL;
}

static void end(struct sim_locks *locks, struct model_lock *lock, uint64_t index)
{
    lock->ended = index;
    grant_all(locks, index);
}

static enum err give_up(struct sim_locks *locks, uint64_t index, uint64_t ticket)
{
    struct model_lock *lock = find_ticket(locks, ticket);
    if (lock == NULL || !is_waiting(lock)) {
        return ERR_OK;
    }
    end(locks, lock, index);
    return ERR_CANCELED;
}

static enum err take(struct sim_locks *locks, const struct model_lock *wanted, bool wait,
                     bool *out_queued)
{
    bool fits_now = fits(locks, wanted);
    *out_queued = !fits_now;
    if (!fits_now && !wait) {
        *out_queued = false;
        return ERR_LOCKED;
    }
    if (locks->count == locks->capacity) {
        locks->capacity = locks->capacity == 0 ? 256 : locks->capacity * 2;
        locks->locks = realloc(locks->locks, locks->capacity * sizeof *locks->locks);
        CHECK(locks->locks != NULL);
    }
    locks->locks[locks->count] = *wanted;
    if (fits_now) {
        grant(&locks->locks[locks->count], wanted->ticket);
    }
    locks->count++;
    return ERR_OK;
}

enum err sim_locks_apply(struct sim_locks *locks, uint64_t index, uint64_t session,
                         const Wire__LockOp *op, bool *out_queued)
{
    enum lock_space space = (enum lock_space)op->space;
    struct model_lock *held = find_held(locks, space, session);
    struct model_lock wanted = {
        .lock = {.type = (enum lock_type)op->type,
                 .session = session,
                 .owner = op->owner,
                 .end = op->end,
                 .zxid = index},
        .space = space,
        .ticket = index,
        .ended = UINT64_MAX,
    };
    *out_queued = false;
    if (op->cancel != 0) {
        return give_up(locks, index, op->cancel);
    }
    if (op->type == WIRE__LOCK_TYPE__LOCK_TYPE_NONE) {
        if (held != NULL) {
            end(locks, held, index);
        }
        return ERR_OK;
    }
    CHECK(held == NULL);
    return take(locks, &wanted, op->wait, out_queued);
}

bool sim_locks_are_unwanted(const struct sim_locks *locks, uint64_t session)
{
    bool has_locks = false;
    for (size_t i = 0; i < locks->count; i++) {
        const struct model_lock *own = &locks->locks[i];
        if (own->lock.session != session || own->ended != UINT64_MAX) {
            continue;
        }
        has_locks = true;
        for (size_t k = 0; k < locks->count; k++) {
            if (is_waiting(&locks->locks[k]) && conflict(own, &locks->locks[k])) {
                return false;
            }
        }
    }
    return has_locks;
}

/* A semaphore frees the slot of the lowest session first. */
uint64_t sim_locks_lapsed_rival(const struct sim *sim, uint64_t session, const Wire__LockOp *op)
{
    const struct sim_locks *locks = sim_model_locks(sim);
    const struct model_lock wanted = {
        .lock = {.type = (enum lock_type)op->type, .session = session, .end = op->end},
        .space = (enum lock_space)op->space,
        .ticket = UINT64_MAX,
    };
    uint64_t rival = 0;
    if (op->type == WIRE__LOCK_TYPE__LOCK_TYPE_NONE || fits(locks, &wanted) ||
        (!op->wait && !fits_beside(locks, &wanted, sim))) {
        return 0;
    }
    for (size_t i = 0; i < locks->count; i++) {
        const struct model_lock *lock = &locks->locks[i];
        uint64_t holder = lock->lock.session;
        if (lock->ended == UINT64_MAX && conflict(lock, &wanted) &&
            sim_model_lapsed_us(sim, holder) != 0 && (rival == 0 || holder < rival)) {
            rival = holder;
        }
    }
    return rival;
}

void sim_locks_drop(struct sim_locks *locks, uint64_t index, uint64_t session)
{
    for (size_t i = 0; i < locks->count; i++) {
        struct model_lock *lock = &locks->locks[i];
        if (lock->lock.session == session && lock->ended == UINT64_MAX) {
            lock->ended = index;
        }
    }
    grant_all(locks, index);
}

uint64_t sim_locks_granted(const struct sim_locks *locks, uint64_t ticket)
{
    const struct model_lock *lock = find_ticket(locks, ticket);
    return lock != NULL ? lock->granted : 0;
}

bool sim_locks_waited(const struct sim_locks *locks, uint64_t ticket, uint64_t zxid)
{
    const struct model_lock *lock = find_ticket(locks, ticket);
    return lock != NULL && ticket <= zxid && lock->ended > zxid &&
           (lock->granted == 0 || lock->granted > zxid);
}

/* ---- the locks of a tree ---- */

struct comparison {
    struct sim_node *node;
    const struct sim_locks *locks;
    enum lock_space space;
    bool waiting;
    size_t count;
    uint64_t ticket; /* ticket of the previous lock */
};

static bool compare_one(void *arg, const struct tree_lock *lock)
{
    struct comparison *comparison = arg;
    const struct model_lock *expected =
        comparison->waiting ? find_ticket(comparison->locks, lock->zxid)
                            : find_held(comparison->locks, comparison->space, lock->session);
    bool is_right = expected != NULL && expected->space == comparison->space &&
                    is_waiting(expected) == comparison->waiting &&
                    expected->lock.session == lock->session && expected->lock.type == lock->type &&
                    expected->lock.end == lock->end && expected->lock.zxid == lock->zxid;
    if (!is_right || (comparison->waiting && lock->zxid <= comparison->ticket)) {
        sim_failed(comparison->node->sim, "a lock is another's", comparison->node->id,
                   lock->session);
    }
    comparison->ticket = lock->zxid;
    comparison->count++;
    return true;
}

void sim_locks_check(struct sim_node *node, const struct sim_locks *locks)
{
    static const enum lock_space spaces[] = {LOCK_FLOCK, LOCK_SLOTS};
    size_t found = 0;
    size_t expected = 0;
    for (size_t i = 0; i < 4; i++) {
        struct comparison comparison = {
            .node = node, .locks = locks, .space = spaces[i / 2], .waiting = i % 2 == 1};
        struct lock_set set = {.ino = SIM_LOCKED_INO, .space = comparison.space};
        lock_each(node->replica->tree, set, comparison.waiting ? LOCK_WAITS : LOCK_HELD,
                  compare_one, &comparison);
        found += comparison.count;
    }
    for (size_t i = 0; i < locks->count; i++) {
        expected += locks->locks[i].ended == UINT64_MAX;
    }
    if (found != expected) {
        sim_failed(node->sim, "there are other locks", found, expected);
    }
}
