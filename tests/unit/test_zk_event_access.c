/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of which clients may receive an event. tests/clients/acl.bats has the same with real clients.
 */
#include "common/version.h"
#include "server/zk/zk_event_access.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

static uint64_t make_dir(struct tree_fixture *fixture, const char *path, uint32_t mode)
{
    Wire__CreateOp *create = CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .mode = mode);
    assert_int_equal(fixture_create_with(fixture, path, create), ERR_OK);
    return fixture->result.ino;
}

/* True if an unauthenticated client receives the first change of the newest entry, at the path that the node had
 * before it. */
static bool is_match(struct tree_fixture *fixture, const struct tree_change *change)
{
    struct zk_client zk = {.is_free_of_modes = false};
    size_t gone_at = 0;
    struct zk_event_node told = {.tree = fixture->tree,
                                 .result = &fixture->result,
                                 .gone_at = &gone_at,
                                 .attr = &change->attr,
                                 .top = change->ino,
                                 .dir = change->parent};
    bool is = false;

    assert_int_equal(zk_auth_begin(&zk, "127.0.0.1:1"), ERR_OK);
    is = zk_may_see_event(&told, &zk);
    buffer_done(&zk.ids);
    return is;
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(the_path_to_a_removed_node_is_checked)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_GUARDS), ERR_OK);
    (void)make_dir(fixture, "/open", 0755);
    (void)make_dir(fixture, "/closed", 0700);
    (void)make_dir(fixture, "/open/a", 0755);
    (void)make_dir(fixture, "/closed/a", 0755);
    assert_int_equal(fixture_remove(fixture, "/open/a", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_true(is_match(fixture, &fixture->result.changes[0]));
    assert_int_equal(fixture_remove(fixture, "/closed/a", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_false(is_match(fixture, &fixture->result.changes[0]));
}

/* A transaction may do both, so its first event is sent when the directory already lies below the node. */
TEST_F(a_directory_that_moved_below_its_former_child_ends_the_path)
{
    struct tree_change moved;

    assert_int_equal(fixture_raise(fixture, FEATURE_GUARDS), ERR_OK);
    (void)make_dir(fixture, "/a", 0755);
    (void)make_dir(fixture, "/a/x", 0755);
    assert_int_equal(fixture_rename(fixture, "/a/x", "/x", FIXTURE_RENAME), ERR_OK);
    moved = fixture->result.changes[0];
    assert_int_equal(fixture_rename(fixture, "/a", "/x/a", FIXTURE_RENAME), ERR_OK);
    assert_true(is_match(fixture, &moved));
}
