/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: the numbers that an import raises so that ZooKeeper's clients can continue. These are the shown
 * zxids and the sequence numbers of a node.
 */
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define EPOCH ((uint64_t)1 << 32)

static enum err raise_zxid(struct tree_fixture *fixture, uint64_t above)
{
    return fixture_apply(fixture, REQUEST_ZXID(above)->op);
}

static uint64_t shown(const struct tree_fixture *fixture, uint64_t zxid)
{
    return tree_zookeeper_zxid(fixture->tree, zxid);
}

static uint64_t shown_now(const struct tree_fixture *fixture)
{
    return shown(fixture, tree_applied_index(fixture->tree));
}

FIXTURE(struct tree_fixture, fixture_setup_zookeeper, fixture_teardown);

TEST_F(shown_zxids_equal_our_own_at_first)
{
    assert_int_equal(shown_now(fixture), tree_applied_index(fixture->tree));
    assert_int_equal(shown(fixture, 0), 0);
}

TEST_F(shown_zxids_begin_at_the_next_epoch)
{
    assert_int_equal(raise_zxid(fixture, 7 * EPOCH + 12345), ERR_OK);
    assert_int_equal(shown_now(fixture), 8 * EPOCH);
    assert_int_equal(raise_zxid(fixture, 9 * EPOCH - 1), ERR_OK);
    assert_int_equal(shown_now(fixture), 9 * EPOCH);
    assert_int_equal(raise_zxid(fixture, 10 * EPOCH), ERR_OK);
    assert_int_equal(shown_now(fixture), 11 * EPOCH);
    assert_int_equal(fixture_create(fixture, "/a", NODE_PLAIN, ""), ERR_OK);
    assert_int_equal(shown(fixture, fixture_attr(fixture, "/a").czxid), 11 * EPOCH + 1);
}

static enum err stamp(struct tree_fixture *fixture, const char *path)
{
    return fixture_apply(fixture, REQUEST_STAMP(AT(path), .version = 7, .aversion = 3,
                                                .birth_ns = 1000000, .mtime_ns = 2000000)
                                      ->op);
}

TEST_F(an_imported_node_keeps_its_versions_and_times)
{
    struct node_attr before;
    struct node_attr attr;

    assert_int_equal(fixture_raise(fixture, FEATURE_STAMPS), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/a", NODE_PLAIN, "x"), ERR_OK);
    before = fixture_attr(fixture, "/a");
    assert_int_equal(stamp(fixture, "/b"), ERR_NO_NODE);
    assert_int_equal(stamp(fixture, "/a"), ERR_OK);
    attr = fixture_attr(fixture, "/a");
    assert_int_equal(attr.version, 7);
    assert_int_equal(attr.aversion, 3);
    assert_int_equal(attr.birth_ns, 1000000);
    assert_int_equal(attr.mtime_ns, 2000000);
    assert_int_equal(attr.mzxid, before.mzxid);
    assert_int_equal(attr.data_bytes, 1);
    fixture->identity.trusted = false;
    assert_int_equal(stamp(fixture, "/a"), ERR_PERM);
}

TEST_F(zxids_that_were_shown_before_stay_the_same)
{
    uint64_t before = tree_applied_index(fixture->tree);

    assert_int_equal(raise_zxid(fixture, EPOCH), ERR_OK);
    uint64_t between = tree_applied_index(fixture->tree) + 1;
    assert_int_equal(fixture_create(fixture, "/a", NODE_PLAIN, ""), ERR_OK);
    assert_int_equal(raise_zxid(fixture, 9 * EPOCH), ERR_OK);
    for (uint64_t zxid = 0; zxid <= before; zxid++) {
        assert_int_equal(shown(fixture, zxid), zxid);
    }
    assert_int_equal(shown(fixture, between), 2 * EPOCH + 1);
}

TEST_F(shown_zxids_only_grow)
{
    uint64_t random = 4711;
    uint64_t last = 0;

    for (int i = 0; i < 200; i++) {
        assert_int_equal(raise_zxid(fixture, fixture_random(&random) % (200 * EPOCH)), ERR_OK);
    }
    for (uint64_t zxid = 1; zxid <= tree_applied_index(fixture->tree); zxid++) {
        assert_true(shown(fixture, zxid) > last);
        last = shown(fixture, zxid);
    }
}

TEST_F(a_lower_zxid_changes_nothing)
{
    assert_int_equal(raise_zxid(fixture, 5 * EPOCH), ERR_OK);
    assert_int_equal(raise_zxid(fixture, 5 * EPOCH), ERR_OK);
    assert_int_equal(raise_zxid(fixture, 0), ERR_OK);
    assert_int_equal(shown_now(fixture), 6 * EPOCH + 2);
}

TEST_F(shown_zxids_survive_a_restart)
{
    assert_int_equal(raise_zxid(fixture, EPOCH), ERR_OK);
    assert_int_equal(raise_zxid(fixture, 3 * EPOCH), ERR_OK);
    uint64_t now = shown_now(fixture);
    fixture_reopen(fixture);
    assert_int_equal(shown_now(fixture), now);
    assert_int_equal(shown(fixture, 1), 1);
}

TEST_F(only_trusted_clients_raise_zxids)
{
    fixture_become(fixture, 1000, 1000);
    assert_int_equal(raise_zxid(fixture, EPOCH), ERR_PERM);
    assert_int_equal(shown_now(fixture), tree_applied_index(fixture->tree));
}

TEST_F(zxids_that_leave_no_room_are_refused)
{
    assert_int_equal(raise_zxid(fixture, ZXID_ABOVE_MAX + 1), ERR_MALFORMED);
    assert_int_equal(raise_zxid(fixture, ZXID_ABOVE_MAX), ERR_OK);
    assert_int_equal(shown_now(fixture), ZXID_ABOVE_MAX + 1);
}

TEST_F(leaps_have_a_limit)
{
    for (uint64_t i = 0; i < ZXID_BASES_MAX; i++) {
        assert_int_equal(raise_zxid(fixture, (2 * i + 1) * EPOCH), ERR_OK);
    }
    assert_int_equal(raise_zxid(fixture, (2 * ZXID_BASES_MAX + 1) * EPOCH), ERR_LIMIT);
    fixture_reopen(fixture);
    assert_true(shown_now(fixture) > 2 * (ZXID_BASES_MAX - 1) * EPOCH);
}

TEST(raising_zxids_needs_its_level)
{
    struct tree_fixture *fixture = fixture_new();

    assert_int_equal(raise_zxid(fixture, EPOCH), ERR_MALFORMED);
    fixture_free(fixture);
}

/* ---- sequence numbers ---- */

static enum err raise_creates(struct tree_fixture *fixture, const char *path, uint64_t creates)
{
    return fixture_setattr(fixture, path, SETATTR_OP(.creates_min = creates));
}

TEST_F(sequence_numbers_continue_from_the_value_that_is_set)
{
    assert_int_equal(fixture_create(fixture, "/q", NODE_PLAIN, ""), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/q/a", NODE_PLAIN, ""), ERR_OK);
    assert_int_equal(raise_creates(fixture, "/q", 1000), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/q").cversion, 1999);
    assert_int_equal(fixture_attr(fixture, "/q").azxid, tree_applied_index(fixture->tree));
    Wire__CreateOp *op = CREATE_OP(.kind = WIRE__KIND__KIND_PLAIN, .sequential = true);
    assert_int_equal(fixture_create_with(fixture, "/q/n-", op), ERR_OK);
    fixture_reopen(fixture);
    (void)fixture_attr(fixture, "/q/n-0000001000");
}

TEST_F(sequence_numbers_never_fall)
{
    assert_int_equal(fixture_create(fixture, "/q", NODE_PLAIN, ""), ERR_OK);
    assert_int_equal(raise_creates(fixture, "/q", 10), ERR_OK);
    assert_int_equal(raise_creates(fixture, "/q", 9), ERR_OK);
    assert_int_equal(fixture->result.change_count, 0);
    assert_int_equal(fixture_attr(fixture, "/q").creates, 10);
}

TEST_F(only_trusted_clients_set_sequence_numbers)
{
    assert_int_equal(fixture_create(fixture, "/q", NODE_PLAIN, ""), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/f", NODE_FILE, ""), ERR_OK);
    assert_int_equal(raise_creates(fixture, "/f", 10), ERR_NOT_DIR);
    assert_int_equal(raise_creates(fixture, "/q", (uint64_t)INT32_MAX + 1), ERR_MALFORMED);
    fixture_become(fixture, 1000, 1000);
    assert_int_equal(raise_creates(fixture, "/q", 10), ERR_PERM);
}

TEST_F(a_count_of_creates_is_set_alone)
{
    assert_int_equal(fixture_create(fixture, "/q", NODE_PLAIN, ""), ERR_OK);
    Wire__SetattrOp *op = SETATTR_OP(.creates_min = 10, .set_mode = true);
    assert_int_equal(fixture_setattr(fixture, "/q", op), ERR_MALFORMED);
    op->set_mode = false;
    op->set_acl = true;
    assert_int_equal(fixture_setattr(fixture, "/q", op), ERR_MALFORMED);
}
