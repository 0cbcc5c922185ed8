/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds cycles of owners that wait for each other's byte-range locks.
 *
 * The search first finds the owners that block the wanted range. It then repeats this step for each range that those
 * owners wait for. The locks of each node are read once. Each blocking lock is visited only once, because a second
 * visit would only find the same owner again. So thousands of locks cost little more than reading them.
 */
#include "server/tree/locks/lock.h"

#define OWNERS_MAX   1024u /* after examining this many owners, assume that there is no deadlock */
#define OWNERS_SLOTS 4096u /* size of the hash table; a power of two */

/* The locks of one node. The search removes each visited lock from the spans, so that no lock is found twice. */
struct node_locks {
    struct node_locks *next;
    struct lock_set set;
    struct buffer held;
    struct buffer waits;
    struct lock_spans held_spans;
    struct lock_spans waits_spans;
};

struct deadlock {
    struct tree *tree;
    const struct tree_lock *wanted; /* there is a cycle if the search reaches this owner */
    bool through_queues;
    bool is_found;
    struct node_locks *nodes;
    size_t owner_count;
    struct tree_lock owners[OWNERS_MAX]; /* only session and owner are used */
    uint16_t slots[OWNERS_SLOTS];        /* hash table of (index in `owners`) + 1; 0 is free */
};

static void read_all(struct tree *tree, struct lock_set set, enum lock_state state,
                     struct buffer *list, struct lock_spans *spans)
{
    lock_list_read(tree, set, state, SIZE_MAX, list);
    lock_spans_init(spans, list);
    for (size_t i = 0; i < lock_list_count(list); i++) {
        lock_spans_add(spans, i);
    }
}

static struct node_locks *locks_of(struct deadlock *deadlock, struct lock_set set)
{
    struct node_locks *node = deadlock->nodes;

    while (node != NULL && node->set.ino != set.ino) {
        node = node->next;
    }
    if (node == NULL) {
        node = xcalloc(1, sizeof(*node));
        node->set = set;
        node->next = deadlock->nodes;
        deadlock->nodes = node;
        read_all(deadlock->tree, set, LOCK_HELD, &node->held, &node->held_spans);
        read_all(deadlock->tree, set, LOCK_WAITS, &node->waits, &node->waits_spans);
    }
    return node;
}

/* Returns the slot of the lock's owner in the hash table. The slot is free if the search has not reached the owner. */
static uint16_t *slot_of(struct deadlock *deadlock, const struct tree_lock *lock)
{
    uint64_t hash = (lock->session * 0x9e3779b97f4a7c15u + lock->owner) * 0x9e3779b97f4a7c15u;
    size_t slot = (size_t)(hash >> 32) % OWNERS_SLOTS;

    while (deadlock->slots[slot] != 0 &&
           !lock_is_same_owner(&deadlock->owners[deadlock->slots[slot] - 1u], lock)) {
        slot = (slot + 1) % OWNERS_SLOTS;
    }
    return &deadlock->slots[slot];
}

static void note_owner(struct deadlock *deadlock, const struct tree_lock *lock)
{
    uint16_t *slot = slot_of(deadlock, lock);

    deadlock->is_found = deadlock->is_found || lock_is_same_owner(lock, deadlock->wanted);
    if (*slot == 0 && deadlock->owner_count < OWNERS_MAX) {
        deadlock->owners[deadlock->owner_count++] = *lock;
        *slot = (uint16_t)deadlock->owner_count;
    }
}

static void note_blockers(struct deadlock *deadlock, const struct buffer *list,
                          struct lock_spans *spans, const struct tree_lock *wanted, uint64_t below)
{
    size_t i = 0;

    while (lock_spans_find(spans, wanted, below, &i)) {
        lock_spans_remove(spans, i);
        note_owner(deadlock, lock_list_at(list, i));
    }
}

static int compare_tickets(const void *a, const void *b)
{
    const struct tree_lock *left = a;
    const struct tree_lock *right = b;

    return left->zxid < right->zxid ? -1 : left->zxid > right->zxid;
}

/* Binary search in the held locks or the waiting requests. lock_each returns both in sorted order. */
static const struct tree_lock *find(const struct buffer *list, const struct tree_lock *wanted,
                                    int (*compare)(const void *a, const void *b))
{
    size_t count = lock_list_count(list);

    return count == 0 ? NULL : bsearch(wanted, list->data, count, sizeof(*wanted), compare);
}

/* Records the lock owners that block `wanted`, which is a new or waiting request for a byte range. */
static void follow_wait(struct deadlock *deadlock, struct node_locks *node,
                        const struct tree_lock *wanted)
{
    note_blockers(deadlock, &node->held, &node->held_spans, wanted, UINT64_MAX);
    if (deadlock->through_queues && !wanted->passes &&
        find(&node->held, wanted, lock_compare_owners) == NULL) {
        note_blockers(deadlock, &node->waits, &node->waits_spans, wanted, wanted->zxid);
    }
}

static bool follow_ticket(void *arg, const struct indexed_lock *found)
{
    struct deadlock *deadlock = arg;
    struct node_locks *node = locks_of(deadlock, found->set);
    const struct tree_lock *wanted = find(&node->waits, &found->lock, compare_tickets);

    CHECK(wanted != NULL);
    follow_wait(deadlock, node, wanted);
    return true;
}

static void done(struct deadlock *deadlock)
{
    while (deadlock->nodes != NULL) {
        struct node_locks *node = deadlock->nodes;
        deadlock->nodes = node->next;
        lock_spans_done(&node->held_spans);
        lock_spans_done(&node->waits_spans);
        buffer_done(&node->held);
        buffer_done(&node->waits);
        free(node);
    }
    free(deadlock);
}

/* Finds all owners that `wanted` would wait for. The caller passes the result to done(). */
static struct deadlock *search(struct tree *tree, struct lock_set set,
                               const struct tree_lock *wanted, bool through_queues)
{
    struct deadlock *deadlock = xcalloc(1, sizeof(*deadlock));

    deadlock->tree = tree;
    deadlock->wanted = wanted;
    deadlock->through_queues = through_queues;
    follow_wait(deadlock, locks_of(deadlock, set), wanted);
    for (size_t i = 0; i < deadlock->owner_count; i++) {
        lock_each_range_wait(tree, &deadlock->owners[i], follow_ticket, deadlock);
    }
    return deadlock;
}

bool lock_closes_cycle(struct tree *tree, struct lock_set set, const struct tree_lock *wanted,
                       bool through_queues)
{
    if (!lock_owner_is_known(tree, wanted)) {
        return false; /* nobody can be waiting for this owner */
    }
    struct deadlock *deadlock = search(tree, set, wanted, through_queues);
    bool is_found = deadlock->is_found;
    done(deadlock);
    return is_found;
}

void lock_let_blockers_pass(struct apply *apply, struct lock_set set,
                            const struct tree_lock *wanted)
{
    struct deadlock *deadlock = search(apply->tree, set, wanted, /* through_queues */ true);

    for (const struct node_locks *node = deadlock->nodes; node != NULL; node = node->next) {
        for (size_t i = 0; i < lock_list_count(&node->waits); i++) {
            struct tree_lock request = *lock_list_at(&node->waits, i);
            if (!request.passes && *slot_of(deadlock, &request) != 0) {
                lock_remove(apply->tree, node->set, LOCK_WAITS, &request);
                request.passes = true;
                lock_store(apply->tree, node->set, LOCK_WAITS, &request);
            }
        }
        lock_grant(apply, node->set);
    }
    done(deadlock);
}
