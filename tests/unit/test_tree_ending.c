/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: a session that owns thousands of nodes ends by entries of bounded size, and how others see it
 * meanwhile.
 */
#include "common/version.h"
#include "tests/lib/kv_memory.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define NODES     (2u * ENDING_NODES_MAX + 100u)
#define PARTS_MAX 10u

static int setup(void **state)
{
    int status = fixture_setup(state);

    return status != 0 ? status : fixture_raise(*state, FEATURE_PARTS) == ERR_OK ? 0 : -1;
}

FIXTURE(struct tree_fixture, setup, fixture_teardown);

static enum err create(struct tree_fixture *fixture, const char *path, bool is_ephemeral)
{
    return fixture_create_with(
        fixture, path, CREATE_OP(.kind = WIRE__KIND__KIND_PLAIN, .ephemeral = is_ephemeral));
}

/* The session of the fixture makes ephemeral nodes /0, /1, ... */
static void own_many(struct tree_fixture *fixture, unsigned count)
{
    char path[16];

    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(path, sizeof(path), "/%u", i);
        assert_int_equal(create(fixture, path, true), ERR_OK);
    }
}

/* Applies the remaining entries that end that session, as the leader writes them. */
static unsigned finish(struct tree_fixture *fixture, uint64_t session)
{
    struct tree_session ending;
    unsigned entries = 0;

    while (tree_session_ending(fixture->tree, &ending)) {
        assert_true(entries++ < PARTS_MAX);
        assert_int_equal(ending.id, session);
        assert_int_equal(fixture_close(fixture, session, ending.epoch), ERR_OK);
        assert_false(fixture->result.session_closed);
        assert_in_range(fixture->result.change_count, 0, ENDING_NODES_MAX);
    }
    return entries;
}

static void end_by_parts(struct tree_fixture *fixture)
{
    uint64_t session = fixture->session;
    struct tree_session found;
    uint64_t others = tree_node_count(fixture->tree);

    own_many(fixture, NODES);
    assert_int_equal(fixture_close(fixture, session, 1), ERR_OK);
    assert_true(fixture->result.session_closed);
    assert_int_equal(fixture->result.change_count, ENDING_NODES_MAX);
    assert_false(tree_session_get(fixture->tree, session, &found));
    fixture_reopen(fixture);
    assert_int_equal(finish(fixture, session), 2);
    assert_int_equal(tree_node_count(fixture->tree), others);
    assert_int_equal(fixture_close(fixture, session, 1), ERR_SESSION_EXPIRED);
}

TEST_F(no_entry_removes_more_than_its_part)
{
    fixture_open(fixture, 1);
    end_by_parts(fixture);
    fixture_open_in_order(fixture, 2);
    end_by_parts(fixture);
}

/* ---- the start of each entry's scan ---- */

static struct kv below;
static uint64_t looked_from;

static void noted_scan(void *context, const void *from, size_t from_len, size_t prefix_len,
                       bool (*each)(void *arg, const uint8_t *key, size_t key_len,
                                    const uint8_t *value, size_t value_len),
                       void *arg)
{
    const uint8_t *key = from;

    if (key[0] == 'E' && from_len == 17) {
        looked_from = get_be64(key + 9);
    }
    below.scan(context, from, from_len, prefix_len, each, arg);
}

/* Tombstones slow down scans of the store for a while, and there may be a million. */
TEST_F(each_entry_continues_the_scan_where_the_previous_one_ended)
{
    struct tree_session ending;
    struct kv kv = kv_memory(fixture->rows);

    below = kv;
    kv.scan = noted_scan;
    tree_free(fixture->tree);
    fixture->tree = tree_new(&kv);
    fixture_open(fixture, 1);
    own_many(fixture, NODES);
    uint64_t first = fixture_attr(fixture, "/0").ino;
    uint64_t session = fixture->session;
    assert_int_equal(fixture_close(fixture, session, 1), ERR_OK);
    for (uint64_t gone = ENDING_NODES_MAX; tree_session_ending(fixture->tree, &ending);
         gone += ENDING_NODES_MAX) {
        assert_int_equal(fixture_close(fixture, session, 1), ERR_OK);
        assert_in_range(looked_from, first + gone, first + gone);
    }
}

TEST_F(a_few_nodes_are_removed_in_one_entry)
{
    struct tree_session ending;

    fixture_open_in_order(fixture, 1);
    own_many(fixture, ENDING_NODES_MAX);
    assert_int_equal(fixture_close(fixture, fixture->session, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, ENDING_NODES_MAX);
    assert_false(tree_session_ending(fixture->tree, &ending));
}

/* A client whose session has expired comes back and makes its nodes again. */
TEST_F(the_remaining_nodes_of_an_ended_session_block_no_create)
{
    uint64_t others = tree_node_count(fixture->tree);

    fixture_open(fixture, 1);
    uint64_t session = fixture->session;
    own_many(fixture, NODES);
    fixture_open(fixture, 2);
    assert_int_equal(create(fixture, "/0", true), ERR_EXISTS);
    assert_int_equal(fixture_close(fixture, session, 1), ERR_OK);
    own_many(fixture, NODES);
    assert_int_equal(create(fixture, "/0", true), ERR_EXISTS);
    (void)finish(fixture, session);
    assert_int_equal(tree_node_count(fixture->tree), others + NODES);
    assert_int_equal(tree_session_ephemerals(fixture->tree, fixture->session), NODES);
}

static enum err lock(struct tree_fixture *fixture)
{
    Wire__Op *op =
        OP(LOCK, lock,
           LOCK_OP(.space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK,
                   .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, .end = UINT64_MAX, .wait = true));
    return fixture_apply(fixture, op);
}

TEST_F(the_locks_of_a_session_are_passed_on_when_its_nodes_are_gone)
{
    fixture_open(fixture, 1);
    uint64_t session = fixture->session;
    assert_int_equal(lock(fixture), ERR_OK);
    own_many(fixture, NODES);
    fixture_open(fixture, 2);
    assert_int_equal(lock(fixture), ERR_OK);
    assert_true(fixture->result.queued);
    assert_int_equal(fixture_close(fixture, session, 1), ERR_OK);
    assert_int_equal(fixture->result.grant_count, 0);
    (void)finish(fixture, session);
    assert_int_equal(fixture->result.grant_count, 1);
    assert_int_equal(fixture->result.grants[0].session, fixture->session);
}
