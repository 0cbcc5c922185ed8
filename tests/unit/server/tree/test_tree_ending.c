/* SPDX-License-Identifier: Apache-2.0
 *
 * A session that owns thousands of nodes ends in several entries of bounded size.
 */
#include "tests/lib/kv_memory.h"
#include "tests/lib/tree_steps.h"

#define NODES (2u * ENDING_NODES_MAX + 100u)

TREE_FIXTURE(NULL);

/* Makes the ephemeral nodes /0, /1 and so on. Returns their session. */
static uint64_t own_nodes(size_t count)
{
    for (size_t i = 0; i < count; i++) {
        make_with(formatted("/%zu", i), NODE_PLAIN, .ephemeral = true);
    }
    return tested->session;
}

/* Applies the remaining entries that end the session, as the leader writes them. Returns their number. */
static unsigned finish(uint64_t session)
{
    struct tree_session ending;
    unsigned entries = 0;

    while (tree_session_ending(TREE, &ending)) {
        assert_true(entries++ < 10);
        assert_int_equal(ending.id, session);
        assert_ok(fixture_close(tested, session, ending.epoch));
        expect_result(.session_closed == false, .change_count <= ENDING_NODES_MAX);
    }
    return entries;
}

static void expect_end_in_three_entries(void)
{
    struct tree_session found;
    uint64_t others = tree_node_count(TREE);
    uint64_t session = own_nodes(NODES);

    assert_ok(close_session(session));
    expect_result(.session_closed, .change_count == ENDING_NODES_MAX);
    assert_false(tree_session_get(TREE, session, &found));
    reopen();
    assert_int_equal(finish(session), 2);
    expect_node_count(others);
    assert_err(close_session(session), ERR_SESSION_EXPIRED);
}

TEST_F(no_entry_removes_more_than_one_batch_of_nodes)
{
    expect_end_in_three_entries();
    fixture_open_in_order(tested, 2);
    expect_end_in_three_entries();
}

static uint64_t scan_start; /* the ino at which the last scan of ephemeral nodes began */

static void recording_scan(void *context, const void *from, size_t from_len, size_t prefix_len,
                           bool (*each)(void *arg, const uint8_t *key, size_t key_len,
                                        const uint8_t *value, size_t value_len),
                           void *arg)
{
    const uint8_t *key = from;

    if (key[0] == 'E' && from_len == 17) {
        scan_start = get_be64(key + 9);
    }
    kv_memory(tested->rows).scan(context, from, from_len, prefix_len, each, arg);
}

/* Tombstones slow down scans of the store for a while, and there may be a million. */
TEST_F(each_entry_continues_the_scan_where_the_previous_one_ended)
{
    struct tree_session ending;
    struct kv kv = kv_memory(tested->rows);

    kv.scan = recording_scan;
    tree_free(TREE);
    TREE = tree_new(&kv);
    uint64_t session = own_nodes(NODES);
    uint64_t next = attr_of("/0").ino;

    assert_ok(close_session(session));
    while (tree_session_ending(TREE, &ending)) {
        next += ENDING_NODES_MAX;
        assert_ok(close_session(session));
        assert_int_equal(scan_start, next);
    }
    reopen(); /* The teardown needs a tree that does not use `tested`. */
}

TEST_F(one_batch_of_nodes_is_removed_in_one_entry)
{
    struct tree_session ending;

    assert_ok(close_session(own_nodes(ENDING_NODES_MAX)));
    assert_int_equal(RESULT.change_count, ENDING_NODES_MAX);
    assert_false(tree_session_ending(TREE, &ending));
}

/* A client whose session has expired comes back and makes its nodes again. */
TEST_F(the_remaining_nodes_of_an_ended_session_block_no_create)
{
    uint64_t session = own_nodes(NODES);

    open_session(2);
    assert_err(create_with("/0", NODE_PLAIN, .ephemeral = true), ERR_EXISTS);
    assert_ok(close_session(session));
    own_nodes(NODES);
    assert_err(create_with("/0", NODE_PLAIN, .ephemeral = true), ERR_EXISTS);
    finish(session);
    expect_node_count(1 + NODES);
    assert_int_equal(tree_session_ephemerals(TREE, tested->session), NODES);
}

TEST_F(the_locks_of_a_session_are_passed_on_when_its_nodes_are_gone)
{
    assert_ok(lock_with(LOCK_FLOCK, LOCK_WRITE, .end = UINT64_MAX, .wait = true));
    uint64_t session = own_nodes(NODES);
    open_session(2);
    assert_ok(lock_with(LOCK_FLOCK, LOCK_WRITE, .end = UINT64_MAX, .wait = true));
    assert_true(RESULT.queued);

    assert_ok(close_session(session));
    assert_int_equal(RESULT.grant_count, 0);
    finish(session);
    expect_result(.grant_count == 1, .grants[0].session == tested->session);
}
