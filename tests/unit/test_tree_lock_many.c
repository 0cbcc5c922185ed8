/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: the cost of thousands of locks on one node. They count the rows that one entry reads, not time,
 * which depends on the machine.
 */
#include "common/limits.h"
#include "common/version.h"
#include "tests/lib/kv_memory.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define WAITS     2000u
#define READERS   10000u /* readers of one flock: a waiter must not make the next cost more */
#define ROWS_EACH 16u    /* rows that may be read for each lock of the node */

/* ---- a kv that counts the rows that are read ---- */

static struct kv below;
static uint64_t rows_read;

struct counted_scan {
    bool (*each)(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                 size_t value_len);
    void *arg;
};

static bool count_row(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                      size_t value_len)
{
    const struct counted_scan *scan = arg;

    rows_read++;
    return scan->each(scan->arg, key, key_len, value, value_len);
}

static void counted_scan(void *context, const void *from, size_t from_len, size_t prefix_len,
                         bool (*each)(void *arg, const uint8_t *key, size_t key_len,
                                      const uint8_t *value, size_t value_len),
                         void *arg)
{
    struct counted_scan scan = {.each = each, .arg = arg};

    below.scan(context, from, from_len, prefix_len, count_row, &scan);
}

static bool counted_get(void *context, const void *key, size_t key_len, struct buffer *out)
{
    rows_read++;
    return below.get(context, key, key_len, out);
}

/* The holder and each waiter have their own session. */
static int setup(void **state)
{
    struct tree_fixture *fixture = fixture_new();
    struct kv kv;

    below = kv_memory(fixture->rows);
    kv = below;
    kv.scan = counted_scan;
    kv.get = counted_get;
    tree_free(fixture->tree);
    fixture->tree = tree_new(&kv);
    assert_non_null(fixture->tree);
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    *state = fixture;
    return 0;
}

FIXTURE(struct tree_fixture, setup, fixture_teardown);

/* ---- locks of the root ---- */

static enum err lock(struct tree_fixture *fixture, Wire__LockSpace space, uint64_t owner,
                     Wire__LockType type, uint64_t start, uint64_t end)
{
    Wire__Op *op = OP(LOCK, lock,
                      LOCK_OP(.space = space, .owner = owner, .type = type, .start = start,
                              .end = end, .wait = type != WIRE__LOCK_TYPE__LOCK_TYPE_NONE));
    return fixture_apply(fixture, op);
}

/* All waiters wait for the locks of a session that ends. */
static void expect_granted_at_once(struct tree_fixture *fixture, Wire__LockSpace space,
                                   uint64_t waits, uint64_t holders, uint64_t end)
{
    Wire__LockType type = space == WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS
                              ? WIRE__LOCK_TYPE__LOCK_TYPE_WRITE
                              : WIRE__LOCK_TYPE__LOCK_TYPE_READ;
    uint64_t holder = 0;

    fixture_open(fixture, 1);
    holder = fixture->session;
    for (uint64_t owner = 1; owner <= holders; owner++) {
        assert_int_equal(lock(fixture, space, owner, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, 0, end),
                         ERR_OK);
        assert_false(fixture->result.queued);
    }
    fixture_open(fixture, 2);
    for (uint64_t owner = 1; owner <= waits; owner++) {
        assert_int_equal(lock(fixture, space, owner, type, 0, end), ERR_OK);
        assert_true(fixture->result.queued);
    }
    rows_read = 0;
    assert_int_equal(fixture_close(fixture, holder, 1), ERR_OK);
    assert_int_equal(fixture->result.grant_count, waits);
    assert_in_range(rows_read, waits, (waits + holders) * ROWS_EACH);
}

TEST_F(readers_of_a_node_get_it_at_once)
{
    expect_granted_at_once(fixture, WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK, READERS, 1, UINT64_MAX);
}

TEST_F(readers_of_all_bytes_get_them_at_once)
{
    expect_granted_at_once(fixture, WIRE__LOCK_SPACE__LOCK_SPACE_RANGE, WAITS, 1, UINT64_MAX);
}

TEST_F(slots_are_given_at_once)
{
    const uint64_t slots = ENDING_LOCKS_MAX;

    expect_granted_at_once(fixture, WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS, slots, slots, slots);
}

/* One entry holds up the loop of every replica. Meanwhile the ending session must not be granted its own locks. */
TEST_F(a_session_with_many_locks_ends_by_several_entries)
{
    const Wire__LockSpace space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK;
    struct tree_session ending;

    fixture_open(fixture, 1);
    uint64_t session = fixture->session;
    assert_int_equal(lock(fixture, space, 0, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, 0, UINT64_MAX),
                     ERR_OK);
    for (uint64_t owner = 1; owner <= 2 * ENDING_LOCKS_MAX; owner++) {
        assert_int_equal(
            lock(fixture, space, owner, WIRE__LOCK_TYPE__LOCK_TYPE_READ, 0, UINT64_MAX), ERR_OK);
    }
    fixture_open(fixture, 2);
    assert_int_equal(lock(fixture, space, 0, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, 0, UINT64_MAX),
                     ERR_OK);
    uint64_t ticket = fixture->result.zxid;

    assert_int_equal(fixture_close(fixture, session, 1), ERR_OK);
    assert_true(fixture->result.session_closed);
    for (uint64_t left = ENDING_LOCKS_MAX + 1; left > 0;
         left -= left < ENDING_LOCKS_MAX ? left : ENDING_LOCKS_MAX) {
        assert_int_equal(tree_session_locks(fixture->tree, session), left);
        assert_int_equal(fixture->result.grant_count, 0);
        assert_false(tree_session_get(fixture->tree, session, &ending));
        fixture_reopen(fixture);
        assert_true(tree_session_ending(fixture->tree, &ending));
        assert_int_equal(ending.id, session);
        assert_false(ending.in_order);
        assert_int_equal(fixture_close(fixture, session, ending.epoch), ERR_OK);
    }
    assert_int_equal(fixture->result.grant_count, 1);
    assert_int_equal(fixture->result.grants[0].ticket, ticket);
    assert_false(tree_session_ending(fixture->tree, &ending));
    assert_int_equal(fixture_close(fixture, session, 1), ERR_SESSION_EXPIRED);
}

TEST_F(writers_of_a_byte_each_get_them_at_once)
{
    const Wire__LockSpace space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE;

    fixture_open(fixture, 1);
    assert_int_equal(lock(fixture, space, 0, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, 0, UINT64_MAX),
                     ERR_OK);
    for (uint64_t i = 1; i <= WAITS; i++) {
        /* The locks are requested out of byte order. */
        uint64_t byte = i * 7919 % WAITS;
        assert_int_equal(lock(fixture, space, i, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, byte, byte),
                         ERR_OK);
        assert_true(fixture->result.queued);
    }
    rows_read = 0;
    assert_int_equal(lock(fixture, space, 0, WIRE__LOCK_TYPE__LOCK_TYPE_NONE, 0, UINT64_MAX),
                     ERR_OK);
    assert_int_equal(fixture->result.grant_count, WAITS);
    assert_in_range(rows_read, WAITS, WAITS * ROWS_EACH);
}

/* Many owners read-lock one byte each and wait for a byte of another owner. A request for all bytes waits for all of
 * them, and for the owner that they wait for. */
TEST_F(a_search_for_a_deadlock_reads_each_lock_once)
{
    const Wire__LockSpace space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE;
    const uint64_t owners = 1000;

    fixture_open(fixture, 1);
    assert_int_equal(lock(fixture, space, 0, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, 0, 0), ERR_OK);
    assert_int_equal(
        lock(fixture, space, owners + 1, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, owners + 1, owners + 1),
        ERR_OK);
    for (uint64_t i = 1; i <= owners; i++) {
        assert_int_equal(lock(fixture, space, i, WIRE__LOCK_TYPE__LOCK_TYPE_READ, i, i), ERR_OK);
        assert_int_equal(
            lock(fixture, space, i, WIRE__LOCK_TYPE__LOCK_TYPE_READ, owners + 1, owners + 1),
            ERR_OK);
        assert_true(fixture->result.queued);
    }
    rows_read = 0;
    assert_int_equal(lock(fixture, space, 0, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, 0, UINT64_MAX),
                     ERR_OK);
    assert_true(fixture->result.queued);
    /* Three rows per owner: the lock that it holds, the lock that it waits for, and that lock's place. */
    assert_in_range(rows_read, owners, owners * 3 + ROWS_EACH);
    assert_int_equal(lock(fixture, space, owners + 1, WIRE__LOCK_TYPE__LOCK_TYPE_READ, 0, 0),
                     ERR_DEADLOCK);
}
