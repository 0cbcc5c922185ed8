/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: the list of a node's lock holders and waiters, and the number of locks.
 */
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define SESSIONS 3u

/* Locks the root as `session`. */
static enum err take(struct tree_fixture *fixture, uint64_t session, enum lock_space space,
                     enum lock_type type)
{
    Wire__Op *op = OP(LOCK, lock,
                      LOCK_OP(.space = (Wire__LockSpace)space, .owner = 1,
                              .type = (Wire__LockType)type, .end = UINT64_MAX,
                              .wait = type != LOCK_NONE, .pid = (uint32_t)(1000 + session)));
    fixture->session = session;
    fixture->epoch = 1;
    return fixture_apply_as(fixture, ++fixture->sequence, op);
}

struct list {
    size_t count;
    struct {
        enum lock_space space;
        bool waits;
        struct tree_lock lock;
    } of[8];
};

static bool add(void *arg, enum lock_space space, bool waits, const struct tree_lock *lock)
{
    struct list *list = arg;

    assert_in_range(list->count, 0, 7);
    list->of[list->count].space = space;
    list->of[list->count].waits = waits;
    list->of[list->count++].lock = *lock;
    return true;
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(holders_and_waiters_of_a_node_are_listed_with_their_times)
{
    struct list list = {.count = 0};
    uint64_t session[SESSIONS];

    assert_int_equal(fixture_raise(fixture, FEATURE_CLIENTS), ERR_OK);
    for (uint8_t i = 0; i < SESSIONS; i++) {
        fixture_open(fixture, (uint8_t)(100 + i));
        session[i] = fixture->session;
    }
    int64_t begin_ns = fixture->now_ns;
    for (size_t i = 0; i < SESSIONS; i++) {
        assert_int_equal(take(fixture, session[i], LOCK_FLOCK, LOCK_WRITE), ERR_OK);
    }
    assert_int_equal(take(fixture, session[1], LOCK_RANGE, LOCK_READ), ERR_OK);
    fixture_reopen(fixture);
    assert_int_equal(tree_lock_count(fixture->tree), SESSIONS + 1);
    tree_locks_of_node(fixture->tree, ROOT_INO, add, &list);
    assert_int_equal(list.count, SESSIONS + 1);
    for (size_t i = 0; i < SESSIONS; i++) {
        assert_int_equal(list.of[i].space, LOCK_FLOCK);
        assert_int_equal(list.of[i].waits, i != 0);
        assert_int_equal(list.of[i].lock.session, session[i]);
        assert_int_equal(list.of[i].lock.pid, 1000 + session[i]);
        assert_int_equal(list.of[i].lock.since_ns, begin_ns + (int64_t)i);
    }
    assert_int_equal(list.of[SESSIONS].space, LOCK_RANGE);

    /* A granted waiter is listed with the time of its grant. */
    int64_t given_ns = fixture->now_ns;
    assert_int_equal(take(fixture, session[0], LOCK_FLOCK, LOCK_NONE), ERR_OK);
    list.count = 0;
    tree_locks_of_node(fixture->tree, ROOT_INO, add, &list);
    assert_int_equal(list.count, SESSIONS);
    assert_int_equal(list.of[0].lock.session, session[1]);
    assert_false(list.of[0].waits);
    assert_int_equal(list.of[0].lock.since_ns, given_ns);
    assert_int_equal(tree_lock_count(fixture->tree), SESSIONS);
}
