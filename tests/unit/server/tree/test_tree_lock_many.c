/* SPDX-License-Identifier: Apache-2.0
 *
 * Thousands of locks on one node stay cheap. The tests count the rows that one entry reads, because time depends on
 * the machine.
 */
#include "tests/lib/kv_memory.h"
#include "tests/lib/tree_steps.h"

#define WAITS     2000u
#define ROWS_EACH 16u /* rows that may be read for each lock of the node */
#define END       UINT64_MAX

/* ---- a kv that counts the rows that are read ---- */

typedef bool row_fn(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                    size_t value_len);

static struct kv inner;
static uint64_t rows_read;

struct scan {
    row_fn *each;
    void *arg;
};

static bool count_row(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                      size_t value_len)
{
    const struct scan *scan = arg;

    rows_read++;
    return scan->each(scan->arg, key, key_len, value, value_len);
}

static void counted_scan(void *context, const void *from, size_t from_len, size_t prefix_len,
                         row_fn *each, void *arg)
{
    inner.scan(context, from, from_len, prefix_len, count_row, &(struct scan){each, arg});
}

static bool counted_get(void *context, const void *key, size_t key_len, struct buffer *out)
{
    rows_read++;
    return inner.get(context, key, key_len, out);
}

static void count_reads(void)
{
    struct kv kv = kv_memory(tested->rows);

    inner = kv;
    kv.scan = counted_scan;
    kv.get = counted_get;
    tree_free(TREE);
    TREE = tree_new(&kv);
}

TREE_FIXTURE(count_reads);

/* Locks or unlocks the root. Returns true if the request waits. */
static bool waits(enum lock_space space, uint64_t owner, enum lock_type type, uint64_t start,
                  uint64_t end)
{
    rows_read = 0;
    assert_ok(lock_with(space, type, .owner = owner, .start = start, .end = end,
                        .wait = type != LOCK_NONE));
    return RESULT.queued;
}

/* Queues `waiters` requests behind the locks of one session, and then ends that session. All requests must be granted
 * at once. */
static void expect_granted_at_once(enum lock_space space, uint64_t waiters, uint64_t holders,
                                   uint64_t end)
{
    uint64_t holder = tested->session;

    for (uint64_t owner = 1; owner <= holders; owner++) {
        assert_false(waits(space, owner, LOCK_WRITE, 0, end));
    }
    open_session(2);
    for (uint64_t owner = 1; owner <= waiters; owner++) {
        assert_true(waits(space, owner, space == LOCK_SLOTS ? LOCK_WRITE : LOCK_READ, 0, end));
    }

    rows_read = 0;
    assert_ok(close_session(holder));
    assert_int_equal(RESULT.grant_count, waiters);
    assert_in_range(rows_read, waiters, (waiters + holders) * ROWS_EACH);
}

TEST_F(all_readers_of_an_flock_get_it_in_one_cheap_entry)
{
    expect_granted_at_once(LOCK_FLOCK, 10000, 1, END);
}

TEST_F(all_readers_of_a_range_get_it_in_one_cheap_entry)
{
    expect_granted_at_once(LOCK_RANGE, WAITS, 1, END);
}

TEST_F(all_slots_are_passed_on_in_one_cheap_entry)
{
    expect_granted_at_once(LOCK_SLOTS, ENDING_LOCKS_MAX, ENDING_LOCKS_MAX, ENDING_LOCKS_MAX);
}

TEST_F(all_writers_of_different_bytes_get_them_in_one_cheap_entry)
{
    assert_false(waits(LOCK_RANGE, 0, LOCK_WRITE, 0, END));
    for (uint64_t owner = 1; owner <= WAITS; owner++) {
        uint64_t byte =
            owner * 7919 % WAITS; /* The requests are not in the order of their bytes. */
        assert_true(waits(LOCK_RANGE, owner, LOCK_WRITE, byte, byte));
    }
    assert_false(waits(LOCK_RANGE, 0, LOCK_NONE, 0, END));
    assert_int_equal(RESULT.grant_count, WAITS);
    assert_in_range(rows_read, WAITS, WAITS * ROWS_EACH);
}

/* Releasing all locks in one log entry would stall every replica. While the session ends in steps, its own waiting
 * requests must not be granted. */
TEST_F(a_session_with_many_locks_ends_in_several_entries)
{
    uint64_t session = tested->session;
    struct tree_session ending;

    assert_false(waits(LOCK_FLOCK, 0, LOCK_WRITE, 0, END));
    for (uint64_t owner = 1; owner <= 2 * ENDING_LOCKS_MAX; owner++) {
        assert_true(waits(LOCK_FLOCK, owner, LOCK_READ, 0, END));
    }
    open_session(2);
    assert_true(waits(LOCK_FLOCK, 0, LOCK_WRITE, 0, END));
    uint64_t ticket = RESULT.zxid;

    assert_ok(close_session(session));
    assert_true(RESULT.session_closed);
    for (int left = ENDING_LOCKS_MAX + 1; left > 0; left -= (int)ENDING_LOCKS_MAX) {
        assert_int_equal(tree_session_locks(TREE, session), left);
        assert_int_equal(RESULT.grant_count, 0);
        assert_false(tree_session_get(TREE, session, &ending));
        reopen();
        assert_true(tree_session_ending(TREE, &ending));
        expect_fields(ending, .id == session, .in_order == false);
        assert_ok(fixture_close(tested, session, ending.epoch));
    }
    expect_result(.grant_count == 1, .grants[0].ticket == ticket);
    assert_false(tree_session_ending(TREE, &ending));
    assert_err(close_session(session), ERR_SESSION_EXPIRED);
}

/* Many owners hold a read lock on one byte each, and all of them wait for the byte that the owner `last` holds. A
 * request for all bytes then waits for every owner, so the search reaches `last` by many paths. */
TEST_F(a_search_for_a_deadlock_reads_each_lock_once)
{
    const uint64_t owners = 1000;
    const uint64_t last = owners + 1;

    assert_false(waits(LOCK_RANGE, 0, LOCK_WRITE, 0, 0));
    assert_false(waits(LOCK_RANGE, last, LOCK_WRITE, last, last));
    for (uint64_t i = 1; i <= owners; i++) {
        assert_false(waits(LOCK_RANGE, i, LOCK_READ, i, i));
        assert_true(waits(LOCK_RANGE, i, LOCK_READ, last, last));
    }

    assert_true(waits(LOCK_RANGE, 0, LOCK_WRITE, 0, END));
    /* Each owner has three rows: the lock that it holds, the lock that it waits for, and its place in the queue. */
    assert_in_range(rows_read, owners, owners * 3 + ROWS_EACH);
    assert_err(lock_with(LOCK_RANGE, LOCK_READ, .owner = last, .wait = true), ERR_DEADLOCK);
}
